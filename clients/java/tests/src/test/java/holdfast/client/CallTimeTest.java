package holdfast.client;

import static holdfast.testbed.Waiting.eventually;
import static holdfast.testbed.Waiting.inThread;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static org.assertj.core.api.Assertions.assertThat;

import holdfast.testbed.Balancer;
import holdfast.testbed.Nodes;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class CallTimeTest {
    private static final String HEADER = "Holdfast-Elapsed-Ms: ";
    private static final LockOptions HOURLY = LockOptions.ttl(ofHours(1)).oncePer(ofHours(1));

    final String name = UUID.randomUUID().toString();
    final AtomicLong skippedNanos = new AtomicLong();

    @AutoClose
    final Balancer balancer = new Balancer(Nodes.shared().address(0));

    @AutoClose
    final Holdfast locks = Nodes.builder(balancer.address())
            .nanoClock(() -> System.nanoTime() + skippedNanos.get())
            .build();

    @AutoClose
    final Holdfast others = Nodes.shared().client();

    CallTimeTest() throws Exception {}

    @Test
    void onlyATolerantLockRequestReportsItsDuration() throws Exception {
        locks.lock(name).close();
        locks.lock(name, HOURLY.strictlyOncePer(ofHours(1))).close();
        locks.campaign(name, "value", HOURLY).close();
        assertThat(balancer.count(HEADER)).isZero();
        locks.lock(name, HOURLY).close();
        assertThat(balancer.count(HEADER)).isPositive();
    }

    @Test
    void aRequestWithAScheduleReportsItsDuration() throws Exception {
        locks.runOnce(name, Contract.LEAP_DAYS, Hold::check);
        assertThat(balancer.count(HEADER)).isPositive();
    }

    @Test
    void aStandbyThatResendsItsRequestKeepsItsCallTime() throws Exception {
        Hold running = others.lock(name, HOURLY);
        var standby = inThread(() -> locks.runOnce(name, HOURLY.maxWait(ofHours(9)), Hold::check));
        eventually(() -> others.state(name).queueLength() == 1);
        skippedNanos.addAndGet(ofMinutes(17).toNanos());
        eventually(() -> balancer.count(Pattern.compile(HEADER + "1\\d{6}\r")) > 0);
        running.complete();
        assertThat(standby.get()).isFalse();
    }
}
