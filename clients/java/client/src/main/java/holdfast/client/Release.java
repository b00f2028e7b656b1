package holdfast.client;

import holdfast.client.internal.concurrent.Futures;
import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.failover.Outcome;
import holdfast.client.internal.http.Request;
import holdfast.client.internal.jobs.Renewal;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** Releases the holds and waiters that belong to a token. */
final class Release {
    /** How long a caller waits for a release whose outcome it does not need. */
    static final long BRIEF_MS = 1000;

    private final Leases leases;
    private final Scheduler scheduler;
    private final Target target;
    private final String token;
    private final @Nullable Lease session;
    private final long retryUntil;

    enum Mode {
        PLAIN,
        COMPLETE
    }

    Release(Leases leases, Target target, String token, Options options) {
        this.leases = leases;
        this.scheduler = leases.scheduler();
        this.target = target;
        this.token = token;
        this.session = options.sessionLease();
        boolean isLong = options.renewal() == Renewal.WHOLE_LIMIT;
        this.retryUntil = isLong ? scheduler.now() + options.fields().number("ttl_ms") : -Scheduler.NEVER;
    }

    /** Frees a lease that has ended, and completes the result with any error that its holder needs to see. */
    void free(Lease lease, Mode mode, CompletableFuture<Boolean> result) {
        Optional<Lease.Loss> loss = Futures.join(lease.ended());
        if (loss.isPresent()) {
            failAfterFreeingRest(lease.exception(loss.get()), result);
            return;
        }
        var outcome = send(mode == Mode.COMPLETE ? target.complete(token) : target.release(token));
        scheduler.always(outcome, () -> finish(lease, mode, Futures.join(outcome), result));
    }

    /** Abandons an attempt whose grant may be in flight. The future completes within {@link #BRIEF_MS}. */
    CompletableFuture<?> abandon() {
        return scheduler.firstOf(scheduler.now() + BRIEF_MS, undoAcquire());
    }

    private CompletableFuture<Outcome> undoAcquire() {
        Request request = target.releaseRest(token);
        var outcome = send(request, this::undoAcquire);
        scheduler.always(outcome, () -> {
            // The release can overtake the acquire that it undoes.
            if (Futures.join(outcome).code().equals("not_holder")) {
                later(() -> send(request));
            }
        });
        return outcome;
    }

    private void finish(Lease lease, Mode mode, Outcome outcome, CompletableFuture<Boolean> result) {
        Optional<LossReason> reason = LossReason.of(outcome);
        if (outcome instanceof Outcome.Success) {
            result.complete(true);
        } else if (reason.isPresent() && reason.get() != LossReason.RELEASED) {
            var loss = new Lease.Loss(target.isSession() ? LossReason.EXPIRED : reason.get(), "");
            lease.reportLoss(loss);
            failAfterFreeingRest(lease.exception(loss), result);
        } else if (mode == Mode.COMPLETE) {
            result.completeExceptionally(Errors.of(outcome));
        } else {
            if (reason.isEmpty()) {
                String consequence =
                        isRetried(outcome) ? "and is retried in the background" : "so its lease will expire";
                leases.warn("Releasing the " + target + " failed, " + consequence + ": " + Errors.describe(outcome));
            }
            result.complete(true);
        }
    }

    private void failAfterFreeingRest(LockLostException error, CompletableFuture<Boolean> result) {
        if (error.reason() == LossReason.CLOSED || error.reason() == LossReason.SESSION) {
            result.completeExceptionally(error);
            return;
        }
        var freed = scheduler.firstOf(scheduler.now() + BRIEF_MS, send(target.releaseRest(token)));
        scheduler.always(freed, () -> result.completeExceptionally(error));
    }

    private CompletableFuture<Outcome> send(Request request) {
        return send(request, () -> send(request));
    }

    private CompletableFuture<Outcome> send(Request request, Supplier<CompletableFuture<Outcome>> retry) {
        var outcome = leases.cluster()
                .call(request, response -> response.isTrue("released") || response.isTrue("ended"))
                .outcome();
        scheduler.always(outcome, () -> {
            if (isRetried(Futures.join(outcome))) {
                later(retry);
            }
        });
        return outcome;
    }

    /** A lock in a session does not expire, and the lease of a ShedLock job can block its next runs for hours. */
    private boolean isRetried(Outcome outcome) {
        return outcome instanceof Outcome.Failure
                && (session != null ? session.isInForce() : scheduler.now() < retryUntil);
    }

    private void later(Supplier<CompletableFuture<Outcome>> send) {
        scheduler.at(scheduler.now() + BRIEF_MS, () -> {
            if (!leases.isClosing()) {
                leases.finishBeforeClose(send.get());
            }
        });
    }
}
