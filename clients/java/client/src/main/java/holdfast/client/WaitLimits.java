package holdfast.client;

import static java.util.Objects.requireNonNull;

import holdfast.client.internal.concurrent.Gate;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;

/** Limits the calls that wait in the cluster, because each occupies a connection and a worker thread. */
final class WaitLimits {
    private final Gate polls = new Gate(16);
    private final Gate all;
    private final int perLock;
    private final Map<Object, Gate> queues = new ConcurrentHashMap<>();

    WaitLimits(int maxWaitingRequests) {
        this.all = new Gate(maxWaitingRequests);
        this.perLock = Math.max(maxWaitingRequests / 4, 1);
    }

    /** Joins the callers with the same key, of whom only the first few ask the cluster. */
    Place join(Object key) {
        var ticket = new AtomicReference<Gate.Ticket>();
        queues.compute(key, (unused, known) -> {
            Gate queue = known == null ? new Gate(perLock) : known;
            ticket.set(queue.enter());
            return queue;
        });
        return new Place(key, requireNonNull(ticket.get()));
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

    /** A place in the client's queue for one lock. */
    final class Place implements AutoCloseable {
        private final Object key;
        private final Gate.Ticket ticket;

        private Place(Object key, Gate.Ticket ticket) {
            this.key = key;
            this.ticket = ticket;
        }

        CompletableFuture<Boolean> admitted() {
            return ticket.admitted();
        }

        @Override
        public void close() {
            ticket.close();
            queues.computeIfPresent(key, (unused, queue) -> queue.isEmpty() ? null : queue);
        }
    }
}
