package holdfast.client.internal.failover;

import holdfast.client.internal.http.Json;

/** The result of a request. */
public sealed interface Outcome {
    /** A successful response, with the time at which its request was sent. */
    record Success(Json body, long sent) implements Outcome {}

    /** A definite rejection by the cluster. */
    record Refusal(Json problem) implements Outcome {}

    /** No usable response. A retry may succeed. */
    record Failure(Cause cause, String detail, long retryAfterMs) implements Outcome {
        public static final Failure SILENCE = new Failure(Cause.TIMEOUT, "timed out waiting for a response");

        public Failure(Cause cause, String detail) {
            this(cause, detail, 0);
        }

        public boolean mayHaveHappened() {
            return cause == Cause.TIMEOUT || cause == Cause.UNKNOWN;
        }
    }

    /** The kinds of failure. */
    enum Cause {
        TIMEOUT,
        UNKNOWN,
        NO_EFFECT,
        CERTIFICATE
    }

    /** Returns the error code of a rejection, and otherwise "". */
    default String code() {
        return this instanceof Refusal refusal ? refusal.problem().text("code") : "";
    }
}
