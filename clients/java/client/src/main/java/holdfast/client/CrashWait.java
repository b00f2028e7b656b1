package holdfast.client;

import java.time.Duration;
import java.util.Set;
import java.util.function.Function;
import java.util.function.LongPredicate;

/**
 * Outwaits the lease of a holder that may have crashed, so that the retry of a scheduled job is not skipped.
 *
 * <p>The first attempt does not wait, and reports the holder's lease. The second attempt waits in the queue until that
 * lease would have expired. If the lock is still held then, its holder is alive.
 *
 * @param maxMs the longest wait. A call that would need more does not wait at all
 * @param isOwnFence whether the caller has the hold with this fencing token, which therefore has not crashed
 */
record CrashWait(long maxMs, LongPredicate isOwnFence) {
    static final long MAX_MS = 60_000;

    private static final long MARGIN_MS = 2000;
    private static final Set<String> NO_ROOM_CODES = Set.of("quota_full", "session_full");

    Lease run(Options options, Function<Options, Attempt> attempts) throws InterruptedException {
        try {
            return attempts.apply(options).run();
        } catch (LockBusyException busy) {
            long waitMs = blockedMs(busy, options) + MARGIN_MS;
            if (waitMs > maxMs || busy.holder().filter(this::isNoCrashedJob).isPresent()) {
                throw busy;
            }
            try {
                return attempts.apply(options.maxWait(Duration.ofMillis(waitMs)))
                        .run();
            } catch (LockBusyException | DeadlockException e) {
                throw busy;
            } catch (RefusedException e) {
                throw NO_ROOM_CODES.contains(e.code()) ? busy : e;
            }
        }
    }

    /** The cluster reports a lock-delay only once it has begun, so assume that the holder has the caller's options. */
    private static long blockedMs(LockBusyException busy, Options options) {
        long holderMs = busy.holder()
                .map(it -> it.expiresIn().toMillis() + options.fields().number("delay_ms"))
                .orElse(0L);
        return Math.max(holderMs, busy.delayLeft().toMillis());
    }

    /** A holder without a fencing token is a Redis key, and not an earlier attempt of the job. */
    private boolean isNoCrashedJob(Holder holder) {
        return holder.fence() == 0 || isOwnFence.test(holder.fence());
    }
}
