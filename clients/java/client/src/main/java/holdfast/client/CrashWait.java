package holdfast.client;

import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.failover.Call;
import holdfast.client.internal.failover.Outcome;
import holdfast.client.internal.http.Json;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Finds out whether the holder of a scheduled job's lock has crashed, so that the retry of the job is not skipped.
 *
 * <p>The call reads the lock until the holder renews, which proves that it is alive, or until the cluster has ended its
 * hold. The local clock cannot tell when that happens, because leases stand still during an outage. The call does not
 * join the queue, so it has nothing to release when it is cancelled.
 */
final class CrashWait {
    private static final long MAX_MS = 60_000;
    private static final long MARGIN_MS = 2000;
    private static final long PAUSE_MIN_MS = 100;
    private static final long PAUSE_MAX_MS = 2000;

    private final Scheduler scheduler;
    private final Queries queries;
    private final Options options;
    private final Cancellation cancellation;
    private final long began;

    /** When each lease ends, counted from its grant, by fencing token. Only a renewal increases this. */
    private final Map<Long, Long> leaseEnds = new HashMap<>();

    private final Set<Long> renewed = new HashSet<>();

    CrashWait(Scheduler scheduler, Queries queries, Options options, Cancellation cancellation) {
        this.scheduler = scheduler;
        this.queries = queries;
        this.options = options;
        this.cancellation = cancellation;
        this.began = scheduler.now();
    }

    /** Whether the lock would become free soon enough if its holder has crashed. */
    static boolean isShortEnough(LockBusyException busy, Options options) {
        return busy.delayLeft().toMillis() + MARGIN_MS <= MAX_MS
                && busy.holder().stream()
                        .allMatch(it -> isShortEnough(it.expiresIn().toMillis(), options));
    }

    /** The cluster reports a lock-delay only once it has begun, so assume that the holder has the caller's options. */
    static boolean isShortEnough(long leaseMs, Options options) {
        return leaseMs + options.fields().number("delay_ms") + MARGIN_MS <= MAX_MS;
    }

    /** Waits until each holder has renewed or is gone. Returns whether the lock may have become available. */
    boolean awaitHolders(String name, LockBusyException busy) throws InterruptedException {
        Json lock = read(name);
        var watched = new HashSet<Long>();
        busy.holder().ifPresent(it -> watched.add(it.fence()));
        lock.objects("holders").stream()
                .filter(it -> isShortEnough(it.number("expires_in_ms"), options))
                .forEach(it -> watched.add(it.number("fence")));
        while (true) {
            List<Json> remaining = lock.objects("holders").stream()
                    .filter(it -> watched.contains(it.number("fence")))
                    .toList();
            remaining.forEach(this::noteLease);
            if (!lock.has("delay_ms") && remaining.stream().allMatch(it -> renewed.contains(it.number("fence")))) {
                return watched.isEmpty()
                        || remaining.size() < watched.size()
                        || !busy.delayLeft().isZero();
            }
            pause();
            lock = read(name);
        }
    }

    private void noteLease(Json holder) {
        long leftMs = holder.number("expires_in_ms");
        if (leftMs == 0) {
            return; // The sum also grows while an expired hold waits for its removal.
        }
        long end = holder.number("held_ms") + leftMs;
        Long previous = leaseEnds.put(holder.number("fence"), end);
        if (previous != null && end > previous) {
            renewed.add(holder.number("fence"));
        }
    }

    private Json read(String name) throws InterruptedException {
        while (true) {
            cancellation.check();
            Call call = queries.startReading(name);
            Outcome outcome = cancellation.outcomeOf(call);
            if (!(outcome instanceof Outcome.Failure failure) || failure.cause() == Outcome.Cause.CERTIFICATE) {
                return Errors.successOf(outcome).body();
            }
            if (!call.retries().isRateLimited()) {
                throw new UnreachableException(failure.detail(), false); // Even an unanswered read changes nothing.
            }
            pause();
        }
    }

    private void pause() throws InterruptedException {
        long now = scheduler.now();
        cancellation.pauseUntil(now + Math.min(Math.max((now - began) / 4, PAUSE_MIN_MS), PAUSE_MAX_MS));
    }
}
