package holdfast.client;

import holdfast.client.internal.concurrent.Futures;
import holdfast.client.internal.concurrent.Log;
import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.failover.Cluster;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** The leases, waits and watches that a client has open, and the order in which they end when it closes. */
@SuppressWarnings("CollectionUndefinedEquality") // Futures are meant to be compared by identity.
final class Leases {
    private final Cluster cluster;
    private final Set<Lease> open = ConcurrentHashMap.newKeySet();
    private final Map<String, Integer> countByOwner = new ConcurrentHashMap<>();
    private final Map<CompletableFuture<Boolean>, Optional<Lease>> cancellations = new ConcurrentHashMap<>();
    private final Set<CompletableFuture<?>> unfinished = ConcurrentHashMap.newKeySet();
    private final Set<Thread> interruptedWhileClosing = ConcurrentHashMap.newKeySet();
    private final AtomicBoolean closing = new AtomicBoolean();
    private final CompletableFuture<Boolean> closed = new CompletableFuture<>();

    Leases(Cluster cluster) {
        this.cluster = cluster;
    }

    Cluster cluster() {
        return cluster;
    }

    Scheduler scheduler() {
        return cluster.scheduler();
    }

    void add(Lease lease) {
        open.add(lease);
        countByOwner.merge(lease.owner(), 1, Integer::sum);
    }

    void remove(Lease lease) {
        if (open.remove(lease)) {
            countByOwner.computeIfPresent(lease.owner(), (owner, count) -> count == 1 ? null : count - 1);
        }
        if (lease.target().isSession()) {
            cancellations.forEach((cancellation, session) -> {
                if (session.equals(Optional.of(lease))) {
                    cancellation.complete(true);
                }
            });
        }
    }

    Stream<Lease> holds() {
        return open.stream().filter(it -> !it.target().isSession());
    }

    boolean hasOwner(String owner) {
        return countByOwner.containsKey(owner);
    }

    /** Returns a future that completes when the client closes or the session ends. Its user completes it when done. */
    CompletableFuture<Boolean> newCancellation(@Nullable Lease session) {
        var cancellation = new CompletableFuture<Boolean>();
        cancellations.put(cancellation, Optional.ofNullable(session));
        Futures.always(cancellation, () -> cancellations.remove(cancellation));
        return cancellation;
    }

    /** Keeps the connections open for an attempt or a release. */
    void finishBeforeClose(CompletableFuture<?> task) {
        unfinished.add(task);
        Futures.always(task, () -> unfinished.remove(task));
    }

    boolean isClosing() {
        return closing.get();
    }

    /** Interrupts a thread because one of its holds has signalled it to stop. */
    void interrupt(Thread thread) {
        if (isClosing()) {
            interruptedWhileClosing.add(thread);
        }
        thread.interrupt();
    }

    /** Closing signals all holds, so a job may also have seen the signal on an enclosing hold. */
    boolean callerMayKnowOfClose() {
        boolean isWatched =
                CurrentHolds.innermostFirst().anyMatch(it -> it.lease().isSignalExposed());
        return isClosing() && (isWatched || interruptedWhileClosing.contains(Thread.currentThread()));
    }

    void checkOpen() {
        if (isClosing()) {
            CurrentHolds.exposeSignals();
            throw new IllegalStateException("The Holdfast client is closed");
        }
    }

    /** Logs on a worker thread, so that a blocked logger cannot delay renewals. */
    void warn(String message) {
        warn(message, null);
    }

    void warn(String message, @Nullable Throwable cause) {
        // Losses and releases depend on this, and a lambda that is first linked in a full heap can stay broken.
        var task = new Runnable() {
            @Override
            public void run() {
                Log.warn(message, cause);
            }
        };
        finishBeforeClose(CompletableFuture.runAsync(task, scheduler()));
    }

    boolean awaitWork(long timeoutMs) {
        return awaitAll(
                holds().filter(it -> it.isWork() && !CurrentHolds.contains(it)).map(Lease::ended), timeoutMs);
    }

    void close(long timeoutMs) {
        // The caller's own work cannot end while it waits.
        boolean isInsideWork = holds().anyMatch(CurrentHolds::contains);
        if (closing.getAndSet(true)) {
            if (!isInsideWork) {
                awaitAll(Stream.of(closed), timeoutMs);
            }
            return;
        }
        try {
            signalClose();
            if (isInsideWork) {
                new Thread(() -> finishClosing(timeoutMs), "holdfast-close").start();
            } else {
                finishClosing(timeoutMs);
            }
        } catch (Throwable e) {
            // Only the first call closes the client, so a worker takes over.
            scheduler().execute(() -> {
                signalClose();
                finishClosing(timeoutMs);
            });
            throw e;
        }
    }

    private void signalClose() {
        cancellations.keySet().forEach(it -> it.complete(true));
        holds().forEach(it -> it.stopSignal().complete(new Lease.Loss(LossReason.CLOSED, "")));
    }

    private void finishClosing(long timeoutMs) {
        awaitAll(holds().map(Lease::ended), timeoutMs);
        if (open.stream().anyMatch(it -> it.target().isSession())) {
            // Ending a session would discard a run whose completion is still in flight.
            awaitAll(unfinished.stream(), cluster.timeoutMs());
        }

        var late = new Lease.Loss(LossReason.CLOSED, "a hold was still open, so the lease is left to expire");
        open.stream().filter(it -> it.target().isSession() && !it.hasMembers()).forEach(Lease::releaseInBackground);
        open.forEach(it -> it.ended().complete(Optional.of(late)));
        awaitAll(unfinished.stream(), cluster.timeoutMs());
        cluster.close();
        closed.complete(true);
    }

    private boolean awaitAll(Stream<? extends CompletableFuture<?>> futures, long timeoutMs) {
        var all = CompletableFuture.allOf(futures.toArray(CompletableFuture<?>[]::new));
        if (!all.isDone()) {
            Futures.join(scheduler().firstOf(scheduler().now() + timeoutMs, all));
        }
        return all.isDone();
    }
}
