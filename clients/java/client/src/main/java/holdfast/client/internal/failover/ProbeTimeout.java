package holdfast.client.internal.failover;

/**
 * The timeout of a client's readiness checks. It grows if they time out at several nodes in a row, because slow TLS
 * handshakes are then a more likely cause than frozen nodes.
 */
final class ProbeTimeout {
    private static final long SHORT_MS = 2000;
    private static final int SHORT_PROBES = 2;

    /** How long a check that timed out counts towards the next one. */
    private static final long MISS_EXPIRY_MS = 10_000;

    private int misses;
    private long missedAt;

    synchronized long nextMs(long now) {
        if (now - missedAt >= MISS_EXPIRY_MS) {
            misses = 0;
        }
        return misses < SHORT_PROBES ? SHORT_MS : Retries.TRY_MAX_MS;
    }

    synchronized void update(Outcome outcome, long now) {
        if (outcome instanceof Outcome.Success) {
            misses = 0;
        } else if (outcome instanceof Outcome.Failure failure && failure.cause() == Outcome.Cause.TIMEOUT) {
            misses++;
            missedAt = now;
        }
    }
}
