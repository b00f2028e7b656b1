package holdfast.client.internal.failover;

import holdfast.client.internal.concurrent.Futures;
import holdfast.client.internal.concurrent.Gate;
import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.failover.Outcome.Failure;
import holdfast.client.internal.http.Json;
import holdfast.client.internal.http.Request;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;

/**
 * Retries a request until it gets a definite response or its deadline passes.
 *
 * <p>An unresponsive node may be frozen or just slow. Its request therefore stays open while the next node is tried,
 * and the first definite response wins. This is safe because every request is idempotent.
 */
public final class Call {
    private final Cluster cluster;
    private final Scheduler scheduler;
    private final Request request;
    private final Predicate<Json> usable;
    private final long deadline;
    private final Retries retries;
    private final CompletableFuture<Outcome> outcome = new CompletableFuture<>();
    private final Set<Exchange> open = ConcurrentHashMap.newKeySet();
    private final Runnable nextTry = this::enqueue;

    Call(Cluster cluster, Request request, Predicate<Json> usable, long deadline) {
        this.cluster = cluster;
        this.scheduler = cluster.scheduler();
        this.request = request;
        this.usable = usable;
        this.deadline = deadline;
        this.retries = new Retries(cluster);
    }

    public CompletableFuture<Outcome> outcome() {
        return outcome;
    }

    public Retries retries() {
        return retries;
    }

    /** Ends the call with the failures so far. */
    public void giveUp() {
        try {
            Failure summary = retries.summary();
            outcome.complete(open.isEmpty() ? summary : new Failure(Outcome.Cause.UNKNOWN, summary.detail()));
        } finally {
            // Without memory for a summary, the caller must still return, since it may be the one to free some.
            outcome.complete(Failure.SILENCE);
        }
    }

    void start() {
        Scheduler.Alarm timeout = scheduler.at(deadline, this::giveUp);
        scheduler.always(outcome, () -> {
            timeout.cancel();
            open.forEach(Exchange::hangUp);
        });
        enqueue();
    }

    private void enqueue() {
        if (outcome.isDone()) {
            return;
        }
        Node node = cluster.current();
        Gate.Ticket ticket = node.enter(request.lane());
        try {
            scheduler.always(ticket.admitted(), () -> scheduler.execute(() -> useTicket(node, ticket)));
        } catch (Throwable e) {
            ticket.close();
            throw e;
        }
    }

    /** If this throws, it keeps the ticket for the scheduler's retry. */
    private void useTicket(Node node, Gate.Ticket ticket) {
        if (!outcome.isDone() && node == cluster.current()) {
            tryAt(node);
        } else {
            enqueue();
        }
        ticket.close();
    }

    private void tryAt(Node node) {
        Exchange exchange = node.exchange(retries.tryOf(request), usable);
        open.add(exchange);
        if (outcome.isDone()) {
            return;
        }
        var failure = new CompletableFuture<Failure>();
        scheduler.always(failure, () -> retry(node, exchange, Futures.join(failure)));
        long now = scheduler.now();
        long patienceMs = Math.min(retries.tryTimeoutMs(), partOfTimeLeft(3));
        Scheduler.Alarm moveOn = scheduler.at(now + patienceMs, () -> failure.complete(Failure.SILENCE));
        try {
            Scheduler.Alarm hangUp = scheduler.at(now + Retries.TRY_MAX_MS, exchange::hangUp);
            exchange.run();
            hangUp.cancel();
        } finally {
            moveOn.cancel();
        }
        Outcome result = Futures.join(exchange.outcome());
        if (result instanceof Failure failed) {
            open.remove(exchange);
            failure.complete(failed);
        } else if (outcome.complete(result) && failure.isDone()) {
            cluster.stayWith(node);
        }
    }

    private void retry(Node node, Exchange exchange, Failure failure) {
        if (outcome.isDone()) {
            return;
        }
        retries.failed(node, exchange, failure);
        if (retries.isHopeless()) {
            outcome.complete(retries.summary());
            return;
        }
        long pauseMs = failure.retryAfterMs() + Math.min(retries.nextPauseMs(), partOfTimeLeft(10));
        scheduler.at(scheduler.now() + pauseMs, nextTry);
    }

    /**
     * Limits each try and backoff to part of the remaining time, so that one frozen node cannot use up a short lease.
     */
    private long partOfTimeLeft(int divisor) {
        return Math.max((deadline - scheduler.now()) / divisor, Retries.PAUSE_MIN_MS);
    }
}
