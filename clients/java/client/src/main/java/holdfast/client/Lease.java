package holdfast.client;

import holdfast.client.internal.concurrent.Futures;
import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.failover.Call;
import holdfast.client.internal.failover.Outcome;
import holdfast.client.internal.http.Json;
import holdfast.client.internal.http.Lane;
import holdfast.client.internal.jobs.Renewal;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * Renews a hold or a session until it is released or lost.
 *
 * <p>The holder must stop before the cluster can grant the lock to another client. The local {@link Deadline} therefore
 * counts from when the last successful request was sent. Every check reads the clock, because timers run late after a
 * process pause. A reported loss is final, even if a renewal succeeds afterwards.
 *
 * <p>Ending a lease only completes a future, which works even if the heap is full. The {@link Scheduler} repeats the
 * steps that follow until they succeed. It also repeats a failed {@link #tick}, so the deadline is always checked.
 *
 * <p>The monitor guards only fields. Nothing waits under it, and no callback runs under it.
 */
final class Lease {
    private static final long VERIFY_TIMEOUT_MS = 3000;

    private final Leases leases;
    private final Scheduler scheduler;
    private final Target target;
    private final Options options;
    private final String token;
    private final Json grant;
    private final @Nullable Lease session;
    private final Thread taker = Thread.currentThread();
    private final Set<Lease> members = ConcurrentHashMap.newKeySet();
    private final CompletableFuture<Loss> stopSignal = new CompletableFuture<>();
    private final CompletableFuture<Optional<Loss>> ended = new CompletableFuture<>();
    private final CompletableFuture<Release.Mode> releaseRequest = new CompletableFuture<>();
    private final CompletableFuture<Boolean> released = new CompletableFuture<>();
    private volatile boolean isWork;
    private volatile boolean isHandingOver;
    private volatile boolean isSignalExposed;

    /** The loss that was reported at the deadline, if the renewals continue past it. */
    private final CompletableFuture<Loss> lapse = new CompletableFuture<>();

    private final Deadline deadline;
    private long limit = Scheduler.NEVER;
    private @Nullable Call renewal;
    private String renewalError = "";
    private Scheduler.@Nullable Alarm alarm;

    /** Why work must stop. */
    record Loss(LossReason reason, String detail) {}

    Lease(Leases leases, Target target, Options options, Outcome.Success response) {
        this.leases = leases;
        this.scheduler = leases.scheduler();
        this.target = target;
        this.options = options;
        this.grant = response.body();
        this.token = grant.text("token");
        this.session = options.sessionLease();
        this.deadline = new Deadline(response, options);
        scheduler.always(ended, this::cleanUp);
        scheduler.always(lapse, () -> reportLoss(Futures.join(lapse)));
        scheduler.always(releaseRequest, this::free);
    }

    /** Starts the renewals. If this throws, the caller must end the lease. */
    void begin() {
        leases.add(this);
        if (session != null) {
            session.members.add(this);
        }
        tick();
    }

    Leases leases() {
        return leases;
    }

    Scheduler scheduler() {
        return scheduler;
    }

    Target target() {
        return target;
    }

    Options options() {
        return options;
    }

    String token() {
        return token;
    }

    String owner() {
        return options.fields().text("owner");
    }

    Json grantOf(String name) {
        return target.partOf(grant, name);
    }

    long fence() {
        return grantOf(target.name()).number("fence");
    }

    boolean wasTakenBy(Thread thread) {
        return taker == thread;
    }

    boolean hasMembers() {
        return members.stream().anyMatch(Lease::isInForce);
    }

    void markAsWork() {
        isWork = target.kind() != Target.Kind.ELECTION;
    }

    boolean isWork() {
        return isWork;
    }

    /** Notes that the work has seen the stop signal, or has subscribed to it. */
    void exposeSignal() {
        markSignalExposed();
        CurrentHolds.exposeSignals();
    }

    void markSignalExposed() {
        isSignalExposed = true;
    }

    boolean isSignalExposed() {
        return isSignalExposed;
    }

    /** Completes when the renewals stop, with the loss if there was one. */
    CompletableFuture<Optional<Loss>> ended() {
        return ended;
    }

    /** Completes when the lease is lost, and when the client begins to close. */
    CompletableFuture<Loss> stopSignal() {
        return stopSignal;
    }

    CompletionStage<LockLostException> whenLost() {
        var lost = new CompletableFuture<LockLostException>();
        Runnable report = () -> lost.complete(exception(Futures.join(stopSignal)));
        scheduler.always(stopSignal, () -> scheduler.execute(report));
        return lost;
    }

    LockLostException exception(Loss loss) {
        return new LockLostException(target, fence(), loss.reason(), loss.detail());
    }

    /** Checks the deadline first, so that the result is accurate even immediately after a process pause. */
    boolean isInForce() {
        if (ended.isDone()) {
            return false;
        }
        if (session != null && !session.isInForce()) {
            lose(LossReason.SESSION);
        }
        overdue().ifPresent(this::expire);
        return !ended.isDone();
    }

    boolean isUsable() {
        return isInForce() && !lapse.isDone() && !stopSignal.isDone();
    }

    void check() {
        if (stopSignal.isDone()) {
            exposeSignal();
            throw exception(Futures.join(stopSignal));
        }
        checkNotLost();
    }

    void verify() {
        check();
        long until = scheduler.now() + Math.min(VERIFY_TIMEOUT_MS, timeLeftMs());
        apply(Futures.join(sendRenewal(Map.of(), until).outcome()));
        check();
    }

    long timeLeftMs() {
        long leftMs = isInForce() && !lapse.isDone() ? Math.max(end() - scheduler.now(), 0) : 0;
        return session == null ? leftMs : Math.min(leftMs, session.timeLeftMs());
    }

    void changeTtl(long ttlMs) {
        checkNotLost();
        awaitRenewalWithTtl();
        checkHasTtl();
        synchronized (this) {
            deadline.changeTtl(ttlMs, scheduler.now());
        }
        setAlarm();
        Outcome outcome = Futures.join(sendRenewal(Map.of("ttl_ms", ttlMs)).outcome());
        apply(outcome);
        checkInForce();
        Errors.successOf(outcome);
    }

    void limitTo(long durationMs) {
        checkInForce();
        synchronized (this) {
            limit = scheduler.now() + durationMs;
        }
        setAlarm();
    }

    void detach() {
        awaitRenewalWithTtl();
        checkHasTtl();
        endWithoutLoss();
    }

    /** Sends a request on behalf of an election's leader. */
    void send(String action, Map<String, Object> fields, Predicate<Json> usable) {
        checkInForce();
        Outcome outcome = Futures.join(leases.cluster()
                .call(target.request(Lane.RELEASE, action, token, fields), usable)
                .outcome());
        LossReason.of(outcome).ifPresent(reason -> {
            lose(reason);
            checkInForce();
        });
        Errors.successOf(outcome);
    }

    void handOver(String candidate) {
        isHandingOver = true;
        try {
            send("hand-over", Map.of("to", candidate), response -> response.isTrue("handed_over"));
            endWithoutLoss();
        } catch (UnreachableException e) {
            releaseInBackground();
            throw e;
        } finally {
            isHandingOver = false;
        }
    }

    /** Stops the renewals, and frees the lease in the cluster. Only the first call counts. */
    CompletableFuture<Boolean> release(Release.Mode mode) {
        releaseRequest.complete(mode);
        return released;
    }

    /** The wait has a limit of its own, because the release may lack memory that only the caller can free. */
    void releaseAndWait(Release.Mode mode) {
        releaseRequest.complete(mode);
        awaitRelease(leases.cluster().timeoutMs());
        awaitRelease(2 * Release.BRIEF_MS);
        if (!released.isDone()) {
            throw new UnreachableException("the release has not finished, and continues in the background", true);
        }
        Futures.join(released);
    }

    /** Releases a lease that its caller will not get. It never throws, so that the caller sees the original error. */
    void discard() {
        releaseInBackground();
        try {
            awaitRelease(Release.BRIEF_MS);
        } catch (Throwable ignored) {
            // The release continues in the background.
        }
    }

    /** Stops the renewals, and leaves the lease to expire. */
    void abandon() {
        ended.complete(Optional.empty());
    }

    private void awaitRelease(long timeoutMs) {
        if (!released.isDone()) {
            Futures.join(scheduler.firstOf(scheduler.now() + timeoutMs, released));
        }
    }

    @SuppressWarnings("FutureReturnValueIgnored") // A release logs its own failure.
    void releaseInBackground() {
        release(Release.Mode.PLAIN);
    }

    void lose(LossReason reason) {
        ended.complete(Optional.of(new Loss(reason, "")));
    }

    /** Signals the work to stop, and logs the loss. */
    void reportLoss(Loss loss) {
        stopSignal.complete(loss);
        // A lost session logs one warning for all its holds.
        if (loss.reason() != LossReason.SESSION) {
            leases.warn(String.valueOf(exception(loss).getMessage()));
        }
    }

    Call sendRenewal(Map<String, Object> fields) {
        return sendRenewal(fields, scheduler.now() + leases.cluster().timeoutMs());
    }

    private Call sendRenewal(Map<String, Object> fields, long until) {
        return leases.cluster().call(target.renew(token, fields), target.grantFor(token), until);
    }

    private void free() {
        leases.finishBeforeClose(released);
        endWithoutLoss();
        new Release(leases, target, token, options).free(this, Futures.join(releaseRequest), released);
    }

    private void endWithoutLoss() {
        if (isInForce()) {
            ended.complete(Optional.empty());
        }
    }

    private void expire(Loss loss) {
        if (loss.reason() != LossReason.DEADLINE || options.renewal() == Renewal.UNTIL_DEADLINE) {
            ended.complete(Optional.of(loss));
        } else {
            lapse.complete(loss);
        }
    }

    /** An in-flight renewal must not overwrite the TTL that the caller is about to set. */
    private void awaitRenewalWithTtl() {
        if (options.renewal() == Renewal.WHOLE_LIMIT) {
            pendingRenewal().ifPresent(call -> Futures.join(call.outcome()));
        }
    }

    private void checkNotLost() {
        checkInForce();
        if (lapse.isDone()) {
            throw exception(Futures.join(lapse));
        }
    }

    private void checkInForce() {
        if (!isInForce()) {
            throw exception(Futures.join(ended)
                    .orElseThrow(() -> new IllegalStateException("The " + target + " was already released")));
        }
    }

    private void checkHasTtl() {
        checkInForce();
        if (session != null) {
            throw new IllegalStateException("The " + target + " is in a session, so it has no lease of its own");
        }
    }

    private synchronized long end() {
        return lapse.isDone() ? limit : Math.min(deadline.end(), limit);
    }

    private synchronized boolean isOverLimit() {
        return scheduler.now() >= limit;
    }

    private synchronized Optional<Loss> overdue() {
        if (scheduler.now() < end()) {
            return Optional.empty();
        }
        if ((lapse.isDone() && isOverLimit()) || limit <= deadline.end() || deadline.reason() == LossReason.MAX_HOLD) {
            return Optional.of(new Loss(LossReason.MAX_HOLD, ""));
        }
        boolean isFirstRenewal = renewalError.isEmpty();
        String detail =
                isFirstRenewal && renewal != null ? renewal.retries().summary().detail() : renewalError;
        return Optional.of(new Loss(LossReason.DEADLINE, detail));
    }

    private void tick() {
        if (isInForce()) {
            startDueRenewal();
            pendingRenewal().ifPresent(call -> scheduler.always(call.outcome(), () -> finishRenewal(call)));
            setAlarm();
        }
    }

    private synchronized void startDueRenewal() {
        if (renewal == null && scheduler.now() >= deadline.nextRenewal()) {
            renewal = sendDueRenewal();
        }
    }

    private synchronized Call sendDueRenewal() {
        long now = scheduler.now();
        long roundEnd = now + Math.min(deadline.ttlMs(), leases.cluster().timeoutMs());
        if (options.renewal() != Renewal.WHOLE_LIMIT) {
            return sendRenewal(Map.of(), lapse.isDone() ? roundEnd : deadline.end());
        }
        long ttlMs = Math.min(Math.max(limit - now, Renewal.TTL_MIN.toMillis()), Limits.DAY_MS);
        deadline.changeTtl(ttlMs, now);
        return sendRenewal(Map.of("ttl_ms", ttlMs), roundEnd);
    }

    private void finishRenewal(Call call) {
        Outcome outcome = Futures.join(call.outcome());
        apply(outcome);
        synchronized (this) {
            if (renewal == call) {
                renewalError = Errors.describe(outcome);
                if (!(outcome instanceof Outcome.Success)) {
                    deadline.postponeRenewal(scheduler.now());
                }
                renewal = null;
            }
        }
        setAlarm();
    }

    /** Applies the outcome of a renewal. A response after the deadline does not undo the loss. */
    private void apply(Outcome outcome) {
        if (isInForce() && outcome instanceof Outcome.Success response) {
            synchronized (this) {
                deadline.extend(response);
            }
            response.body().objects("forced").forEach(it -> loseMember(it.number("fence")));
        }
        LossReason.of(outcome)
                .filter(reason -> !(isHandingOver && reason == LossReason.RELEASED))
                .ifPresent(reason -> lose(target.isSession() ? LossReason.EXPIRED : reason));
    }

    private void loseMember(long fence) {
        members.stream().filter(it -> it.fence() == fence).forEach(it -> it.lose(LossReason.FORCED));
    }

    /** The old alarm stays if the new one cannot be scheduled. */
    private synchronized void setAlarm() {
        Scheduler.Alarm old = alarm;
        long next = renewal == null ? Math.min(deadline.nextRenewal(), end()) : end();
        alarm = ended.isDone() ? null : scheduler.at(next, this::tick);
        if (old != null) {
            old.cancel();
        }
    }

    private synchronized Optional<Call> pendingRenewal() {
        return Optional.ofNullable(renewal);
    }

    /** A loss is reported without a lambda, for the reason that {@link Preload} gives. */
    private void cleanUp() {
        setAlarm();
        Optional<Call> pending = pendingRenewal();
        if (pending.isPresent()) {
            pending.get().giveUp();
        }
        for (Lease member : members) {
            member.lose(LossReason.SESSION);
        }
        if (session != null) {
            session.members.remove(this);
        }
        Optional<Loss> loss = Futures.join(ended);
        if (loss.isPresent()) {
            reportLoss(loss.get());
            if (isOverLimit()) {
                releaseInBackground();
            }
        }
        leases.remove(this);
    }
}
