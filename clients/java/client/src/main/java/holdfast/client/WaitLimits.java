package holdfast.client;

import static java.util.Objects.requireNonNull;

import holdfast.client.internal.concurrent.Gate;
import holdfast.client.internal.failover.Outcome;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;

/** Limits the calls that wait in the cluster, because each occupies a connection and a worker thread. */
final class WaitLimits {
    private final Gate polls = new Gate(16);
    private final Gate all;
    private final int perLock;
    private final Map<Object, LocalQueue> queues = new ConcurrentHashMap<>();

    WaitLimits(int maxWaitingRequests) {
        this.all = new Gate(maxWaitingRequests);
        this.perLock = Math.max(maxWaitingRequests / 4, 1);
    }

    /** Joins the local queue for this key. Only the first few callers in it send requests to the cluster. */
    Place join(Object key) {
        var place = new AtomicReference<Place>();
        queues.compute(key, (_, known) -> {
            LocalQueue queue = known == null ? new LocalQueue() : known;
            place.set(new Place(key, queue));
            return queue;
        });
        return requireNonNull(place.get());
    }

    Gate.Ticket connection() {
        return all.enter();
    }

    Gate.Ticket poll() {
        return polls.enter();
    }

    /** Callers without a connection poll their locks, together about 200 times a second at most. */
    long pollPauseMs() {
        return 250 + 5L * all.queueLength();
    }

    /** A request that did not get the lock, and when it ended. */
    private record Miss(Outcome outcome, long time) {}

    private final class LocalQueue {
        final Gate gate = new Gate(perLock);
        volatile Optional<Miss> lastMiss = Optional.empty();
    }

    /** A place in the client's queue for one lock. */
    final class Place implements AutoCloseable {
        private final Object key;
        private final LocalQueue queue;
        private final Gate.Ticket ticket;

        private Place(Object key, LocalQueue queue) {
            this.key = key;
            this.queue = queue;
            this.ticket = queue.gate.enter();
        }

        void noteMiss(Outcome outcome, long time) {
            queue.lastMiss = Optional.of(new Miss(outcome, time));
        }

        Optional<Outcome> missSince(long time) {
            return queue.lastMiss.filter(it -> it.time() >= time).map(Miss::outcome);
        }

        CompletableFuture<Boolean> admitted() {
            return ticket.admitted();
        }

        @Override
        public void close() {
            ticket.close();
            queues.computeIfPresent(key, (_, known) -> known.gate.isEmpty() ? null : known);
        }
    }
}
