package holdfast.client.internal.failover;

import holdfast.client.internal.failover.Outcome.Cause;
import holdfast.client.internal.failover.Outcome.Failure;
import holdfast.client.internal.http.Request;
import holdfast.client.internal.http.Transport;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.ThreadLocalRandom;

/** The failures of one call, and the timeouts and pauses that follow from them. */
public final class Retries {
    /** A frozen node never responds, so the first try is shorter. */
    public static final long TRY_MAX_MS = Transport.RESPONSE_MAX_MS;

    static final long PAUSE_MIN_MS = 20;
    private static final long PAUSE_MAX_MS = 500;
    private static final long FIRST_TRY_MS = 1000;

    private final Cluster cluster;
    private final Map<Node, Failure> failures = new LinkedHashMap<>();
    private final long beganNanos = System.nanoTime();
    private long tryTimeoutMs = FIRST_TRY_MS;
    private long pauseMs = PAUSE_MIN_MS;
    private boolean mayHaveHappened;
    private boolean isRateLimited;

    public Retries(Cluster cluster) {
        this.cluster = cluster;
    }

    /** Records the failure, and moves the client to the next node. */
    public synchronized void failed(Node node, Exchange exchange, Failure failure) {
        // An earlier failure says more than a try that the deadline cut short.
        // A certificate error is still replaced, because the call ends once every node has one.
        Failure earlier = failures.get(node);
        boolean wasCutShort =
                failure.cause() == Cause.TIMEOUT && cluster.scheduler().now() - exchange.sent() < FIRST_TRY_MS;
        if (!wasCutShort || earlier == null || earlier.cause() == Cause.CERTIFICATE) {
            failures.put(node, failure);
        }
        mayHaveHappened |= failure.mayHaveHappened();
        isRateLimited = failure.retryAfterMs() > 0;
        if (failure.cause() == Cause.TIMEOUT) {
            tryTimeoutMs = Math.min(2 * tryTimeoutMs, TRY_MAX_MS);
        }
        if (!isRateLimited) {
            node.avoidWayOf(exchange, failure);
            cluster.moveOnFrom(node);
        }
    }

    /** Marks a request as a try of this call. */
    public Request tryOf(Request request) {
        return request.inCallSince(beganNanos);
    }

    public synchronized long tryTimeoutMs() {
        return tryTimeoutMs;
    }

    /** Exponential backoff with jitter, so that clients that failed together do not retry together. */
    public synchronized long nextPauseMs() {
        long pause = ThreadLocalRandom.current().nextLong(pauseMs / 2, pauseMs);
        pauseMs = Math.min(2 * pauseMs, PAUSE_MAX_MS);
        return pause;
    }

    /** Whether a certificate was rejected at every node. */
    public synchronized boolean isHopeless() {
        for (Failure failure : failures.values()) {
            if (failure.cause() != Cause.CERTIFICATE) {
                return false;
            }
        }
        return failures.size() == cluster.size();
    }

    public synchronized boolean mayHaveHappened() {
        return mayHaveHappened;
    }

    /** Whether the latest failure was a rate limit, which shows that a node is reachable. */
    public synchronized boolean isRateLimited() {
        return isRateLimited;
    }

    /** Summarizes the last failure of each node. */
    public synchronized Failure summary() {
        if (failures.isEmpty()) {
            return Failure.SILENCE;
        }
        var detail = new StringJoiner("; ");
        for (var failure : failures.entrySet()) {
            detail.add(failure.getKey() + ": " + failure.getValue().detail());
        }
        Cause cause = mayHaveHappened ? Cause.UNKNOWN : Cause.NO_EFFECT;
        return new Failure(isHopeless() ? Cause.CERTIFICATE : cause, detail.toString());
    }
}
