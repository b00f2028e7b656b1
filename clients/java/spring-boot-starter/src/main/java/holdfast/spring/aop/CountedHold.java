package holdfast.spring.aop;

import holdfast.client.Hold;
import holdfast.client.Holder;
import holdfast.client.Holdfast;
import holdfast.client.LockBusyException;
import holdfast.client.internal.concurrent.Futures;
import holdfast.spring.Locked;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.atomic.AtomicInteger;

/** A reference-counted hold, used by methods, their pending results, and transactions. The last user releases it. */
final class CountedHold {

    private final Holdfast client;
    private final Hold hold;
    private final Locked annotation;
    private final Object key;
    private final AtomicInteger users = new AtomicInteger();
    private final ThreadHolds ofThread = ThreadHolds.current();

    /** Completes when all earlier shared calls have finished. {@code writers} does the same for the other calls. */
    private CompletableFuture<?> readers = CompletableFuture.allOf();

    private CompletableFuture<?> writers = CompletableFuture.allOf();

    CountedHold(Holdfast client, Hold hold, Locked annotation) {
        this.client = client;
        this.hold = hold;
        this.annotation = annotation;
        this.key = ThreadHolds.key(client, hold.name());
    }

    Object key() {
        return key;
    }

    ThreadHolds ofThread() {
        return ofThread;
    }

    Hold hold() {
        return hold;
    }

    Holdfast client() {
        return client;
    }

    /** Whether this hold satisfies a nested call's lock mode. */
    boolean covers(Locked wanted) {
        boolean isExclusive = !annotation.shared() && annotation.limit() == 0;
        return isExclusive || (annotation.shared() == wanted.shared() && annotation.limit() == wanted.limit());
    }

    /**
     * Makes later calls wait for the work. The returned stage completes with the work's result after those calls are
     * unblocked.
     */
    CompletionStage<?> track(CompletionStage<?> work, Locked call) {
        var ended = new CompletableFuture<Boolean>();
        if (call.shared()) {
            readers = CompletableFuture.allOf(readers, ended);
        } else {
            writers = CompletableFuture.allOf(writers, ended);
        }
        var tracked = new CompletableFuture<Object>();
        work.whenComplete((value, error) -> {
            ended.complete(true);
            if (error == null) {
                tracked.complete(value);
            } else {
                tracked.completeExceptionally(error);
            }
        });
        return tracked;
    }

    /** Waits until the earlier work that excludes this call has ended, or the lock is lost. */
    void awaitEarlierCalls(Locked call, Duration maxWait) throws InterruptedException {
        CompletableFuture<?> earlier = call.shared() ? writers : CompletableFuture.allOf(readers, writers);
        if (earlier.isDone() || !hold.isHeld()) {
            return;
        }
        if (!Futures.await(CompletableFuture.anyOf(earlier, hold.whenLost().toCompletableFuture()), maxWait)) {
            var holder = new Holder(hold.owner(), hold.fence(), hold.timeLeft(), List.of(), Map.of());
            throw new LockBusyException(hold.name(), holder, 0, maxWait);
        }
    }

    /** Adds a user on the thread. */
    void enter() {
        users.incrementAndGet();
        ofThread.add(this);
    }

    /** Detaches one user from the thread. That user keeps the hold until it calls {@link #release}. */
    void leaveThread() {
        ofThread.remove(this);
    }

    void release() {
        if (users.decrementAndGet() == 0) {
            hold.close();
        }
    }

    CompletionStage<?> releaseAsync() {
        return users.decrementAndGet() == 0 ? hold.closeAsync() : CompletableFuture.completedFuture(true);
    }
}
