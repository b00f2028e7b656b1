package holdfast.client;

import static holdfast.testbed.Waiting.eventually;
import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofMinutes;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import holdfast.conformance.Driver;
import holdfast.testbed.Balancer;
import holdfast.testbed.Nodes;
import holdfast.testbed.Sandbox;
import holdfast.testbed.SecuredNode;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.Security;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class NameServiceTest {
    private static final int SKIPPED = 77;

    @AutoClose
    final Sandbox sandbox = new Sandbox();

    @Test
    void hostNamesWorkWhileDnsIsSlowOrDown() {
        // The JVM's cache would hide what the name server does.
        Path noCache = sandbox.write("security", "networkaddress.cache.ttl=0\nnetworkaddress.cache.negative.ttl=0\n");
        Sandbox.Child check = sandbox.start(
                Sandbox.REPOSITORY.resolve("clients/conformance/hostnames/check.py"),
                List.of("--binary", Nodes.PROGRAM, "--jobs=3", "--single-lookup", "--"),
                Sandbox.quick(Sandbox.JAVA),
                "-XX:-UsePerfData",
                "-Djava.security.properties=" + noCache,
                "-cp",
                locationOf(Holdfast.class) + ":" + locationOf(Driver.class),
                Driver.class.getName());
        assumeTrue(check.awaitStatus() != SKIPPED, check::output);
        check.finish();
    }

    @ParameterizedTest
    @ValueSource(strings = {"http", "https"})
    void aHolderOutlastsLookupsThatFailOrHang(String scheme) {
        InetSocketAddress node = Balancer.parse(
                scheme.equals("https")
                        ? SecuredNode.start(sandbox).address()
                        : Nodes.shared().address(0));
        sandbox.run("mkfifo", "hanging");
        sandbox.run(
                Sandbox.quick(Sandbox.JAVA),
                "-Djdk.net.hosts.file=hosts",
                "-cp",
                Sandbox.CLASS_PATH,
                Program.class.getName(),
                scheme + "://locks.test:" + node.getPort(),
                node.getHostString());
    }

    /** A JVM starts faster with a short class path. */
    private static Path locationOf(Class<?> type) {
        return Sandbox.unchecked(() ->
                Path.of(type.getProtectionDomain().getCodeSource().getLocation().toURI()));
    }

    /** Resolves host names from the file "hosts", without a cache. */
    static final class Program {
        private static final Path HOSTS = Path.of("hosts");

        public static void main(String[] args) throws Exception {
            Security.setProperty("networkaddress.cache.ttl", "0");
            Security.setProperty("networkaddress.cache.negative.ttl", "0");
            var builder = Holdfast.builder().endpoints(args[0]).timeout(ofMinutes(1));
            if (args[0].startsWith("https")) {
                builder.certs(Path.of("olga"));
            }
            publish(args[1]);
            try (var locks = builder.build()) {
                Hold held = locks.lock(UUID.randomUUID().toString(), LockOptions.ttl(ofHours(1)));
                Set<Thread> earlier = httpThreads();

                Files.writeString(HOSTS, "");
                var added = new HashSet<Thread>();
                eventually(() -> {
                    held.renew(ofHours(1));
                    added.addAll(httpThreads());
                    added.removeAll(earlier);
                    return !added.isEmpty();
                });
                assertUnreachable(locks);

                // When the name resolves to a new address, the client must close the pool for the old address.
                publish(Balancer.parse(Sandbox.freeAddress()).getHostString());
                eventually(() -> {
                    assertUnreachable(locks);
                    return !added.stream().allMatch(Thread::isAlive);
                });

                held.detach();
            }
            publish(args[1]);
            try (var locks = builder.build()) {
                Hold held = locks.lock(UUID.randomUUID().toString(), LockOptions.ttl(ofHours(1)));
                Files.move(Path.of("hanging"), HOSTS, ATOMIC_MOVE);
                held.renew(ofHours(1));
                held.close();
            }
        }

        private static void publish(String address) throws IOException {
            Files.writeString(HOSTS, address + " locks.test\n");
        }

        private static void assertUnreachable(Holdfast locks) {
            assertThatThrownBy(() -> locks.ping(ofMillis(200))).isInstanceOf(UnreachableException.class);
        }

        private static Set<Thread> httpThreads() {
            var threads = new HashSet<>(Thread.getAllStackTraces().keySet());
            threads.removeIf(it -> !it.getName().endsWith("-SelectorManager"));
            return threads;
        }
    }
}
