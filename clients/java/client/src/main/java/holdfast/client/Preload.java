package holdfast.client;

import holdfast.client.internal.concurrent.Log;
import holdfast.client.internal.failover.Outcome;
import java.lang.invoke.MethodHandles;
import java.util.List;

/**
 * Prepares the code that ends a lease, which may first run while the heap is full. The JVM needs memory to initialize a
 * class and to link a lambda, and such a failure can be permanent.
 */
final class Preload {
    private Preload() {}

    static void run() {
        try {
            for (Class<?> type : List.of(Release.Mode.class, Log.class, Outcome.Failure.class)) {
                MethodHandles.lookup().ensureInitialized(type);
            }
        } catch (IllegalAccessException e) {
            throw new AssertionError("the classes are in this module", e);
        }
        var unusedLoss = new LockLostException("preload", LossReason.DEADLINE);
    }
}
