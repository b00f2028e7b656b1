package holdfast.spring.shedlock;

import static holdfast.client.internal.jobs.Renewal.TTL_MIN;

import holdfast.client.Hold;
import holdfast.client.Holdfast;
import holdfast.client.HoldfastException;
import holdfast.client.LockLostException;
import holdfast.client.LockOptions;
import holdfast.client.internal.concurrent.Log;
import holdfast.client.internal.jobs.Renewal;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.locks.Lock;
import java.util.function.Function;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import org.jspecify.annotations.Nullable;

/**
 * Maps ShedLock's two limits to a hold.
 *
 * <p>The client enforces {@code lockAtMostFor}, because the cluster's maximum hold cannot be extended.
 * {@code lockAtLeastFor} is the minimum hold. The minimum hold is limited to one day, so a longer duration is stored as
 * a completed run with that interval.
 */
final class JobHold {
    private static final Duration MIN_HOLD_MAX = Duration.ofDays(1);
    private static final Duration TTL_MAX = Duration.ofDays(1);

    private final Holdfast client;
    private final Hold hold;
    private final Hold.Scope scope;
    private final Settings settings;
    private final LockConfiguration first;
    private @Nullable LockConfiguration extension;

    /** What all jobs of a provider have in common. */
    record Settings(Duration ttl, Renewal renewal, boolean interruptsOnLoss) {}

    private JobHold(Holdfast client, Hold hold, Settings settings, LockConfiguration first) {
        this.client = client;
        this.hold = hold;
        this.settings = settings;
        this.first = first;
        hold.limitTo(first.getLockAtMostFor());
        this.scope = hold.makeCurrent();
        if (settings.interruptsOnLoss()) {
            hold.interruptOnLoss(); // This scope ends with the hold.
        }
    }

    /** Releases the lock again if anything fails before the caller has its result, which {@code wrap} builds. */
    static <T> Optional<T> tryTake(
            Holdfast client,
            String name,
            Settings settings,
            LockConfiguration configuration,
            Function<JobHold, T> wrap) {
        LockOptions options = options(leaseFor(configuration, settings), minimumLeft(configuration));
        Optional<Hold> taken = client.tryLock(name, settings.renewal().applyTo(options));
        try {
            return taken.map(hold -> wrap.apply(new JobHold(client, hold, settings, configuration)));
        } catch (Throwable e) {
            if (taken.isPresent()) {
                taken.get().closeAsync();
            }
            throw e;
        }
    }

    String name() {
        return hold.name();
    }

    boolean extend(LockConfiguration next) {
        try {
            hold.renew(leaseFor(next, settings));
            hold.limitTo(next.getLockAtMostFor());
        } catch (LockLostException e) {
            return false;
        }
        extension = next;
        return true;
    }

    /** Never throws, because ShedLock calls it in a finally block, where it would hide the job's own exception. */
    void release() {
        try (hold;
                scope) {
            if (extension != null) {
                keepFor(minimumLeft(extension));
            } else if (isLong(first.getLockAtLeastFor())) {
                hold.complete();
            }
        } catch (LockLostException ignored) {
            // The client has logged the loss.
        } catch (HoldfastException | IllegalStateException e) {
            Log.warn("The lock \"" + name() + "\" may become available before lockAtLeastFor has elapsed", e);
        }
    }

    /** The cluster's minimum hold cannot be changed, so a new minimum is enforced with one final lease. */
    private void keepFor(Duration minimum) {
        if (isLong(minimum)) {
            // The successor queues while the lock is still held, so no other instance gets in between.
            hold.expireAfter(TTL_MIN);
            Lock successor = client.asLock(name(), options(settings.ttl(), minimum.minus(TTL_MIN)));
            successor.lock();
            try {
                Hold.current().complete();
            } finally {
                successor.unlock();
            }
        } else if (!minimum.isZero() || !minimumLeft(first).isZero()) {
            hold.expireAfter(minimum);
        }
    }

    /** Every attempt has an interval, because only such attempts respect a completed run. */
    private static LockOptions options(Duration lease, Duration minimum) {
        LockOptions options = LockOptions.ttl(lease).pattern("shedlock");
        return isLong(minimum)
                ? options.strictlyOncePer(minimum)
                : options.strictlyOncePer(Duration.ofMillis(1)).minHold(minimum);
    }

    private static Duration leaseFor(LockConfiguration configuration, Settings settings) {
        Duration needed = Collections.max(List.of(configuration.getLockAtMostFor(), TTL_MIN));
        return Collections.min(List.of(needed, settings.renewal() == Renewal.WHOLE_LIMIT ? TTL_MAX : settings.ttl()));
    }

    private static Duration minimumLeft(LockConfiguration configuration) {
        Duration left = Duration.between(ClockProvider.now(), configuration.getLockAtLeastUntil());
        return left.isNegative() ? Duration.ZERO : left;
    }

    private static boolean isLong(Duration minimum) {
        return minimum.compareTo(MIN_HOLD_MAX) > 0;
    }
}
