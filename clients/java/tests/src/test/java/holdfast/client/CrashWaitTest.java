package holdfast.client;

import static holdfast.testbed.Waiting.eventually;
import static holdfast.testbed.Waiting.inThread;
import static java.time.Duration.ZERO;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;

import holdfast.testbed.Balancer;
import holdfast.testbed.Nodes;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class CrashWaitTest {
    private static final LockOptions HOURLY = LockOptions.defaults().oncePer(ofHours(1));

    final String name = UUID.randomUUID().toString();
    final List<Duration> misses = new CopyOnWriteArrayList<>();

    @AutoClose
    final Balancer balancer = new Balancer(Nodes.shared().address(0));

    @AutoClose
    final Holdfast locks = Nodes.builder(balancer.address())
            .listener(new LockListener() {
                @Override
                public void onNotAcquired(String pattern, Duration waited, Exception cause) {
                    misses.add(waited);
                }
            })
            .build();

    @AutoClose
    final Holdfast others = Nodes.shared().client();

    CrashWaitTest() throws Exception {}

    private void awaitWaiter(String lock) {
        eventually(() -> others.state(lock).queueLength() == 1);
    }

    private void assertSkippedWithoutWait(Holdfast client, LockOptions options) throws Exception {
        assertThat(client.runOnce(name, options, Hold::check)).isFalse();
        assertThat(balancer.count("\"wait_ms\"")).isZero();
    }

    @Test
    void theRetryOfACrashedJobRunsAfterTheLeaseAndTheDelay() throws Exception {
        LockOptions options = HOURLY.delay(ofSeconds(3));
        others.lock(name, options).expireAfter(ofSeconds(1));
        assertThat(locks.runOnce(name, options, Hold::check)).isTrue();
        assertThat(misses).isEmpty();
    }

    @Test
    void aRetryDuringTheDelayWaitsForItsEnd() throws Exception {
        others.lock(name, HOURLY.delay(ofSeconds(3))).expireAfter(ZERO);
        eventually(() -> others.state(name).holders().isEmpty());
        assertThat(locks.runOnce(name, HOURLY, Hold::check)).isTrue();
    }

    @Test
    void aJobThatKeepsItsLockIsSkippedAfterOneWait() throws Exception {
        Hold running = others.lock(name, HOURLY.withTtl(ofSeconds(6)));
        assertThat(locks.runOnce(name, HOURLY, Hold::check)).isFalse();
        running.verify();
        assertThat(misses).hasSize(1).allMatch(waited -> waited.toSeconds() >= 2);
    }

    @Test
    void aJobThatSucceedsDuringTheWaitIsNotRepeated() throws Exception {
        Hold running = others.lock(name, HOURLY);
        var standby = inThread(() -> locks.runOnce(name, HOURLY, Hold::check));
        awaitWaiter(name);
        running.complete();
        assertThat(standby.get()).isFalse();
    }

    @Test
    void aWaitOfZeroAMinimumHoldAndAWaitOfOverAMinuteSkip() throws Exception {
        Hold running = others.lock(name, HOURLY);
        assertSkippedWithoutWait(locks, HOURLY.maxWait(ZERO));
        assertSkippedWithoutWait(locks, HOURLY.minHold(ofSeconds(1)));
        assertSkippedWithoutWait(locks, HOURLY.delay(ofMinutes(1)));
        running.renew(ofMinutes(2));
        assertSkippedWithoutWait(locks, HOURLY);
    }

    @Test
    void aCallerDoesNotWaitForItsOwnHold() throws Exception {
        Hold own = locks.tryLock(name, HOURLY).orElseThrow();
        assertSkippedWithoutWait(locks, HOURLY);
        try (var child = Nodes.builder(balancer.address())
                .environment(Map.of("HOLDFAST_HOLDS", own.fence() + " " + name))
                .build()) {
            assertSkippedWithoutWait(child, HOURLY);
        }
    }

    @Test
    void aWaitThatWouldDeadlockSkips() throws Exception {
        String second = name + "/2";
        locks.lock(second, LockOptions.defaults().owner(second));
        others.lock(name, HOURLY.owner(name));
        var job = inThread(() -> others.lock(second, LockOptions.defaults().owner(name)));
        awaitWaiter(second);
        assertThat(locks.runOnce(name, HOURLY.owner(second), Hold::check)).isFalse();
        assertThat(job).isNotDone();
    }
}
