package holdfast.testbed;

import holdfast.client.Hold;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import org.awaitility.Awaitility;

/** Waits for conditions and threads. */
public final class Waiting {
    private Waiting() {}

    public static void eventually(Callable<Boolean> condition) {
        Awaitility.await()
                .pollInSameThread()
                .dontCatchUncaughtExceptions()
                .pollDelay(Duration.ZERO)
                .pollInterval(Duration.ofMillis(50))
                .atMost(Duration.ofMinutes(2))
                .until(condition);
    }

    public static <T> Future<T> inThread(Callable<T> work) {
        var task = new FutureTask<>(work);
        var thread = new Thread(task);
        thread.setDaemon(true);
        thread.start();
        return task;
    }

    /** Checks the hold until its present lease would have ended, which proves a renewal. */
    public static void outlive(Hold hold) {
        long end = System.nanoTime() + hold.timeLeft().plusSeconds(1).toNanos();
        eventually(() -> {
            hold.check();
            return System.nanoTime() > end;
        });
    }
}
