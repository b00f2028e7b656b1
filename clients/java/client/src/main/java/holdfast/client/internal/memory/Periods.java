package holdfast.client.internal.memory;

import java.util.HashMap;
import java.util.Map;
import java.util.Optional;

/**
 * Decides which requests with a schedule or an interval a completed run covers.
 *
 * <p>If both have a call time, the period begins with the first call that gets the lock, whether or not that attempt
 * succeeds. Otherwise, it begins with the grant of the completed run.
 */
final class Periods {
    /** How long a completed run still covers the calls of its period, which may have been reconnecting. */
    private static final long RUN_KEPT_MS = 75_000;

    private final Map<String, Claim> failedAttempts = new HashMap<>();
    private final Map<String, Run> completedRuns = new HashMap<>();

    /** A run covers the calls that began before {@code covers}, and other requests until {@code until}. */
    private record Run(Claim hold, long covers, long until, long keptUntil) {}

    /** Assigns a new hold to the period of an earlier attempt, or starts a period. */
    void granted(Claim hold) {
        hold.calledAt.ifPresent(calledAt -> {
            Claim earlier = failedAttempts.get(hold.name);
            if (earlier != null && earlier.periodMs() == hold.periodMs() && calledAt < earlier.periodEnd) {
                hold.periodEnd = earlier.periodEnd;
            } else {
                hold.periodEnd = calledAt + hold.periodMs();
            }
        });
    }

    void ended(Claim hold) {
        if (hold.calledAt.isPresent() && !hold.isDone) {
            failedAttempts.put(hold.name, hold);
        }
    }

    void complete(Claim hold, long now) {
        hold.isDone = true;
        failedAttempts.remove(hold.name);
        long until = hold.grantedAt + hold.periodMs();
        long covers = Math.max(hold.grantedAt, hold.periodEnd);
        completedRuns.put(hold.name, new Run(hold, covers, until, Math.max(until, now + RUN_KEPT_MS)));
    }

    /** Returns the error for a request that a completed run covers, even if the period has ended during its wait. */
    Optional<Rejection> rejectionOf(Claim claim, long now) {
        Run run = completedRuns.get(claim.name);
        if (run == null || !claim.isRun()) {
            return Optional.empty();
        }
        boolean byCallTime = claim.calledAt.isPresent() && run.hold().calledAt.isPresent();
        long end = byCallTime ? run.covers() : run.until();
        long began = byCallTime ? claim.calledAt.getAsLong() : claim.arrivedAt;
        if (began >= end || claim.arrivedAt >= run.keptUntil()) {
            return Optional.empty();
        }
        return Optional.of(new Rejection(
                "already_done", Map.of("owner", run.hold().owner(), "next_in_ms", Math.max(end - now, 0))));
    }
}
