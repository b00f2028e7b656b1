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
import java.util.concurrent.Future;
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

    private long reads() {
        return balancer.count("GET /v1/locks/");
    }

    /** Starts a call, and returns when it has read the lock at least once. */
    private Future<Boolean> startWaiting(LockOptions options) {
        var call = inThread(() -> locks.runOnce(name, options, Hold::check));
        eventually(() -> reads() > 1);
        return call;
    }

    private void assertSkippedWithoutWait(Holdfast client, LockOptions options) throws Exception {
        assertThat(client.runOnce(name, options, Hold::check)).isFalse();
        assertThat(reads()).isZero();
    }

    @Test
    void theRetryOfACrashedJobRunsAfterTheLeaseAndTheDelay() throws Exception {
        LockOptions options = HOURLY.delay(ofSeconds(3));
        others.lock(name, options).expireAfter(ofSeconds(1));
        assertThat(locks.runOnce(name, options, Hold::check)).isTrue();
        assertThat(misses).isEmpty();
    }

    @Test
    void theRetryOfACrashedJobWithAScheduleRuns() throws Exception {
        LockOptions options = LockOptions.defaults().onSchedule(Contract.LEAP_DAYS);
        Hold crashing = others.lock(name, options.withTtl(ofSeconds(58)));
        var retry = startWaiting(options);
        crashing.expireAfter(ZERO);
        assertThat(retry.get()).isTrue();
    }

    @Test
    void aRetryDuringTheDelayWaitsForItsEnd() throws Exception {
        others.lock(name, HOURLY.delay(ofSeconds(3))).expireAfter(ZERO);
        eventually(() -> others.state(name).holders().isEmpty());
        assertThat(locks.runOnce(name, HOURLY, Hold::check)).isTrue();
    }

    @Test
    void aRunningJobIsSkippedLongBeforeItsFirstRegularRenewal() throws Exception {
        LockOptions options = HOURLY.withTtl(ofSeconds(58));
        assertThat(others.runOnce(
                        name,
                        options,
                        held -> assertThat(locks.runOnce(name, options, Hold::check))
                                .isFalse()))
                .isTrue();
        assertThat(misses).hasSize(1).allMatch(waited -> waited.toSeconds() < 15);
    }

    @Test
    void aCallSkipsAfterARenewalWithoutJoiningTheQueue() throws Exception {
        Hold running = others.lock(name, HOURLY.withTtl(ofSeconds(58)));
        var call = startWaiting(HOURLY);
        assertThat(others.state(name).queueLength()).isZero();
        assertThat(call).isNotDone();
        running.verify();
        assertThat(call.get()).isFalse();
        assertThat(balancer.count("/acquire")).isOne();
    }

    @Test
    void aHolderInALiveSessionIsSkipped() throws Exception {
        others.lock(name, HOURLY.session(others.openSession(ofSeconds(6))));
        assertThat(locks.runOnce(name, HOURLY, Hold::check)).isFalse();
        assertThat(reads()).isGreaterThan(1);
    }

    @Test
    void theRetryOfAJobInACrashedSessionRuns() throws Exception {
        others.lock(name, HOURLY.session(others.openSession(ofSeconds(3))));
        others.close(ZERO); // This leaves the session to expire.
        assertThat(locks.runOnce(name, HOURLY, Hold::check)).isTrue();
    }

    @Test
    void aCallTakesThePermitOfACrashedHolderBesideALiveOne() throws Exception {
        LockOptions options = HOURLY.withTtl(ofSeconds(58)).permits(1, 2);
        Hold live = others.lock(name, options);
        Hold crashing = others.lock(name, options);
        var call = startWaiting(options);
        live.verify();
        crashing.expireAfter(ofSeconds(1));
        assertThat(call.get()).isTrue();
    }

    @Test
    void aCallSkipsWhenAllHoldersOfASemaphoreHaveRenewed() throws Exception {
        LockOptions options = HOURLY.withTtl(ofSeconds(58)).permits(1, 2);
        List<Hold> holders = List.of(others.lock(name, options), others.lock(name, options));
        var call = startWaiting(options);
        holders.forEach(Hold::verify);
        assertThat(call.get()).isFalse();
        assertThat(balancer.count("/acquire")).isOne();
    }

    @Test
    void aJobThatSucceedsDuringTheWaitIsNotRepeated() throws Exception {
        Hold running = others.lock(name, HOURLY);
        var standby = startWaiting(HOURLY);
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
}
