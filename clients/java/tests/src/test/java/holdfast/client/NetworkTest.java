package holdfast.client;

import static holdfast.testbed.Waiting.eventually;
import static holdfast.testbed.Waiting.inThread;
import static holdfast.testbed.Waiting.outlive;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;

import holdfast.testbed.Balancer;
import holdfast.testbed.Nodes;
import holdfast.testbed.Sandbox;
import holdfast.testbed.SecuredNode;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.util.UUID;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class NetworkTest {
    @AutoClose
    final Sandbox sandbox = new Sandbox();

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void forgottenConnectionsCostNoHoldAndAreClosed(boolean resets) throws Exception {
        try (var balancer = new Balancer(Nodes.shared().endpoints());
                var locks = Nodes.builder(balancer.address()).build()) {
            Hold held = locks.lock(UUID.randomUUID().toString(), LockOptions.ttl(ofHours(1)));
            balancer.expectBurst(30);
            for (var renewal : Stream.generate(() -> inThread(Executors.callable(() -> held.renew(ofSeconds(9)))))
                    .limit(30)
                    .toList()) {
                renewal.get();
            }
            balancer.forget(resets);
            outlive(held);
            held.close();
            assertThat(locks.state(held.name()).isHeld()).isFalse();
            locks.close();
            eventually(() -> balancer.openConnections() == 0);
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aNameIsReachedWhileItsFirstAddressRefusesOrIsSilent(boolean isSilent) throws Exception {
        try (var balancer = new Balancer(Nodes.shared().endpoints());
                var silent = new ServerSocket()) {
            InetSocketAddress first = addNames(balancer.address());
            if (isSilent) {
                silent.bind(first);
            }
            assertThat(visit("http://locks.test:" + first.getPort())).contains("served");
            assertThat(balancer.count("Host: ")).isPositive().isEqualTo(balancer.count("Host: locks.test:"));
        }
    }

    @Test
    void aPoolWhoseThreadDiedBeforeItsFirstResponseIsReplaced() throws Exception {
        var group = new ThreadGroup("pools");
        var building = new FutureTask<>(Nodes.shared()::client);
        new Thread(group, building).start();
        try (var locks = building.get()) {
            var selectors = Thread.getAllStackTraces().keySet().stream()
                    .filter(it ->
                            group.equals(it.getThreadGroup()) && it.getName().endsWith("-SelectorManager"))
                    .toList();
            assertThat(selectors).hasSize(2);
            Hold held = locks.lock(UUID.randomUUID().toString(), LockOptions.ttl(ofHours(1)));
            for (Thread selector : selectors) {
                selector.interrupt();
                selector.join();
            }
            held.renew(ofHours(1));
            held.close();
            assertThat(locks.state(held.name()).isHeld()).isFalse();
        }
    }

    @Test
    void aFurtherAddressNeedsACertificateForTheName() {
        int port = addNames(SecuredNode.start(sandbox).address()).getPort();
        assertThat(visit("https://locks.test:" + port)).contains("served");
        assertThat(visit("https://other.test:" + port)).contains("certificate was rejected", "other.test");
    }

    /** Maps two host names to an unused address followed by the live one. Returns the unused address. */
    private InetSocketAddress addNames(String live) {
        String first = Balancer.parse(Sandbox.freeAddress()).getHostString();
        InetSocketAddress second = Balancer.parse(live);
        sandbox.write(
                "hosts", first + " locks.test other.test\n" + second.getHostString() + " locks.test other.test\n");
        return new InetSocketAddress(first, second.getPort());
    }

    private String visit(String endpoint) {
        return sandbox.run(
                Sandbox.quick(Sandbox.JAVA),
                "-Djdk.net.hosts.file=hosts",
                "-cp",
                Sandbox.CLASS_PATH,
                Visitor.class.getName(),
                endpoint);
    }

    static final class Visitor {
        public static void main(String[] args) throws Exception {
            var builder = Holdfast.builder().endpoints(args).timeout(ofMinutes(1));
            if (args[0].startsWith("https")) {
                builder.certs(Path.of("olga"));
            }
            String name = "a b/" + UUID.randomUUID();
            try (var locks = builder.build();
                    var watch = locks.watch(name)) {
                locks.lock(name).expireAfter(ofSeconds(1));
                locks.lock(name).close();
                assertThat(watch.take().name()).isEqualTo(name);
                System.out.println("served");
            } catch (AccessRefusedException e) {
                System.out.println(e.getMessage());
            }
        }
    }
}
