package holdfast.client;

import static holdfast.testbed.Waiting.eventually;
import static holdfast.testbed.Waiting.inThread;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.internal.http.Json;
import holdfast.client.internal.http.Transport;
import holdfast.testbed.Nodes;
import holdfast.testbed.ScriptedTransport;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** What can happen while a call watches a holder. The caller's clock only moves when a test moves it. */
class CrashWaitFaultsTest {
    private static final LockOptions HOURLY = LockOptions.defaults().oncePer(ofHours(1));
    private static final String READ = "/v1/locks/job";

    final ScriptedTransport transport = new ScriptedTransport();
    final AtomicLong nanos = new AtomicLong();
    final CompletableFuture<Thread> caller = new CompletableFuture<>();

    @AutoClose
    final Holdfast locks =
            Nodes.builder("unused").timeout(ofHours(1)).nanoClock(nanos::get).build(ScriptedTransport.NODES, transport);

    @AutoClose
    final Holdfast others = Nodes.builder("unused").build(ScriptedTransport.NODES, transport);

    Hold running;

    @BeforeEach
    void startTheJobElsewhere() throws InterruptedException {
        running = others.lock("job", HOURLY.withTtl(ofSeconds(58)));
    }

    private Future<Boolean> startWaiting(LockOptions options) {
        var call = inThread(() -> {
            caller.complete(Thread.currentThread());
            return locks.runOnce("job", options, Hold::check);
        });
        eventually(() -> transport.count(READ) > 0);
        return call;
    }

    /** Leaves the call either in a pause or in a read, both of which last until the clock moves. */
    private Future<Boolean> startWaiting(LockOptions options, boolean readHangs) {
        if (readHangs) {
            transport.script(READ, ScriptedTransport::silence);
        }
        return startWaiting(options);
    }

    private void advanceUntil(String path, long requests) {
        eventually(() -> {
            nanos.addAndGet(ofSeconds(2).toNanos());
            return transport.count(path) >= requests;
        });
    }

    private void assertTakesOver(Future<Boolean> call) throws Exception {
        running.close();
        transport.restore(READ);
        advanceUntil(READ + "/acquire", 3);
        assertThat(call.get()).isTrue();
    }

    private void assertNothingWasLeftToRelease() {
        assertThat(transport.count(READ + "/acquire")).isEqualTo(2); // One of them is the holder's.
        assertThat(transport.count(READ + "/release")).isZero();
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void anInterruptEndsTheWait(boolean readHangs) throws Exception {
        var call = startWaiting(HOURLY, readHangs);
        caller.get().interrupt();
        assertThatThrownBy(call::get).hasCauseInstanceOf(InterruptedException.class);
        assertNothingWasLeftToRelease();
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void closingTheClientEndsTheWait(boolean readHangs) {
        var call = startWaiting(HOURLY, readHangs);
        locks.close(ofMinutes(1));
        assertThatThrownBy(call::get).hasRootCauseMessage("The Holdfast client is closed");
        assertNothingWasLeftToRelease();
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void theEndOfTheCallersSessionEndsTheWait(boolean readHangs) {
        Session session = locks.openSession(ofHours(1));
        var call = startWaiting(HOURLY.session(session), readHangs);
        session.close();
        assertThatThrownBy(call::get)
                .cause()
                .isInstanceOfSatisfying(
                        LockLostException.class, it -> assertThat(it.reason()).isEqualTo(LossReason.SESSION));
        assertNothingWasLeftToRelease();
    }

    @Test
    void aRateLimitThatOutlastsTheTimeoutDoesNotEndTheWait() throws Exception {
        var limited = new Json(
                Map.of("code", "rate_limited", "retry_after_ms", ofHours(3).toMillis()));
        var worker = new CompletableFuture<Thread>();
        transport.script(READ, () -> {
            worker.complete(Thread.currentThread());
            return new Transport.Response(429, limited);
        });
        var call = startWaiting(HOURLY);
        // A jump of the clock before the worker is idle would look like a node that does not respond.
        eventually(() -> worker.get().getState() == Thread.State.TIMED_WAITING);
        transport.restore(READ);
        nanos.addAndGet(ofHours(2).toNanos());
        assertTakesOver(call);
    }

    @Test
    void anOutageIsAnErrorThatSaysThatNothingWasApplied() {
        var call = startWaiting(HOURLY, true);
        nanos.addAndGet(ofHours(2).toNanos());
        assertThatThrownBy(call::get)
                .cause()
                .isInstanceOfSatisfying(
                        UnreachableException.class,
                        it -> assertThat(it.mayHaveHappened()).isFalse());
        assertNothingWasLeftToRelease();
    }

    @Test
    void aDeniedReadIsAnError() {
        transport.script(READ, () -> ScriptedTransport.error(403, "forbidden"));
        assertThatThrownBy(startWaiting(HOURLY)::get).hasCauseInstanceOf(AccessRefusedException.class);
    }

    @Test
    void theWaitOutlastsALeaseThatStandsStill() throws Exception {
        var holder = Map.of("fence", running.fence(), "held_ms", 5000, "expires_in_ms", 1000);
        transport.script(READ, () -> new Transport.Response(200, new Json(Map.of("holders", List.of(holder)))));
        var call = startWaiting(HOURLY);
        advanceUntil(READ, 35); // This takes over a minute on the caller's clock.
        assertTakesOver(call);
    }
}
