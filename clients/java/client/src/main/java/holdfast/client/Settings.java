package holdfast.client;

import java.time.Duration;
import java.util.List;

/** A client's validated settings. {@code enclosingHolds} is the text of {@code HOLDFAST_HOLDS}. */
record Settings(
        String owner,
        long ttlMs,
        long longPollMs,
        boolean waitsForCrashes,
        int maxWaitingRequests,
        Duration shutdownTimeout,
        String enclosingHolds,
        List<LockListener> listeners) {}
