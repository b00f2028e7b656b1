package holdfast.client;

import static holdfast.testbed.Waiting.eventually;
import static holdfast.testbed.Waiting.outlive;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;

import holdfast.testbed.Nodes;
import holdfast.testbed.Sandbox;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

class CrowdTest {
    @Test
    void tenThousandVirtualThreadsWaitAndCostNoRenewal() {
        try (var sandbox = new Sandbox();
                var nodes = new Nodes(1)) {
            String output = sandbox.run(
                    "sh",
                    "-c",
                    "ulimit -n 1024 && exec \"$@\"",
                    "sh",
                    Sandbox.quick(Sandbox.JAVA),
                    "-Djdk.virtualThreadScheduler.parallelism=2",
                    "-cp",
                    Sandbox.CLASS_PATH,
                    Crowd.class.getName(),
                    nodes.endpoints());
            assertThat(output).contains("served 100, interrupted 9900");
        }
    }

    static final class Crowd {
        public static void main(String[] args) throws Exception {
            var threads = Executors.newVirtualThreadPerTaskExecutor();
            try (var locks =
                    Holdfast.builder().endpoints(args[0]).timeout(ofMinutes(1)).build()) {
                List<Hold> holds = IntStream.range(0, 6)
                        .mapToObj(i -> locks.tryLock("crowd/" + i, LockOptions.ttl(ofSeconds(15)))
                                .orElseThrow())
                        .toList();
                var started = new CountDownLatch(10_000);
                var served = new AtomicInteger();
                var interrupted = new AtomicInteger();
                for (int i = 0; i < 10_000; i++) {
                    String name = holds.get(i < 100 ? 0 : 1 + i % 5).name();
                    threads.execute(() -> {
                        started.countDown();
                        try {
                            locks.lock(name).close();
                            served.incrementAndGet();
                        } catch (InterruptedException e) {
                            interrupted.incrementAndGet();
                        }
                    });
                }
                started.await();
                outlive(holds.get(0));
                holds.get(0).close();
                eventually(() -> served.get() == 100);
                threads.shutdownNow();
                eventually(threads::isTerminated);
                holds.forEach(Hold::close);
                eventually(() -> locks.list("").isEmpty());
                System.out.println("served " + served + ", interrupted " + interrupted);
            }
        }
    }
}
