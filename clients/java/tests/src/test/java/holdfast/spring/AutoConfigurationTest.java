package holdfast.spring;

import static holdfast.testbed.Waiting.eventually;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.AccessRefusedException;
import holdfast.client.Holdfast;
import holdfast.client.InMemoryCluster;
import holdfast.testbed.Contexts;
import holdfast.testbed.Sandbox;
import holdfast.testbed.SecuredNode;
import io.micrometer.core.instrument.binder.MeterBinder;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.autoconfigure.ssl.SslAutoConfiguration;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.boot.ssl.SslBundleRegistry;
import org.springframework.boot.ssl.SslStoreBundle;
import org.springframework.context.ApplicationContext;
import org.springframework.test.util.ReflectionTestUtils;

class AutoConfigurationTest {
    static class Reports {
        @Locked("report/#{#day}")
        public void write(int day) {}
    }

    /** Uses reflection, because the indicator's type depends on the version of Spring Boot. */
    private static String health(ApplicationContext context) {
        Object health = ReflectionTestUtils.invokeMethod(context.getBean("holdfastHealthIndicator"), "health");
        return String.valueOf(health);
    }

    @Test
    void healthIsUpWithANode() {
        Contexts.runner().run(context -> eventually(() -> health(context).startsWith("UP")));
    }

    @Test
    void anApplicationStartsWithoutItsClusterAndIsDown() {
        Contexts.runner().withBean(InMemoryCluster.class).run(context -> {
            context.getBean(InMemoryCluster.class).setReachable(false);
            assertThat(health(context)).startsWith("DOWN");
        });
    }

    @Test
    void timersAreTaggedByPattern() {
        Contexts.runner().withBean(Reports.class).run(context -> {
            var registry = new SimpleMeterRegistry();
            context.getBean(MeterBinder.class).bindTo(registry);
            IntStream.range(0, 3).forEach(context.getBean(Reports.class)::write);
            assertThat(registry.getMeters()).hasSize(2);
            for (String timer : List.of("holdfast.lock.wait", "holdfast.lock.held")) {
                assertThat(registry.get(timer)
                                .tag("pattern", "report/#{#day}")
                                .timer()
                                .count())
                        .isEqualTo(3);
            }
        });
    }

    @Test
    void anSslBundleIsUsedAndFollowed() {
        try (var sandbox = new Sandbox()) {
            var node = SecuredNode.start(sandbox);
            Contexts.runner()
                    .withConfiguration(AutoConfigurations.of(SslAutoConfiguration.class))
                    .withPropertyValues(
                            "holdfast.endpoints=" + node.address(),
                            "holdfast.ssl.bundle=locks",
                            "spring.ssl.bundle.pem.locks.truststore.certificate=file:" + sandbox.path("ca.crt"),
                            "spring.ssl.bundle.pem.locks.keystore.certificate=file:" + sandbox.path("olga/tls.crt"),
                            "spring.ssl.bundle.pem.locks.keystore.private-key=file:" + sandbox.path("olga/tls.key"))
                    .run(context -> {
                        Holdfast locks = context.getBean(Holdfast.class);
                        locks.lock("job").close();
                        context.getBean(SslBundleRegistry.class)
                                .updateBundle("locks", SslBundle.of(SslStoreBundle.NONE));
                        assertThatThrownBy(() -> locks.tryLock("job")).isInstanceOf(AccessRefusedException.class);
                    });
        }
    }

    @Test
    void editorsGetTheDescriptionsOfTheProperties() throws Exception {
        try (var jar = FileSystems.newFileSystem(Path.of(
                Locked.class.getProtectionDomain().getCodeSource().getLocation().toURI()))) {
            assertThat(Files.readString(jar.getPath("META-INF/spring-configuration-metadata.json")))
                    .contains(
                            "holdfast.ssl.bundle",
                            "holdfast.shedlock.prefix",
                            "holdfast.shedlock.interrupt-on-loss",
                            "URLs of all nodes");
        }
    }
}
