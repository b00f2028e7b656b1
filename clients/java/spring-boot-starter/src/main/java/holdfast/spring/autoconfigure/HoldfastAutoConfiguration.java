package holdfast.spring.autoconfigure;

import static java.util.Objects.requireNonNull;

import holdfast.client.Holdfast;
import holdfast.client.HoldfastBuilder;
import holdfast.client.InMemoryCluster;
import holdfast.client.LockListener;
import holdfast.spring.aop.LockedConfiguration;
import holdfast.spring.integration.HoldfastLockRegistry;
import holdfast.spring.integration.RegistryLock;
import holdfast.spring.shedlock.HoldfastLockProvider;
import io.micrometer.core.instrument.binder.MeterBinder;
import java.nio.file.Path;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import net.javacrumbs.shedlock.core.LockProvider;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingClass;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.integration.support.locks.DistributedLock;
import org.springframework.integration.support.locks.LockRegistry;

/**
 * Creates the client, and integrates it with the libraries on the class path. Define your own bean to override a
 * default.
 */
@AutoConfiguration
@EnableConfigurationProperties(HoldfastProperties.class)
@Import({LockedConfiguration.class, HealthConfigurations.Boot4.class, HealthConfigurations.Boot3.class})
public class HoldfastAutoConfiguration {
    @Bean
    @ConditionalOnMissingBean
    Holdfast holdfast(
            HoldfastProperties properties,
            ObjectProvider<SslBundles> bundles,
            ObjectProvider<LockListener> listeners,
            ObjectProvider<HoldfastCustomizer> customizers,
            ObjectProvider<InMemoryCluster> standIn) {
        HoldfastBuilder builder = Holdfast.builder()
                .endpoints(properties.endpoints().toArray(String[]::new))
                .ttl(properties.ttl())
                .timeout(properties.timeout())
                .longPoll(properties.longPoll())
                .maxWaitingRequests(properties.maxWaitingRequests())
                .shutdownTimeout(properties.shutdownTimeout());
        given(properties.owner()).ifPresent(builder::owner);
        listeners.orderedStream().forEach(builder::listener);
        InMemoryCluster inMemory = standIn.getIfAvailable();
        if (inMemory == null) {
            addCredentials(builder, properties, bundles);
        }
        customizers.orderedStream().forEach(it -> it.customize(builder));
        return inMemory == null ? builder.build() : inMemory.client(builder);
    }

    @Bean
    GracefulShutdown holdfastGracefulShutdown(ObjectProvider<Holdfast> clients, HoldfastProperties properties) {
        return new GracefulShutdown(clients.stream().toList(), properties.shutdownTimeout());
    }

    private static void addCredentials(
            HoldfastBuilder builder, HoldfastProperties properties, ObjectProvider<SslBundles> bundles) {
        given(properties.apiKey()).ifPresent(builder::apiKey);
        given(properties.apiKeyFile()).map(Path::of).ifPresent(builder::apiKeyFile);
        Optional<String> bundle = given(properties.ssl().bundle());
        if (bundle.isPresent()) {
            builder.sslContext(follow(bundles.getObject(), bundle.get()));
        } else {
            given(properties.certs()).map(Path::of).ifPresent(builder::certs);
        }
    }

    private static Supplier<SSLContext> follow(SslBundles bundles, String name) {
        var context = new AtomicReference<>(bundles.getBundle(name).createSslContext());
        bundles.addBundleUpdateHandler(name, bundle -> context.set(bundle.createSslContext()));
        return () -> requireNonNull(context.get());
    }

    private static Optional<String> given(@Nullable String property) {
        return Optional.ofNullable(property).filter(it -> !it.isBlank());
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(MeterBinder.class)
    static class Micrometer {
        @Bean
        LockMetrics holdfastMetrics() {
            return new LockMetrics();
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(LockProvider.class)
    @EnableConfigurationProperties(ShedLockProperties.class)
    static class ShedLock {
        @Bean
        @ConditionalOnMissingBean(LockProvider.class)
        HoldfastLockProvider holdfastLockProvider(
                Holdfast client, HoldfastProperties properties, ShedLockProperties jobs) {
            var provider = new HoldfastLockProvider(
                    client, properties.ttl(), properties.shedlock().prefix());
            if (!jobs.keepUntilLockAtMostFor()) {
                provider = provider.shortLease();
            }
            return jobs.interruptOnLoss() ? provider.interruptOnLoss() : provider;
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(DistributedLock.class)
    static class Integration7 {
        @Bean
        @ConditionalOnMissingBean(LockRegistry.class)
        HoldfastLockRegistry holdfastLockRegistry(Holdfast client, HoldfastProperties properties) {
            return new HoldfastLockRegistry(client, properties.lockRegistry().prefix());
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(LockRegistry.class)
    @ConditionalOnMissingClass("org.springframework.integration.support.locks.DistributedLock")
    static class Integration6 {
        @Bean
        @ConditionalOnMissingBean
        @SuppressWarnings("rawtypes") // Version 6 has no type parameter.
        LockRegistry holdfastLockRegistry(Holdfast client, HoldfastProperties properties) {
            return key -> new RegistryLock(client, properties.lockRegistry().prefix() + requireNonNull(key, "key"));
        }
    }
}
