package holdfast.client.internal.concurrent;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinTask;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/**
 * The only place that waits for futures. It throws their errors unwrapped.
 *
 * <p>In a ForkJoin worker, a future's own {@code get} and {@code join} run other tasks on the caller's stack, where
 * they would see its holds and its transaction. A semaphore only parks the thread.
 */
public final class Futures {
    /** How many waits may let their ForkJoin pool start a spare thread. The common pool has 256 for the whole JVM. */
    private static final Semaphore SPARE_THREADS = new Semaphore(64);

    private Futures() {}

    /**
     * Runs the action once when the future completes, normally or exceptionally. An action that allocates and must not
     * be lost needs {@link Scheduler#always}.
     */
    @SuppressWarnings("FutureReturnValueIgnored")
    public static void always(CompletableFuture<?> future, Runnable action) {
        future.whenComplete((value, error) -> {
            try {
                action.run();
            } catch (Throwable e) {
                Log.warn("A callback failed", e);
            }
        });
    }

    /** Waits despite interrupts, and keeps the thread's interrupt status. */
    public static <T> T join(CompletableFuture<T> future) {
        if (!future.isDone()) {
            Semaphore end = endOf(future);
            try {
                park(end, Long.MAX_VALUE);
            } catch (InterruptedException e) {
                end.acquireUninterruptibly();
                Thread.currentThread().interrupt();
            }
        }
        return resultOf(future);
    }

    /** An interrupt counts even if the future is complete, so that an interrupted caller starts nothing more. */
    public static <T> T get(CompletableFuture<T> future) throws InterruptedException {
        park(endOf(future), Long.MAX_VALUE);
        if (Thread.interrupted()) {
            throw new InterruptedException();
        }
        return resultOf(future);
    }

    /** Returns whether the future has ended in time. */
    public static boolean await(CompletableFuture<?> future, Duration timeout) throws InterruptedException {
        park(endOf(future), TimeUnit.NANOSECONDS.convert(timeout));
        return future.isDone();
    }

    /** The holder may need a thread of the waiter's pool to finish, so the pool learns of the wait if it can. */
    private static void park(Semaphore end, long timeoutNanos) throws InterruptedException {
        var wait = new Wait(end, timeoutNanos);
        if (!ForkJoinTask.inForkJoinPool() || !SPARE_THREADS.tryAcquire()) {
            wait.block();
            return;
        }
        try {
            ForkJoinPool.managedBlock(wait);
        } catch (RejectedExecutionException poolIsFull) {
            wait.block();
        } finally {
            SPARE_THREADS.release();
        }
    }

    private static Semaphore endOf(CompletableFuture<?> future) {
        var end = new Semaphore(0);
        always(future, end::release);
        return end;
    }

    private static <T> T resultOf(CompletableFuture<T> ended) {
        try {
            return ended.join();
        } catch (CompletionException e) {
            throw unwrap(e);
        }
    }

    private static RuntimeException unwrap(Exception wrapper) {
        if (wrapper.getCause() instanceof RuntimeException cause) {
            // The caller's stack trace is more useful than that of a worker thread.
            cause.fillInStackTrace();
            return cause;
        }
        return new IllegalStateException(wrapper.getCause());
    }

    private record Wait(Semaphore end, long timeoutNanos) implements ForkJoinPool.ManagedBlocker {
        @Override
        public boolean block() throws InterruptedException {
            if (timeoutNanos == Long.MAX_VALUE) {
                end.acquire();
            } else {
                end.tryAcquire(timeoutNanos, TimeUnit.NANOSECONDS);
            }
            return true;
        }

        @Override
        public boolean isReleasable() {
            return end.availablePermits() > 0;
        }
    }
}
