package holdfast.client.internal.concurrent;

import java.util.Comparator;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** A fair semaphore whose waiters need no thread. Leaving it allocates nothing, so a full heap costs no permit. */
public final class Gate {
    private final int capacity;
    private final TreeSet<Ticket> queue = new TreeSet<>(Comparator.comparingLong(it -> it.number));
    private int inside;
    private long ticketCount;

    public Gate(int capacity) {
        this.capacity = capacity;
    }

    public synchronized Ticket enter() {
        var ticket = new Ticket(ticketCount++);
        if (inside < capacity) {
            ticket.admitted.complete(true);
            inside++;
        } else {
            queue.add(ticket);
        }
        return ticket;
    }

    public synchronized int queueLength() {
        return queue.size();
    }

    public synchronized boolean isEmpty() {
        return inside == 0;
    }

    /** Returns the ticket that gets the permit. */
    private synchronized @Nullable Ticket replace(Ticket leaving) {
        boolean hadPermit = !leaving.isClosed && !queue.remove(leaving);
        leaving.isClosed = true;
        if (!hadPermit) {
            return null;
        }
        if (queue.isEmpty()) {
            inside--;
            return null;
        }
        Ticket next = queue.first();
        queue.remove(next);
        return next;
    }

    /** A permit, or a place in the queue for one. */
    public final class Ticket implements AutoCloseable {
        private final CompletableFuture<Boolean> admitted = new CompletableFuture<>();
        private final long number;
        private boolean isClosed;

        private Ticket(long number) {
            this.number = number;
        }

        public CompletableFuture<Boolean> admitted() {
            return admitted;
        }

        @Override
        public void close() {
            Ticket next = replace(this);
            if (next != null) {
                next.admitted.complete(true);
            }
        }
    }
}
