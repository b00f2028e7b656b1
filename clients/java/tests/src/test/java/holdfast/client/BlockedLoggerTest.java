package holdfast.client;

import static holdfast.testbed.Waiting.eventually;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static org.assertj.core.api.Assertions.assertThat;

import holdfast.testbed.Nodes;
import java.time.Duration;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

@Isolated("Blocks the log")
class BlockedLoggerTest {
    @AutoClose
    final InMemoryCluster cluster = new InMemoryCluster();

    final Error failure = new NoClassDefFoundError("metrics");
    final LockListener failing = new LockListener() {
        @Override
        public void onEnded(String pattern, Duration held) {
            throw failure;
        }

        @Override
        public void onLost(String pattern, LossReason reason) {
            throw failure;
        }
    };

    @Test
    void loggingTheErrorOfAListenerDoesNotDelayOtherLeases() throws InterruptedException {
        var skippedNanos = new AtomicLong();
        Holdfast locks = cluster.client(
                Nodes.builder("unused").listener(failing).nanoClock(() -> System.nanoTime() + skippedNanos.get()));
        var first = locks.lock("first", LockOptions.ttl(ofHours(1))).whenLost();
        var second = locks.lock("second", LockOptions.ttl(ofHours(1))).whenLost();

        var logged = new AtomicInteger();
        var blocked = new Semaphore(0);
        Logger logger = Logger.getLogger("holdfast");
        logger.setLevel(Level.WARNING);
        logger.setFilter(entry -> {
            if (failure.equals(entry.getThrown())) {
                logged.incrementAndGet();
                blocked.acquireUninterruptibly();
            }
            return false;
        });
        try {
            skippedNanos.set(ofHours(2).toNanos());
            assertThat(first).succeedsWithin(ofMinutes(1));
            assertThat(second).succeedsWithin(ofMinutes(1));
            eventually(() -> logged.get() == 4);
        } finally {
            logger.setFilter(null);
            logger.setLevel(null);
            blocked.release(4);
        }
    }
}
