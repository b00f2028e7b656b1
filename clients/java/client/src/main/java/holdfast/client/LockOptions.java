package holdfast.client;

import java.time.Duration;
import java.util.Map;

/** Options for acquiring a lock. Options are immutable: each method returns a changed copy. */
public sealed interface LockOptions permits Options {
    /** Returns the options of an exclusive lock, with the client's TTL and no limit on the wait. */
    static LockOptions defaults() {
        return Options.DEFAULTS;
    }

    /**
     * Returns the defaults with a TTL: how long the lock outlives a crashed holder, from 100 ms to 24 h. It does not
     * limit the work.
     */
    static LockOptions ttl(Duration ttl) {
        return defaults().withTtl(ttl);
    }

    /** Changes the {@linkplain #ttl TTL}. */
    LockOptions withTtl(Duration ttl);

    /** Limits the wait. With zero, the call tries once, and its exception reports the holder. */
    LockOptions maxWait(Duration wait);

    /** Holds the lock together with other readers. */
    LockOptions shared();

    /** Holds one of the locks of {@link Holdfast#lockAll} together with other readers. */
    LockOptions shared(String name);

    /**
     * Acquires some of a semaphore's permits. All clients must specify the same limit, or {@link #anyLimit}.
     * {@link Hold#slots} returns the permit numbers.
     */
    LockOptions permits(int permits, int limit);

    /** Acquires permits of one of the locks of {@link Holdfast#lockAll}. */
    LockOptions permits(String name, int permits, int limit);

    /**
     * Accepts a semaphore's current limit if it is in use with another limit than the one in {@code permits}. The call
     * is still rejected if it needs more permits than the current limit.
     */
    LockOptions anyLimit();

    /**
     * Sets the owner label, which other clients can see. Deadlock detection treats calls with the same owner as one
     * caller.
     */
    LockOptions owner(String owner);

    /** Sets metadata that other clients can see: at most 1,024 bytes as JSON. */
    LockOptions metadata(Map<String, ?> metadata);

    /** Blocks the lock for up to 5 minutes after this hold is lost. */
    LockOptions delay(Duration delay);

    /** Keeps the lock held for this long after the grant, up to 24 h, even if the hold is closed earlier. */
    LockOptions minHold(Duration duration);

    /** Makes the cluster revoke the lock this long after the grant, from 100 ms to 366 days. */
    LockOptions maxHold(Duration duration);

    /**
     * Makes the hold one run of a cron job. After {@link Hold#complete}, others get {@link AlreadyDoneException} until
     * shortly before the next time in the schedule. A schedule cannot be combined with an interval.
     *
     * <p>Only the cluster parses the schedule. If it is invalid, the acquire throws {@link RefusedException}.
     *
     * @param schedule when the job is due, in cron syntax with a time zone, such as {@code 0 4 * * * Europe/Berlin}
     */
    LockOptions onSchedule(String schedule);

    /**
     * Makes the hold one run of a job that has an interval instead of a {@linkplain #onSchedule schedule}. After
     * {@link Hold#complete}, others get {@link AlreadyDoneException} for the interval, less a tolerance for jitter.
     * That period begins with the first call that gets the lock, whether or not that attempt succeeds.
     */
    LockOptions oncePer(Duration interval);

    /**
     * Works like {@link #oncePer} without the tolerance, and counts from the start of the completed run. Use it for
     * timers that started at different times, and for rate limits.
     */
    LockOptions strictlyOncePer(Duration interval);

    /** Attaches the lock to a session, instead of giving it its own TTL. */
    LockOptions session(Session session);

    /** Sets the label that replaces the lock's name in metrics, such as {@code order/*}. Default: {@code other}. */
    LockOptions pattern(String pattern);
}
