package holdfast.client;

import java.util.concurrent.CompletionStage;

/**
 * One lease for many locks, which join it with {@link LockOptions#session}. Closing or losing the session releases all
 * of them.
 */
public final class Session implements AutoCloseable {
    private final Lease lease;
    private boolean isClosed;

    Session(Lease lease) {
        this.lease = lease;
    }

    /** Returns the public id. */
    public String id() {
        return lease.target().name();
    }

    /** Returns whether the session is neither lost nor closed. */
    public boolean isOpen() {
        return lease.isUsable();
    }

    /** Returns a stage that completes if the session is lost. */
    public CompletionStage<LockLostException> whenLost() {
        return lease.whenLost();
    }

    /**
     * Releases all locks of the session immediately, so stop their work first.
     *
     * @throws LockLostException if the session was lost
     */
    @Override
    public void close() {
        if (markClosed()) {
            lease.releaseAndWait(Release.Mode.PLAIN);
        }
    }

    /** Returns whether this was the first call. */
    private synchronized boolean markClosed() {
        boolean wasOpen = !isClosed;
        isClosed = true;
        return wasOpen;
    }

    Lease lease() {
        return lease;
    }
}
