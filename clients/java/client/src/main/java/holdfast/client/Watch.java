package holdfast.client;

import holdfast.client.internal.concurrent.Futures;
import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.failover.Cluster;
import holdfast.client.internal.failover.Exchange;
import holdfast.client.internal.failover.Node;
import holdfast.client.internal.failover.Outcome;
import holdfast.client.internal.failover.Outcome.Failure;
import holdfast.client.internal.failover.Retries;
import holdfast.client.internal.http.EventBuffer;
import holdfast.client.internal.http.Request;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * An ordered stream of lock events. If its node fails, it resumes on another node without gaps or duplicates.
 *
 * <p>One thread may read it, and any may close it. After an {@link UnreachableException}, it may be read again.
 */
public final class Watch implements AutoCloseable {
    /** Longer than the 15 s between a node's heartbeats. */
    private static final long SILENCE_MAX_MS = 20_000;

    private static final long RECONNECT_PAUSE_MS = 100;

    private final Cluster cluster;
    private final Scheduler scheduler;
    private final String path;
    private final CompletableFuture<Boolean> closed;
    private volatile @Nullable Connection connection;
    private OptionalLong since;

    private record Connection(Node node, Exchange exchange, EventBuffer events) {}

    private Watch(Leases leases, String prefix, OptionalLong since) {
        this.cluster = leases.cluster();
        this.scheduler = leases.scheduler();
        this.path = "/v1/events?prefix=" + Request.encode(prefix);
        this.since = since;
        this.closed = leases.newCancellation(null);
    }

    static Watch open(Leases leases, String prefix, OptionalLong since) throws InterruptedException {
        var watch = new Watch(leases, prefix, since);
        watch.scheduler.always(watch.closed, watch::disconnect);
        try {
            leases.checkOpen();
            watch.connect(watch.cluster.timeoutMs());
            return watch;
        } catch (Throwable e) {
            watch.close();
            throw e;
        }
    }

    /**
     * Waits for the next event.
     *
     * @throws UnreachableException if an outage lasts six times the {@linkplain HoldfastBuilder#timeout client's
     *     timeout}
     * @throws IllegalStateException if the watch or its client is closed
     */
    public LockEvent take() throws InterruptedException {
        return next(Scheduler.NEVER, cluster.outageMaxMs()).orElseThrow();
    }

    /**
     * Works like {@link #take}, but returns empty after the timeout. Failing over to another node can take longer.
     *
     * @throws UnreachableException if an outage lasts for the {@linkplain HoldfastBuilder#timeout client's timeout}
     */
    public Optional<LockEvent> poll(Duration timeout) throws InterruptedException {
        return next(scheduler.now() + Limits.span("timeout", timeout), cluster.timeoutMs());
    }

    @Override
    public void close() {
        closed.complete(true);
    }

    private Optional<LockEvent> next(long deadline, long outageMaxMs) throws InterruptedException {
        while (true) {
            Connection known = connection;
            Connection current = known != null ? known : connect(outageMaxMs);
            EventBuffer events = current.events();
            CompletableFuture<Boolean> arrival = events.nextArrival();
            long silenceEnd = events.lastHeard() + SILENCE_MAX_MS;
            boolean hasEnded = current.exchange().outcome().isDone() || scheduler.now() >= silenceEnd;
            boolean hasOverflowed = events.hasOverflowed();
            EventBuffer.Entry entry = events.poll();
            if (entry != null) {
                since = OptionalLong.of(entry.seq());
                if (entry.data().has("event")) {
                    return Optional.of(LockEvent.of(entry.data()));
                }
            } else if (hasEnded || hasOverflowed) {
                disconnect();
                await(scheduler.now() + RECONNECT_PAUSE_MS, closed);
                if (hasEnded) {
                    cluster.moveOnFrom(current.node());
                }
            } else if (scheduler.now() >= deadline) {
                return Optional.empty();
            } else {
                await(
                        Math.min(deadline, silenceEnd),
                        arrival,
                        current.exchange().outcome(),
                        closed);
            }
        }
    }

    private Connection connect(long outageMaxMs) throws InterruptedException {
        var retries = new Retries(cluster);
        long deadline = scheduler.now() + outageMaxMs;
        while (scheduler.now() < deadline && !retries.isHopeless()) {
            Connection started = start(retries);
            CompletableFuture<OptionalLong> opened = started.events().whenOpened();
            await(
                    scheduler.now() + retries.tryTimeoutMs(),
                    opened,
                    started.exchange().outcome(),
                    closed);
            if (opened.isDone()) {
                since = since.isPresent() ? since : Futures.join(opened);
                return started;
            }
            disconnect();
            Outcome outcome = Futures.join(started.exchange().outcome());
            if (!(outcome instanceof Failure failure)) {
                throw Errors.of(outcome);
            }
            retries.failed(started.node(), started.exchange(), failure);
            await(scheduler.now() + failure.retryAfterMs() + retries.nextPauseMs(), closed);
        }
        throw Errors.of(retries.summary());
    }

    private Connection start(Retries retries) {
        Node node = cluster.current();
        var events = new EventBuffer(scheduler::now);
        Request request = Request.get(since.isPresent() ? path + "&since=" + since.getAsLong() : path);
        var started = new Connection(node, node.stream(retries.tryOf(request), events), events);
        connection = started;
        checkOpen();
        scheduler.execute(started.exchange());
        return started;
    }

    private void disconnect() {
        Connection current = connection;
        connection = null;
        if (current != null) {
            current.exchange().hangUp();
        }
    }

    private void await(long until, CompletableFuture<?>... events) throws InterruptedException {
        Futures.get(scheduler.firstOf(until, events));
        checkOpen();
    }

    private void checkOpen() {
        if (closed.isDone()) {
            CurrentHolds.exposeSignals();
            throw new IllegalStateException("The watch or its client is closed");
        }
    }
}
