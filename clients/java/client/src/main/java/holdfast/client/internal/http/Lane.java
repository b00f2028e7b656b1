package holdfast.client.internal.http;

/** A kind of request. Each kind has its own share of connections, so a crowd of one kind delays no other. */
public enum Lane {
    RENEWAL,
    RELEASE,
    GENERAL
}
