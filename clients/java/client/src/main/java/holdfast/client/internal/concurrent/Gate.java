package holdfast.client.internal.concurrent;

import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/** A fair semaphore whose waiters need no thread. */
public final class Gate {
    private final int capacity;
    private final Set<Ticket> inside = new HashSet<>();
    private final Set<Ticket> queue = new LinkedHashSet<>();

    public Gate(int capacity) {
        this.capacity = capacity;
    }

    public synchronized Ticket enter() {
        var ticket = new Ticket();
        if (inside.size() < capacity) {
            inside.add(ticket);
            ticket.admitted.complete(true);
        } else {
            queue.add(ticket);
        }
        return ticket;
    }

    public synchronized int queueLength() {
        return queue.size();
    }

    public synchronized boolean isEmpty() {
        return inside.isEmpty();
    }

    private synchronized Optional<Ticket> replace(Ticket leaving) {
        queue.remove(leaving);
        if (!inside.remove(leaving) || queue.isEmpty()) {
            return Optional.empty();
        }
        Ticket next = queue.iterator().next();
        queue.remove(next);
        inside.add(next);
        return Optional.of(next);
    }

    /** A permit, or a place in the queue for one. */
    public final class Ticket implements AutoCloseable {
        private final CompletableFuture<Boolean> admitted = new CompletableFuture<>();

        public CompletableFuture<Boolean> admitted() {
            return admitted;
        }

        @Override
        public void close() {
            replace(this).ifPresent(next -> next.admitted.complete(true));
        }
    }
}
