package holdfast.client.internal.concurrent;

import static java.lang.System.Logger.Level.WARNING;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;

/** Waits for futures, and throws their errors unwrapped. */
public final class Futures {
    private Futures() {}

    /** Runs the action when the future has ended in any way. */
    @SuppressWarnings("FutureReturnValueIgnored")
    public static void always(CompletableFuture<?> future, Runnable action) {
        future.whenComplete((value, error) -> {
            try {
                action.run();
            } catch (RuntimeException e) {
                System.getLogger("holdfast").log(WARNING, "A callback failed", e);
            }
        });
    }

    /** Waits despite interrupts, and keeps the thread's interrupt status. */
    public static <T> T join(CompletableFuture<T> future) {
        try {
            return future.join();
        } catch (CompletionException e) {
            throw unwrap(e);
        }
    }

    /** An interrupt counts even if the future is complete, so that an interrupted caller starts nothing more. */
    public static <T> T get(CompletableFuture<T> future) throws InterruptedException {
        try {
            T value = future.get();
            if (Thread.interrupted()) {
                throw new InterruptedException();
            }
            return value;
        } catch (ExecutionException e) {
            throw unwrap(e);
        }
    }

    private static RuntimeException unwrap(Exception wrapper) {
        if (wrapper.getCause() instanceof RuntimeException cause) {
            // The caller's stack says more than that of a worker thread.
            cause.fillInStackTrace();
            return cause;
        }
        return new IllegalStateException(wrapper.getCause());
    }
}
