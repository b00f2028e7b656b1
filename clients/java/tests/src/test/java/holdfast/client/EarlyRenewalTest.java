package holdfast.client;

import static holdfast.testbed.Waiting.eventually;
import static java.time.Duration.ZERO;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.internal.failover.Outcome;
import holdfast.client.internal.http.Json;
import holdfast.client.internal.http.Transport;
import holdfast.spring.shedlock.HoldfastLockProvider;
import holdfast.testbed.Nodes;
import holdfast.testbed.ScriptedTransport;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLong;
import java.util.logging.Level;
import java.util.logging.Logger;
import net.javacrumbs.shedlock.core.LockConfiguration;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The client's clock only moves when a test moves it. */
@Isolated("Captures the log")
class EarlyRenewalTest {
    private static final LockOptions HOURLY = LockOptions.ttl(ofSeconds(58)).oncePer(ofHours(1));
    private static final String RENEW = "/v1/locks/job/renew";

    final ScriptedTransport transport = new ScriptedTransport();
    final AtomicLong nanos = new AtomicLong();
    final Logger logger = Logger.getLogger("holdfast");
    final List<String> warnings = new CopyOnWriteArrayList<>();

    @AutoClose
    final Holdfast locks = Nodes.builder("unused").nanoClock(nanos::get).build(ScriptedTransport.NODES, transport);

    @BeforeEach
    void captureWarnings() {
        logger.setLevel(Level.WARNING);
        logger.setFilter(entry -> {
            warnings.add(entry.getMessage());
            return false;
        });
    }

    @AfterEach
    void restoreTheLog() {
        logger.setFilter(null);
        logger.setLevel(null);
    }

    /** Each round moves the clock by so little that the first regular renewal stays far away. */
    private void awaitRenewals(long count) {
        eventually(() -> {
            nanos.addAndGet(ofMillis(250).toNanos());
            return transport.count(RENEW) >= count;
        });
        assertThat(Duration.ofNanos(nanos.get())).isLessThan(ofSeconds(19));
    }

    private void assertNoWarning() {
        locks.close(); // This waits for the warnings, which another thread logs.
        assertThat(warnings).noneMatch(it -> it.contains("\"job\""));
    }

    @Test
    void theIntervalGrowsFromAQuarterSecondToAThirdOfTheTtl() {
        var grant = new Json(Map.of("ttl_ms", 1500));
        var deadline = new Deadline(
                new Outcome.Success(grant, 7000), Options.of(HOURLY).orCrashWait());
        var times = new ArrayList<Long>();
        while (times.size() < 10) {
            times.add(deadline.nextRenewal() - 7000);
            deadline.extend(new Outcome.Success(grant, deadline.nextRenewal()));
        }
        assertThat(times).containsExactly(250L, 500L, 750L, 1000L, 1250L, 1562L, 1952L, 2440L, 2940L, 3440L);
    }

    @Test
    void onlyAJobThatOthersMayWaitForRenewsEarly() throws Exception {
        locks.lock("plain", HOURLY);
        assertThat(locks.tryLock("try", HOURLY)).isPresent();
        var shedLock = new HoldfastLockProvider(locks, ofSeconds(58), "")
                .shortLease()
                .lock(new LockConfiguration(Instant.now(), "shedlock", ofHours(1), ZERO))
                .orElseThrow();
        LockOptions inSession = LockOptions.defaults().oncePer(ofHours(1)).session(locks.openSession(ofSeconds(58)));
        Map<String, LockOptions> jobs = Map.of(
                "zero", HOURLY.maxWait(ZERO),
                "wait", HOURLY.maxWait(ofSeconds(5)),
                "minimum", HOURLY.minHold(ofSeconds(5)),
                "delay", HOURLY.delay(ofMillis(1)),
                "session", inSession);
        for (var job : jobs.entrySet()) {
            locks.lock(job.getKey(), Options.of(job.getValue()).orCrashWait());
        }

        assertThat(locks.runOnce("job", HOURLY, held -> awaitRenewals(3))).isTrue();
        assertThat(List.of("plain", "try", "shedlock", "zero", "wait", "minimum", "delay", "session"))
                .allMatch(it -> transport.count("/v1/locks/" + it + "/renew") == 0);
        shedLock.unlock();
    }

    @Test
    void aJobInTheInMemoryClusterDoesNotRenewEarly() throws Exception {
        try (var cluster = new InMemoryCluster()) {
            var options = new ArrayList<Options>();
            cluster.client()
                    .runOnce("job", HOURLY, held -> options.add(held.lease().options()));
            var grant = new Outcome.Success(new Json(Map.of("ttl_ms", 30_000)), 0);
            assertThat(new Deadline(grant, options.get(0)).nextRenewal()).isEqualTo(10_000);
        }
    }

    @ParameterizedTest
    @CsvSource({"400, invalid_argument", "403, forbidden", "429, rate_limited", "503, no_leader", "500, internal"})
    void aFailedRenewalIsRetriedWithoutALossOrAWarning(int status, String code) throws Exception {
        transport.script(RENEW, () -> ScriptedTransport.error(status, code));
        assertThat(locks.runOnce("job", HOURLY, held -> awaitRenewals(2))).isTrue();
        assertNoWarning();
    }

    @Test
    void aRenewalThatHangsDoesNotDelayTheRelease() throws Exception {
        transport.script(RENEW, ScriptedTransport::silence);
        assertThat(locks.runOnce("job", HOURLY, held -> awaitRenewals(2))).isTrue();
        assertNoWarning();
    }

    @Test
    void aRenewalThatTheReleaseOvertakesIsNoLoss() throws Exception {
        var releaseArrived = new Semaphore(0);
        var renewalAnswered = new Semaphore(0);
        transport.script(RENEW, () -> {
            releaseArrived.acquireUninterruptibly();
            renewalAnswered.release();
            return ScriptedTransport.error(410, "lease_released");
        });
        transport.script("/v1/locks/job/release", () -> {
            releaseArrived.release(100);
            renewalAnswered.acquire();
            return new Transport.Response(200, new Json(Map.of("released", true)));
        });
        assertThat(locks.runOnce("job", HOURLY, held -> awaitRenewals(1))).isTrue();
        assertNoWarning();
    }

    @Test
    void aResponseThatProvesALossEndsTheHold() {
        transport.script(RENEW, () -> ScriptedTransport.error(410, "lease_forced"));
        assertThatThrownBy(() -> locks.runOnce("job", HOURLY, held -> {
                    awaitRenewals(1);
                    eventually(() -> !held.isHeld());
                }))
                .isInstanceOfSatisfying(
                        LockLostException.class, it -> assertThat(it.reason()).isEqualTo(LossReason.FORCED));
        eventually(() -> warnings.stream().anyMatch(it -> it.contains("\"job\"")));
    }
}
