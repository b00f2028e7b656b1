package holdfast.client;

import static holdfast.testbed.Waiting.eventually;
import static holdfast.testbed.Waiting.inThread;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests of client behaviour that run against both a real node and the in-memory cluster. */
abstract class Contract {
    static final LockOptions PLAIN = LockOptions.defaults();
    /** A schedule whose period does not end during a test. */
    static final String LEAP_DAYS = "0 0 29 2 * Europe/Berlin";

    final String name = UUID.randomUUID().toString();
    Holdfast locks;
    Holdfast others;

    abstract Holdfast connect();

    abstract void forceRelease(String lock, long fence);

    @BeforeEach
    void connectClients() {
        locks = connect();
        others = connect();
    }

    @AfterEach
    void closeClients() {
        locks.close(Duration.ZERO);
        others.close(Duration.ZERO);
    }

    void awaitQueue(int length) {
        eventually(() -> others.state(name).queueLength() == length);
    }

    boolean isHeld() {
        return others.state(name).isHeld();
    }

    @Test
    void aBusyLockNamesItsHolder() throws Exception {
        others.lock(name, PLAIN.owner("bob").metadata(Map.of("job", 7)));
        assertThat(locks.tryLock(name)).isEmpty();
        assertThatThrownBy(() -> locks.lock(name, PLAIN.maxWait(ofMillis(50))))
                .hasMessageContaining("bob")
                .isInstanceOfSatisfying(
                        LockBusyException.class,
                        e -> assertThat(e.holder().map(Holder::owner)).hasValue("bob"));
        assertThat(locks.list(name).get(0).holders().get(0).metadata()).containsEntry("job", 7L);
    }

    @Test
    void anotherThreadClosesAHoldAndItsTakerGetsAHigherFence() throws Exception {
        Hold first = locks.lock(name);
        var worker = inThread(() -> {
            awaitQueue(1);
            first.close();
            return true;
        });
        assertThat(locks.lock(name).fence()).isGreaterThan(first.fence());
        worker.get();
        first.close();
        assertThat(isHeld()).isTrue();
    }

    @ParameterizedTest
    @ValueSource(strings = {".", "..", "-", "a/b %2F?é+&#*\"😀"})
    void aNameStaysText(String odd) throws Exception {
        try (var held = locks.lock(odd)) {
            assertThat(others.list(odd)).extracting(LockState::name).contains(odd);
        }
        assertThat(others.state(odd).isHeld()).isFalse();
    }

    @Test
    void permitsHaveTheLowestFreeSlots() throws Exception {
        Hold two = locks.lock(name, PLAIN.permits(2, 3));
        assertThat(locks.lock(name, PLAIN.permits(1, 3)).slots()).containsExactly(2);
        assertThat(locks.tryLock(name, PLAIN.permits(1, 3))).isEmpty();
        assertThatThrownBy(() -> locks.tryLock(name, PLAIN.permits(1, 4))).hasMessageContaining("limit_conflict");
        two.close();
        assertThat(locks.lock(name, PLAIN.permits(2, 3)).slots()).containsExactly(0, 1);
    }

    @Test
    void anyLimitTakesPermitsUnderTheCurrentLimit() throws Exception {
        LockOptions any = PLAIN.anyLimit();
        Hold first = others.lock(name, PLAIN.permits(1, 3));
        assertThat(locks.tryLock(name, any.permits(2, 9)).orElseThrow().slots()).containsExactly(1, 2);
        assertThat(locks.tryLock(name, any.permits(1, 9))).isEmpty();
        var waiter = inThread(() -> locks.lock(name, any.permits(1, 2)));
        awaitQueue(1);
        first.close();
        assertThat(waiter.get().slots()).containsExactly(0);
    }

    @Test
    void anyLimitStillConflictsIfThePermitsCanNeverFit() throws Exception {
        LockOptions any = PLAIN.anyLimit();
        others.lock(name, PLAIN.permits(1, 3));
        others.lock(name + "/2");
        assertThatThrownBy(() -> locks.lock(name, any.permits(4, 9))).hasMessageContaining("limit_conflict");
        assertThatThrownBy(() -> locks.lock(name, any)).hasMessageContaining("limit_conflict");
        assertThatThrownBy(() -> locks.lock(name + "/2", any.permits(1, 9))).hasMessageContaining("limit_conflict");
    }

    @Test
    void anyLimitAppliesToEachOfSeveralLocks() throws Exception {
        List<String> names = List.of(name, name + "/2", name + "/3");
        others.lock(names.get(1), PLAIN.permits(1, 2));
        others.lock(names.get(2), PLAIN.permits(1, 3));
        locks.lockAll(names, PLAIN.permits(1, 9).anyLimit()).close();
    }

    @Test
    void aNestedCallWithAnyLimitCanUseAHigherCurrentLimit() throws Exception {
        LockOptions one = PLAIN.permits(1, 1).anyLimit();
        others.lock(name, PLAIN.permits(1, 3));
        List<Integer> slots = locks.withLock(name, one, outer -> locks.withLock(name, one, Hold::slots));
        assertThat(slots).containsExactly(2);
    }

    @Test
    void losingOneOfSeveralLocksFreesTheRestAtTheClose() throws Exception {
        String second = name + "/2";
        Hold both = locks.lockAll(List.of(name, second), PLAIN.shared(name));
        others.tryLock(name, PLAIN.shared()).orElseThrow().close();
        forceRelease(second, both.fence(second));
        assertThatThrownBy(both::close).isInstanceOf(LockLostException.class);
        eventually(() -> !isHeld());
    }

    @Test
    void onlyASuccessfulRunCountsForItsInterval() throws Exception {
        assertThatThrownBy(() -> locks.runOnce(name, ofHours(1), held -> {
                    throw new IOException();
                }))
                .isInstanceOf(IOException.class);
        assertThat(others.runOnce(name, ofHours(1), Hold::check)).isTrue();
        assertThat(locks.runOnce(name, ofHours(1), Hold::check)).isFalse();
    }

    @Test
    void onlyASuccessfulRunCountsForItsSchedule() throws Exception {
        assertThatThrownBy(() -> locks.runOnce(name, LEAP_DAYS, held -> {
                    throw new IOException();
                }))
                .isInstanceOf(IOException.class);
        locks.runOnce(name, LEAP_DAYS, held -> Thread.currentThread().interrupt());
        assertThat(Thread.interrupted()).isTrue();
        assertThat(others.runOnce(name, LEAP_DAYS, Hold::check)).isTrue();
        assertThat(locks.runOnce(name, LEAP_DAYS, Hold::check)).isFalse();
    }

    @Test
    void aStandbyWithAScheduleTakesOverFromAFailedRunAndDismissesTheNext() throws Exception {
        LockOptions options = PLAIN.onSchedule(LEAP_DAYS).maxWait(ofHours(1));
        Hold failing = locks.lock(name, options);
        var first = inThread(() -> others.runOnce(name, options, Hold::check));
        awaitQueue(1);
        var second = inThread(() -> others.runOnce(name, options, Hold::check));
        awaitQueue(2);
        failing.close();
        assertThat(first.get()).isTrue();
        assertThat(second.get()).isFalse();
    }

    @Test
    void theEventThatEndsARunSaysWhetherItWasCompleted() throws Exception {
        Watch watch = others.watch(name);
        locks.lock(name).complete();
        locks.lock(name, PLAIN.oncePer(ofHours(1))).close();
        locks.lock(name, PLAIN.oncePer(ofHours(1))).complete();
        for (Boolean done : Arrays.asList(null, false, true)) {
            assertThat(watch.take().done()).isNull();
            assertThat(watch.take().done()).isEqualTo(done);
        }
    }

    @Test
    void aSessionEndsItsHoldsAndWaits() throws Exception {
        Session session = locks.openSession(ofMinutes(1));
        Hold member = locks.lock(name + "/member", PLAIN.session(session));
        others.lock(name);
        var waiter = inThread(() -> locks.lock(name, PLAIN.session(session)));
        awaitQueue(1);
        session.close();
        assertThatThrownBy(member::check).hasMessageContaining("session");
        assertThatThrownBy(waiter::get).hasCauseInstanceOf(LockLostException.class);
        assertThat(others.tryLock(member.name())).isPresent();
    }

    @Test
    void aWatchSeesALeaderProclaimAndHandOver() throws Exception {
        Watch watch = others.watch(name);
        Leadership lead = locks.campaign(name, "first", PLAIN);
        var next = inThread(() -> others.campaign(name, Map.of("port", 80), PLAIN.owner("next")));
        awaitQueue(1);
        lead.proclaim("draining");
        lead.handOver("next");
        assertThat(new Leader("next", next.get().fence(), Map.of("port", 80L)))
                .isEqualTo(locks.leader(name).orElseThrow());
        for (String kind : List.of("acquired", "queued", "changed", "handed_over", "acquired")) {
            assertThat(watch.take().kind()).isEqualTo(kind);
        }
        assertThat(watch.poll(ofMillis(1))).isEmpty();
        var reader = inThread(watch::take);
        watch.close();
        assertThatThrownBy(reader::get).hasCauseInstanceOf(IllegalStateException.class);
    }

    @Test
    void aLossShowsInCheckInTheStageAndAsAnInterrupt() throws Exception {
        Hold held = locks.lock(name, LockOptions.ttl(ofSeconds(9)));
        var worker = inThread(() -> {
            try (var scope = held.interruptOnLoss()) {
                return new SynchronousQueue<>().take();
            }
        });
        forceRelease(name, held.fence());
        assertThat(held.whenLost().toCompletableFuture().get().reason()).isEqualTo(LossReason.FORCED);
        assertThatThrownBy(worker::get).hasCauseInstanceOf(InterruptedException.class);
        assertThatThrownBy(() -> {
                    try (held) {
                        held.check();
                    }
                })
                .isInstanceOf(LockLostException.class);
    }

    @Test
    void anInterruptThatRacesWithTheGrantLeavesNothingBehind() throws Exception {
        for (int round = 0; round < 10; round++) {
            Hold held = others.lock(name);
            var waiter = inThread(() -> locks.withLock(name, LockOptions.ttl(ofHours(1)), Hold::fence));
            awaitQueue(1);
            held.closeAsync();
            waiter.cancel(true);
            eventually(() -> others.list(name).isEmpty());
        }
    }

    @Test
    void closingTheClientEndsWaitsAndKeepsTheLockUntilTheWorkEnds() throws Exception {
        Hold held = locks.lock(name);
        var waiter = inThread(() -> locks.lock(name));
        awaitQueue(1);
        var closing = inThread(() -> {
            locks.close(ofHours(1));
            return true;
        });
        assertThat(held.whenLost().toCompletableFuture().get().reason()).isEqualTo(LossReason.CLOSED);
        assertThatThrownBy(waiter::get).hasMessageContaining("closed");
        awaitQueue(0);
        assertThat(isHeld()).isTrue();
        assertThat(closing).isNotDone();
        held.close();
        closing.get();
        assertThat(isHeld()).isFalse();
    }

    @Test
    void aJobThatClosesItsClientDoesNotWaitForItselfAndCounts() throws Exception {
        LockOptions hourly = PLAIN.oncePer(ofHours(1));
        locks.runOnce(name, hourly.session(locks.openSession(ofHours(1))), held -> {
            assertThat(locks.awaitWork(ofSeconds(5))).isTrue();
            locks.close(ofMinutes(1));
            locks.close(ofMinutes(1));
            assertThat(held.isHeld()).isFalse();
            assertThat(isHeld()).isTrue();
            held.complete();
        });
        assertThatThrownBy(() -> others.lock(name, hourly)).isInstanceOf(AlreadyDoneException.class);
    }

    @ParameterizedTest
    @CsvSource({
        "never, true",
        "isHeld, false",
        "check, false",
        "whenLost, false",
        "interrupt, false",
        "nested, false",
        "call, false"
    })
    void aJobThatReturnsDuringACloseCountsOnlyIfItCannotKnowOfIt(String question, boolean counts) throws Exception {
        locks.runOnce(name, ofHours(1), held -> {
            try (var nested = locks.lock(name + "/2")) {
                held.check();
                locks.close(ofMinutes(1));
                switch (question) {
                    case "isHeld" -> assertThat(inThread(held::isHeld).get()).isFalse();
                    case "check" -> assertThatThrownBy(held::check).isInstanceOf(LockLostException.class);
                    case "whenLost" -> held.whenLost().toCompletableFuture().get();
                    case "interrupt" -> {
                        held.interruptOnLoss().close();
                        assertThat(Thread.interrupted()).isTrue();
                    }
                    case "nested" -> assertThat(nested.isHeld()).isFalse();
                    case "call" -> assertThatThrownBy(() -> locks.state(name)).hasMessageContaining("closed");
                    default -> {}
                }
            }
        });
        assertThat(isHeld()).isFalse();
        assertThat(others.runOnce(name, ofHours(1), Hold::check)).isNotEqualTo(counts);
    }

    @Test
    void aJobIsRepeatedIfAHoldAroundItReportsTheClose() throws Exception {
        try (var outer = locks.lock(name + "/outer");
                var current = outer.makeCurrent()) {
            var lost = outer.whenLost().toCompletableFuture();
            locks.runOnce(name, ofHours(1), held -> {
                locks.close(ofMinutes(1));
                lost.get();
            });
        }
        assertThat(others.runOnce(name, ofHours(1), Hold::check)).isTrue();
    }

    @Test
    void aJobIsRepeatedIfAnotherHoldInterruptsItAtTheClose() throws Exception {
        try (var outer = locks.lock(name + "/outer");
                var interrupts = outer.interruptOnLoss()) {
            locks.runOnce(name, ofHours(1), held -> {
                locks.close(ofMinutes(1));
                assertThat(Thread.interrupted()).isTrue();
            });
        }
        assertThat(others.runOnce(name, ofHours(1), Hold::check)).isTrue();
    }

    @ParameterizedTest
    @CsvSource({"false", "true"})
    void aJobThatReturnsInterruptedCountsOnlyIfItSaysSo(boolean saysDone) throws Exception {
        locks.runOnce(name, ofHours(1), held -> {
            Thread.currentThread().interrupt(); // As by an executor's shutdownNow.
            if (saysDone) {
                held.complete();
            }
        });
        assertThat(Thread.interrupted()).isTrue();
        assertThat(isHeld()).isFalse();
        assertThat(others.runOnce(name, ofHours(1), Hold::check)).isNotEqualTo(saysDone);
    }

    @Test
    void aJobIsRepeatedIfTheCloseEndsItsWatch() throws Exception {
        locks.runOnce(name, ofHours(1), held -> {
            try (var events = locks.watch(name + "/quiet")) {
                locks.close(ofMinutes(1));
                assertThatThrownBy(events::take).hasMessageContaining("closed");
            }
        });
        assertThat(others.runOnce(name, ofHours(1), Hold::check)).isTrue();
    }

    @Test
    void aLossInterruptsTheOuterScopeAfterANestedOneHasEnded() throws Exception {
        Hold held = locks.lock(name);
        var nestedEnded = new CountDownLatch(1);
        var worker = inThread(() -> {
            try (var outer = held.interruptOnLoss()) {
                held.interruptOnLoss().close();
                nestedEnded.countDown();
                return new SynchronousQueue<>().poll(30, TimeUnit.SECONDS);
            }
        });
        nestedEnded.await();
        held.limitTo(ofMillis(1));
        assertThatThrownBy(worker::get).hasCauseInstanceOf(InterruptedException.class);
    }

    @Test
    void anotherClientAdoptsADetachedHold() throws Exception {
        Hold held = locks.lock(name);
        String token = held.detach();
        held.close();
        try (var adopted = others.adopt(name, token)) {
            assertThat(adopted.fence()).isEqualTo(held.fence());
        }
        assertThat(isHeld()).isFalse();
    }

    @Test
    void aWaitForTheCurrentHoldIsADeadlock() {
        assertThatThrownBy(() -> locks.withLock(name, PLAIN, held -> locks.lock(name)))
                .isInstanceOf(DeadlockException.class);
        assertThatThrownBy(Hold::current).isInstanceOf(IllegalStateException.class);
    }

    @Test
    void aViewIsReentrantAndBelongsToItsThread() throws Exception {
        Lock view = locks.asLock(name);
        assertThat(view.tryLock()).isTrue();
        assertThat(locks.asLock(name).tryLock()).isTrue();
        assertThat(inThread(() -> view.tryLock(-1, TimeUnit.SECONDS)).get()).isFalse();
        assertThatThrownBy(inThread(Executors.callable(view::unlock))::get)
                .hasCauseInstanceOf(IllegalMonitorStateException.class);
        view.unlock();
        assertThat(isHeld()).isTrue();
        view.unlock();
        assertThat(isHeld()).isFalse();
    }

    @Test
    void aViewsLockIgnoresAnInterruptAndKeepsItsStatus() throws Exception {
        Hold held = others.lock(name);
        Lock view = locks.asLock(name);
        var waiter = inThread(() -> {
            Thread.currentThread().interrupt();
            view.lock();
            try {
                Hold.current().check();
            } finally {
                view.unlock();
            }
            return Thread.interrupted();
        });
        awaitQueue(1);
        held.close();
        assertThat(waiter.get()).isTrue();
        assertThat(isHeld()).isFalse();
    }

    @Test
    void reentryFindsALoss() {
        Lock view = locks.asLock(name);
        assertThat(view.tryLock()).isTrue();
        forceRelease(name, Hold.current().fence());
        assertThatThrownBy(view::lock).isInstanceOf(LockLostException.class);
        assertThatThrownBy(view::unlock).isInstanceOf(LockLostException.class);
        assertThat(view.tryLock()).isTrue();
    }

    @Test
    void readersShareAndOnlyAWriterMayTakeBothViews() {
        ReadWriteLock view = locks.asReadWriteLock(name);
        assertThat(view.readLock().tryLock()).isTrue();
        others.tryLock(name, PLAIN.shared()).orElseThrow().close();
        assertThat(view.writeLock().tryLock()).isFalse();
        assertThatThrownBy(view.writeLock()::unlock).isInstanceOf(IllegalMonitorStateException.class);
        view.readLock().unlock();
        assertThat(view.writeLock().tryLock() && view.readLock().tryLock()).isTrue();
        view.writeLock().unlock();
        assertThat(isHeld()).isTrue();
        view.readLock().unlock();
        assertThat(isHeld()).isFalse();
    }
}
