package holdfast.client;

import holdfast.client.internal.concurrent.Futures;
import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.failover.Call;
import holdfast.client.internal.failover.Outcome;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** Ends the waits of one call with an exception when the client closes or the call's session ends. */
final class Cancellation implements AutoCloseable {
    private final Leases leases;
    private final Target target;
    private final @Nullable Lease session;
    private final Blocker blocker;
    private final CompletableFuture<Boolean> signal;

    /** Waits for a future, either interruptibly or uninterruptibly. */
    interface Blocker {
        void await(CompletableFuture<?> future) throws InterruptedException;
    }

    Cancellation(Leases leases, Target target, Options options, Blocker blocker) {
        this.leases = leases;
        this.target = target;
        this.session = options.sessionLease();
        this.blocker = blocker;
        this.signal = leases.newCancellation(session);
    }

    /** Returns whether the event has happened by then. */
    boolean await(long until, CompletableFuture<?> event) throws InterruptedException {
        blocker.await(event.isDone() ? event : leases.scheduler().firstOf(until, event, signal));
        check();
        return event.isDone();
    }

    void pauseUntil(long time) throws InterruptedException {
        await(time, new CompletableFuture<Boolean>());
    }

    Outcome outcomeOf(Call call) throws InterruptedException {
        try {
            await(Scheduler.NEVER, call.outcome());
            return Futures.join(call.outcome());
        } finally {
            call.giveUp();
        }
    }

    void check() {
        leases.checkOpen();
        if (session != null && !session.isInForce()) {
            throw new LockLostException(target, 0, LossReason.SESSION, "");
        }
    }

    @Override
    public void close() {
        signal.complete(true);
    }
}
