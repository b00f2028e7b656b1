package holdfast.client;

import holdfast.client.internal.concurrent.Futures;
import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.failover.Call;
import holdfast.client.internal.failover.Cluster;
import holdfast.client.internal.failover.Exchange;
import holdfast.client.internal.failover.Node;
import holdfast.client.internal.failover.Outcome;
import holdfast.client.internal.failover.Outcome.Failure;
import holdfast.client.internal.failover.Retries;
import holdfast.client.internal.http.Json;
import holdfast.client.internal.http.Request;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Acquires a lock, retrying across nodes until it is granted or the wait times out.
 *
 * <p>Retries reuse the same token, so a lost response cannot cause a second grant. If the attempt fails while the
 * cluster may still have a hold or a waiter for that token, the token is released.
 *
 * <p>A waiting request is replaced by a new one before a load balancer would time it out, or when its node becomes
 * unavailable. The old request stays open briefly, because disconnecting first would lose the position in the queue.
 */
final class Attempt {
    /** How late a resend may be and still keep its place in the queue. A frozen process leaves the queue after that. */
    private static final long RESEND_MARGIN_MS = 10_000;

    private static final long OVERLAP_MS = 4000;
    private static final long PROBE_INTERVAL_MS = 2000;
    /** How long after the end of a wait the response may take. */
    private static final long GRACE_MS = 2000;

    private final Leases leases;
    private final Cluster cluster;
    private final Scheduler scheduler;
    private final WaitLimits limits;
    private final long longPollMs;
    private final Target target;
    private final long callBegan;
    private final long waitEnd;
    private final long deadline;
    private final Retries retries;
    private final Cancellation cancellation;
    private final List<Exchange> exchanges = new ArrayList<>();

    private Options options;
    private String token = "";
    /** Whether the cluster may have a hold or a wait under the token. */
    private boolean inDoubt;

    private boolean hadContact;
    private long outageBegan = Scheduler.NEVER;

    Attempt(
            Leases leases,
            WaitLimits limits,
            long longPollMs,
            Target target,
            Options options,
            Cancellation.Blocker blocker,
            long callBegan) {
        this.leases = leases;
        this.cluster = leases.cluster();
        this.scheduler = leases.scheduler();
        this.limits = limits;
        this.longPollMs = longPollMs;
        this.target = target;
        this.options = options;
        this.callBegan = callBegan;
        this.waitEnd = scheduler.now() + options.waitMs();
        this.deadline = Math.max(options.waitMs() > 0 ? waitEnd + GRACE_MS : 0, scheduler.now() + cluster.timeoutMs());
        this.retries = new Retries(cluster);
        this.cancellation = new Cancellation(leases, target, options, blocker);
    }

    Lease run() throws InterruptedException {
        var finished = new CompletableFuture<Boolean>();
        var left = new CompletableFuture<Boolean>();
        scheduler.always(left, () -> {
            var _ = abandonToken();
            cancellation.close();
            finished.complete(true);
        });
        try {
            leases.finishBeforeClose(finished);
            cancellation.check();
            return begin(grantOf(options.waitMs() > 0 ? waitInTurn() : tryOnce()));
        } catch (RuntimeException | InterruptedException e) {
            Futures.join(abandonToken());
            throw e;
        } finally {
            left.complete(true); // This works after any error, and cannot throw after a grant.
        }
    }

    private Outcome waitInTurn() throws InterruptedException {
        // A caller that holds a lock has a queue of its own, so that the cluster can see a deadlock.
        String owner = options.fields().text("owner");
        try (var place = limits.join(List.of(target.names(), leases.hasOwner(owner) ? owner : ""))) {
            boolean isQueued = !place.admitted().isDone();
            cancellation.await(waitEnd, place.admitted());
            if (isQueued && scheduler.now() >= waitEnd) {
                return tryAfterLocalWait(place);
            }
            try (var connection = limits.connection()) {
                Optional<Outcome> polled = pollUntil(connection.admitted());
                return polled.isPresent() ? polled.get() : waitInCluster();
            }
        }
    }

    /** Thousands of waits may time out together, so they share the result of one final failed request. */
    private Outcome tryAfterLocalWait(WaitLimits.Place place) throws InterruptedException {
        try (var turn = limits.poll()) {
            cancellation.await(deadline, turn.admitted());
            Optional<Outcome> known = place.missSince(waitEnd);
            if (known.isPresent()) {
                return known.get();
            }
            Outcome outcome = tryOnce();
            if (isMiss(outcome)) {
                place.noteMiss(outcome, scheduler.now());
            }
            return outcome;
        }
    }

    private static boolean isMiss(Outcome outcome) {
        return outcome instanceof Failure || Errors.isBusy(outcome);
    }

    /** Polls while waiters for other locks occupy all connections: this lock may be free. */
    private Optional<Outcome> pollUntil(CompletableFuture<Boolean> admitted) throws InterruptedException {
        while (!admitted.isDone()) {
            Outcome outcome;
            try (var turn = limits.poll()) {
                cancellation.await(waitEnd, turn.admitted());
                outcome = tryOnce();
            }
            if (scheduler.now() >= waitEnd || !isMiss(outcome)) {
                return Optional.of(outcome);
            }
            cancellation.await(Math.min(scheduler.now() + limits.pollPauseMs(), waitEnd), admitted);
        }
        return Optional.empty();
    }

    private Outcome tryOnce() throws InterruptedException {
        long until = scheduler.now() + cluster.timeoutMs();
        while (true) {
            newToken();
            Call call = cluster.call(request(0), target.grantFor(token), until);
            Outcome outcome = cancellation.outcomeOf(call);
            inDoubt = outcome instanceof Failure failure
                    ? failure.mayHaveHappened()
                    : outcome instanceof Outcome.Success || call.retries().mayHaveHappened();
            if (endedUnseen(outcome)) {
                inDoubt = false;
                pause(0);
            } else if (!adoptCurrentLimit(outcome)) {
                return outcome;
            }
        }
    }

    private Outcome waitInCluster() throws InterruptedException {
        while (true) {
            newToken();
            Outcome outcome = waitWithToken();
            inDoubt = outcome instanceof Outcome.Success
                    || retries.mayHaveHappened()
                    || (outcome instanceof Failure && hadContact);
            if (outcome instanceof Failure && outageBegan >= deadline) {
                // The node was available until the deadline. Try once more, so the error can report the holder.
                return tryOnce();
            }
            if (scheduler.now() < deadline && adoptCurrentLimit(outcome)) {
                continue;
            }
            boolean startsOver = endedUnseen(outcome)
                    ? scheduler.now() < deadline
                    : Errors.isBusy(outcome) && scheduler.now() < waitEnd;
            if (!startsOver) {
                return outcome;
            }
            pause(0);
        }
    }

    private Outcome waitWithToken() throws InterruptedException {
        while (true) {
            Node node = cluster.current();
            long waitMs = Math.min(Math.max(waitEnd - scheduler.now(), 0), longPollMs + RESEND_MARGIN_MS);
            Exchange exchange = node.exchange(retries.tryOf(request(waitMs)), target.grantFor(token));
            exchanges.removeIf(it -> it.outcome().isDone());
            exchanges.add(exchange);
            scheduler.execute(exchange);

            Outcome outcome = supervise(node, exchange, waitMs);
            if (!exchange.outcome().isDone()) {
                scheduler.at(scheduler.now() + Math.min(OVERLAP_MS, longPollMs), exchange::hangUp);
            }
            if (outcome instanceof Failure failure) {
                retries.failed(node, exchange, failure);
                if (givesUp()) {
                    return retries.summary();
                }
                pause(failure.retryAfterMs());
            } else if (outcome != null) {
                return outcome;
            }
        }
    }

    private Request request(long waitMs) {
        Request request = target.acquire(token, options, waitMs);
        return options.isTolerant() && target.kind() == Target.Kind.LOCK
                ? request.reporting(() -> Math.max(scheduler.now() - callBegan, 0))
                : request;
    }

    /** Returns the outcome of a waiting request, or null when it is time to replace the request. */
    private @Nullable Outcome supervise(Node node, Exchange exchange, long waitMs) throws InterruptedException {
        long sent = scheduler.now();
        long overdue = Math.min(sent + waitMs + Math.max(retries.tryTimeoutMs(), GRACE_MS), deadline);
        long successorDue = waitMs > longPollMs ? sent + longPollMs : Scheduler.NEVER;
        long end = Math.min(overdue, successorDue);
        CompletableFuture<Outcome> outcome = exchange.outcome();
        while (!cancellation.await(Math.min(scheduler.now() + PROBE_INTERVAL_MS, end), outcome)) {
            if (scheduler.now() >= overdue) {
                return Failure.SILENCE;
            }
            CompletableFuture<Boolean> serves = node.probe();
            cancellation.await(overdue, CompletableFuture.anyOf(serves, outcome));
            if (outcome.isDone()) {
                break;
            }
            if (!serves.getNow(false)) {
                return new Failure(Outcome.Cause.UNKNOWN, "the node is not ready");
            }
            noteContact();
            if (scheduler.now() >= successorDue) {
                return null;
            }
        }
        return Futures.join(outcome);
    }

    private void noteContact() {
        if (!hadContact && leases.holds().anyMatch(this::isBlockedByOwn)) {
            leases.warn(
                    "This thread is waiting for the " + target + ", which it already holds. Holds are not reentrant, "
                            + "so the wait lasts until another thread closes that hold.");
        }
        hadContact = true;
        outageBegan = Scheduler.NEVER;
    }

    private boolean isBlockedByOwn(Lease held) {
        return held.wasTakenBy(Thread.currentThread())
                && held.target().names().stream()
                        .filter(target.names()::contains)
                        .anyMatch(name -> !options.shareOf(name)
                                .fitsBeside(List.of(held.options().shareOf(name))));
    }

    private boolean givesUp() {
        long now = scheduler.now();
        boolean isNewOutage = outageBegan == Scheduler.NEVER;
        outageBegan = Math.min(outageBegan, now);
        if (retries.isHopeless() || now >= deadline) {
            return true;
        }
        if (options.waitMs() < Scheduler.NEVER) {
            return false;
        }
        if (target.kind() == Target.Kind.ELECTION) {
            if (isNewOutage) {
                leases.warn("The campaign for the " + target + " will keep retrying after this error: "
                        + retries.summary().detail());
            }
            return false;
        }
        return now >= outageBegan + (hadContact ? cluster.outageMaxMs() : cluster.timeoutMs());
    }

    private Lease begin(Outcome.Success grant) throws InterruptedException {
        Target granted = target.granted(grant.body());
        var lease = new Lease(leases, granted, options, renewIfLate(granted, grant));
        inDoubt = false;
        try {
            lease.begin();
            cancellation.check(); // A closing client may have missed this lease.
            lease.check();
            return lease;
        } catch (Throwable e) {
            lease.discard();
            throw e;
        }
    }

    /** The deadline counts from when the request was sent, so a grant after a long wait must be renewed first. */
    private Outcome.Success renewIfLate(Target granted, Outcome.Success grant) throws InterruptedException {
        Json body = grant.body();
        long ttlMs = options.sessionLease() == null ? body.number("ttl_ms") : Scheduler.NEVER;
        long spanMs = body.has("max_left_ms") ? Math.min(ttlMs, body.number("max_left_ms")) : ttlMs;
        long now = scheduler.now();
        if (Deadline.safeEnd(grant.sent(), spanMs) - now >= spanMs / 2) {
            return grant;
        }
        long until = now + Math.min(spanMs, cluster.timeoutMs());
        return grantOf(
                cancellation.outcomeOf(cluster.call(granted.renew(token, Map.of()), granted.grantFor(token), until)));
    }

    private Outcome.Success grantOf(Outcome outcome) {
        Lease session = options.sessionLease();
        if (session != null && LossReason.of(outcome).equals(Optional.of(LossReason.SESSION))) {
            session.lose(LossReason.EXPIRED);
        }
        return Errors.grantOf(outcome, target, options.waitMs());
    }

    /** Whether the response with the grant was lost, and the hold has ended since. */
    private static boolean endedUnseen(Outcome outcome) {
        return outcome.code().equals("lease_expired") || outcome.code().equals("lease_released");
    }

    /** Switches to the limit that a conflict reports, if the options allow it. Returns whether to try again. */
    private boolean adoptCurrentLimit(Outcome outcome) {
        if (!(outcome instanceof Outcome.Refusal refusal) || !outcome.code().equals("limit_conflict")) {
            return false;
        }
        Json problem = refusal.problem();
        String name = problem.has("name") ? problem.text("name") : target.name();
        Share wanted = options.shareOf(name);
        int limit = (int) problem.number("limit");
        if (!options.acceptsAnyLimitOf(name) || limit == wanted.limit() || limit < wanted.permits()) {
            return false;
        }
        options = options.permits(name, wanted.permits(), limit);
        return true;
    }

    private void newToken() {
        Futures.join(abandonToken());
        byte[] bytes = new byte[16];
        Entropy.RANDOM.nextBytes(bytes);
        token = HexFormat.of().formatHex(bytes);
        inDoubt = true;
    }

    private CompletableFuture<?> abandonToken() {
        exchanges.forEach(Exchange::hangUp);
        CompletableFuture<?> release = inDoubt && !target.isSession()
                ? new Release(leases, target, token, options).abandon()
                : CompletableFuture.completedFuture(true);
        inDoubt = false;
        return release;
    }

    private void pause(long extraMs) throws InterruptedException {
        cancellation.pauseUntil(Math.min(scheduler.now() + extraMs + retries.nextPauseMs(), deadline));
    }
}
