package holdfast.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.testbed.Contexts;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.boot.env.RandomValuePropertySource;
import org.springframework.context.annotation.Bean;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.core.env.Environment;
import reactor.core.publisher.Mono;

/** Tests that the annotation is rejected where it could not protect the method. */
class RefusalsTest {
    static class Hidden {
        @Locked("a")
        @SuppressWarnings("UnusedMethod")
        private void run() {}
    }

    static class Fixed {
        @Locked("a")
        public final void run() {}
    }

    static class Reactive {
        @Locked("a")
        public Mono<String> run() {
            return Mono.empty();
        }
    }

    static class Lazy {
        @Locked("a")
        public Stream<String> run() {
            return Stream.empty();
        }
    }

    static class Misspelt {
        @Locked("a/#{#idd}")
        public void run(long id) {}
    }

    static class Unbraced {
        @Locked("a/#id")
        public void run(long id) {}
    }

    static class Unmarked {
        @Locked("a/#{id}")
        public void run(long id) {}
    }

    static class Vague {
        @Locked(value = "a", ttl = "soon")
        public void run() {}
    }

    static class Initializing implements InitializingBean {
        @Locked("a")
        @Override
        public void afterPropertiesSet() {}
    }

    static class Disposable implements DisposableBean {
        @Locked("a")
        @Override
        public void destroy() {}
    }

    static class Closing implements AutoCloseable {
        @Locked("a")
        @Override
        public void close() {}
    }

    static class Injected {
        @Locked("a")
        @Autowired
        public void run(Environment environment) {}
    }

    static class Dice {
        @Locked("a/${random.uuid}")
        public void run() {}
    }

    static class Batch {
        @Locked("a/#{#ids}")
        public void run(long[] ids) {}
    }

    static class Plain {
        @Locked("refusals")
        public void run() {}

        @Locked("refusals/#{#key}")
        public Object echo(Object key, Object result) {
            return result;
        }

        @Locked("#{'refusals/' + #key.toString()}")
        public void join(Object key) {}

        @Locked("refusals/#{#key.hashCode()}")
        public void hash(Object key) {}
    }

    @Locked("a")
    @Retention(RetentionPolicy.RUNTIME)
    @interface Exclusive {}

    @Exclusive
    static class Whole {}

    static class Early {
        @Bean
        static BeanFactoryPostProcessor needsPlain() {
            return beans -> beans.getBean(Plain.class);
        }
    }

    record Key(Object part) {}

    @ParameterizedTest
    @CsvSource({
        "Hidden.run, is private",
        "Fixed.run, is final",
        "Reactive.run, returns Mono",
        "Lazy.run, returns Stream",
        "Misspelt.run, no parameter #idd",
        "Unbraced.run, write #{#id}",
        "Unmarked.run, write #id",
        "Vague.run, ttl must be",
        "Initializing.afterPropertiesSet, lifecycle",
        "Disposable.destroy, lifecycle",
        "Closing.close, lifecycle",
        "Injected.run, lifecycle",
        "Dice.run, random placeholder",
        "Batch.run, no toString",
        "Whole, whole class"
    })
    void aMethodThatCannotBeProtectedStopsTheStartEvenInALazyBean(String place, String message) throws Exception {
        Class<?> type = Class.forName(RefusalsTest.class.getName() + "$" + place.replaceFirst("\\..*", ""));
        Contexts.runner()
                .withInitializer(context -> RandomValuePropertySource.addToEnvironment(context.getEnvironment()))
                .withInitializer(
                        context -> ((GenericApplicationContext) context).registerBean(type, it -> it.setLazyInit(true)))
                .run(context -> assertThat(context.getStartupFailure()).hasMessageContainingAll(place, message));
    }

    @Test
    void anInitMethodStopsTheStart() {
        Contexts.runner()
                .withBean(Plain.class, Plain::new, it -> it.setInitMethodName("run"))
                .run(context ->
                        assertThat(context.getStartupFailure()).hasMessageContainingAll("Plain.run", "lifecycle"));
    }

    @Test
    void aBeanThatIsMadeTooEarlyForAProxyStopsTheStart() {
        Contexts.runner()
                .withBean(Plain.class)
                .withUserConfiguration(Early.class)
                .run(context -> assertThat(context.getStartupFailure()).hasMessageContaining("did not create a proxy"));
    }

    @Test
    void aNameThatDiffersBetweenInstancesIsRefused() {
        Contexts.runner().withBean(Plain.class).run(context -> {
            Plain bean = context.getBean(Plain.class);
            for (Object key :
                    List.of(new Key(new byte[1]), List.of(new Object()), Optional.of(new Key(new Object())))) {
                assertThatThrownBy(() -> bean.echo(key, "")).hasMessageContaining("no toString");
            }
            for (Object key : List.of(Set.of(1, 2), new Key(Map.of(1, 2, 3, 4)))) {
                assertThatThrownBy(() -> bean.echo(key, "")).hasMessageContaining("fixed order");
            }
            assertThatThrownBy(() -> bean.join(new Object())).hasMessageContaining("no toString");
            assertThatThrownBy(() -> bean.hash(TimeUnit.DAYS)).hasMessageContaining("hash code");
        });
    }

    @Test
    void aNameThatOnlyLooksUnstableIsAccepted() {
        Contexts.runner().withBean(Plain.class).run(context -> {
            Plain bean = context.getBean(Plain.class);
            for (Object key : List.of(
                    "java.lang.Object@1b6d3586",
                    new Key("bob@cafe.example"),
                    List.of(1, 2),
                    new TreeSet<>(Set.of(1, 2)),
                    EnumSet.allOf(TimeUnit.class))) {
                assertThat(bean.echo(key, "locked")).isEqualTo("locked");
            }
            bean.hash("text");
        });
    }

    @Test
    void deferredWorkBehindAGeneralReturnTypeIsRefused() {
        Contexts.runner()
                .withBean(Plain.class)
                .run(context -> assertThatThrownBy(
                                () -> context.getBean(Plain.class).echo("a", Mono.empty()))
                        .hasMessageContaining("after the release"));
    }
}
