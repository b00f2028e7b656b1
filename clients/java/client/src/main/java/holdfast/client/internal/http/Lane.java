package holdfast.client.internal.http;

/** A kind of request. Each kind has its own share of connections, so a burst of one kind cannot delay the others. */
public enum Lane {
    RENEWAL,
    RELEASE,
    /** Readiness checks, and releases that clean up after a failure. */
    BACKGROUND,
    /** Acquires and all other requests. Only these never connect to a remembered address. */
    GENERAL
}
