package holdfast.client;

import static holdfast.testbed.Waiting.eventually;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.testbed.FailingClock;
import holdfast.testbed.Nodes;
import holdfast.testbed.Sandbox;
import java.lang.ref.WeakReference;
import java.net.URL;
import java.net.URLClassLoader;
import java.time.Duration;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/** Locks, threads and classes must not outlive their last user. */
class LeaksTest {
    @AutoClose
    final InMemoryCluster cluster = new InMemoryCluster();

    @Test
    void anErrorInAListenerReleasesTheLock() {
        Holdfast locks = cluster.client(Nodes.builder("unused").listener(new LockListener() {
            @Override
            public void onAcquired(String pattern, Duration waited) {
                throw new NoClassDefFoundError("metrics");
            }
        }));
        assertThatThrownBy(() -> locks.lock("job")).isInstanceOf(NoClassDefFoundError.class);
        eventually(() -> !locks.state("job").isHeld());
    }

    /** A lock in a session never expires, so only a release frees it. */
    @Test
    void anErrorAtAnyStepOfAnAcquireOrAReleaseLeavesNoLock() {
        var clock = new FailingClock();
        Holdfast locks = cluster.client(Nodes.builder("unused").nanoClock(clock));
        var options = LockOptions.defaults().session(locks.openSession(ofHours(1)));
        clock.failEachRead(
                () -> locks.withLock("job", options, Hold::fence),
                () -> !locks.state("job").isHeld());
    }

    @Test
    void aClosedClientLeavesNoThreadAndNoClass() {
        try (var sandbox = new Sandbox()) {
            sandbox.run(
                    Sandbox.quick(Sandbox.JAVA),
                    "-cp",
                    Sandbox.CLASS_PATH,
                    Container.class.getName(),
                    Nodes.shared().endpoints());
        }
    }

    /** Runs an application in a class loader of its own. */
    static final class Container {
        public static void main(String[] args) throws Exception {
            WeakReference<ClassLoader> loader = deploy(args[0]);
            eventually(() -> {
                System.gc();
                return loader.refersTo(null);
            });
            eventually(() -> Thread.getAllStackTraces().keySet().stream()
                    .noneMatch(it -> it.getName().matches("holdfast-.*|HttpClient-.*")));
        }

        @SuppressWarnings("unchecked")
        private static WeakReference<ClassLoader> deploy(String endpoint) throws Exception {
            URL[] path = Stream.of(Holdfast.class, Application.class)
                    .map(it -> it.getProtectionDomain().getCodeSource().getLocation())
                    .toArray(URL[]::new);
            var loader = new URLClassLoader(path, ClassLoader.getPlatformClassLoader());
            Class<?> type = loader.loadClass(Application.class.getName());
            assertThat(type).isNotEqualTo(Application.class);
            ((Consumer<String>) type.getConstructor().newInstance()).accept(endpoint);
            return new WeakReference<>(loader);
        }
    }

    /** Keeps its closed client in a static field. */
    public static final class Application implements Consumer<String> {
        private static Holdfast locks;

        @Override
        public void accept(String endpoint) {
            locks = Holdfast.builder().endpoints(endpoint).timeout(ofMinutes(1)).build();
            try (var held = locks.tryLock(UUID.randomUUID().toString()).orElseThrow();
                    var scope = held.makeCurrent()) {
                held.verify();
            }
            locks.close();
            try (var reader =
                    Holdfast.builder().endpoints(endpoint).timeout(ofMinutes(1)).build()) {
                reader.state("job");
            }
        }
    }
}
