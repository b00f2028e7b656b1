package holdfast.spring.shedlock;

import holdfast.client.Holdfast;
import holdfast.client.internal.jobs.Renewal;
import java.time.Duration;
import java.util.Optional;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * ShedLock's {@code LockProvider}. As with other providers, a job keeps its lock until {@code lockAtMostFor}, even if
 * its instance is unresponsive or killed. The job gets its fencing token from {@code Hold.current()}.
 *
 * <p>A lease lasts at most 24 h, so a longer {@code lockAtMostFor} is covered by renewals.
 */
public final class HoldfastLockProvider implements ExtensibleLockProvider {
    private final Holdfast client;
    private final JobHold.Settings settings;
    private final String prefix;

    /** Creates a provider without a prefix, whose {@link #shortLease} is 10 s. */
    public HoldfastLockProvider(Holdfast client) {
        this(client, Duration.ofSeconds(10), "");
    }

    /**
     * Creates a provider.
     *
     * @param ttl the length of the {@link #shortLease}, which has no effect unless you choose that
     * @param prefix is prepended to each job's name, to separate applications that share a cluster
     */
    public HoldfastLockProvider(Holdfast client, Duration ttl, String prefix) {
        this(client, new JobHold.Settings(ttl, Renewal.WHOLE_LIMIT, false), prefix);
    }

    private HoldfastLockProvider(Holdfast client, JobHold.Settings settings, String prefix) {
        this.client = client;
        this.settings = settings;
        this.prefix = prefix;
    }

    /** Returns a provider whose locks last until {@code lockAtMostFor}, which is the default. */
    public HoldfastLockProvider keepUntilLockAtMostFor() {
        return with(Renewal.WHOLE_LIMIT);
    }

    /**
     * Returns a provider whose locks are short leases, which are renewed for up to {@code lockAtMostFor}. A killed
     * instance then frees its lock in seconds, but so does a disconnected instance whose job is still running.
     *
     * <p>During an outage, the hold reports a loss, but the client keeps renewing until the cluster rejects a renewal.
     */
    public HoldfastLockProvider shortLease() {
        return with(Renewal.PAST_DEADLINE);
    }

    /** Returns a provider that interrupts a job's thread when its hold reports a loss. */
    public HoldfastLockProvider interruptOnLoss() {
        return new HoldfastLockProvider(client, new JobHold.Settings(settings.ttl(), settings.renewal(), true), prefix);
    }

    @Override
    public Optional<SimpleLock> lock(LockConfiguration configuration) {
        return JobHold.tryTake(client, prefix + configuration.getName(), settings, configuration, Handle::new);
    }

    private HoldfastLockProvider with(Renewal renewal) {
        return new HoldfastLockProvider(
                client, new JobHold.Settings(settings.ttl(), renewal, settings.interruptsOnLoss()), prefix);
    }

    /** An unlock or a successful extension makes a handle invalid. */
    private static final class Handle implements SimpleLock {
        private final JobHold job;
        private boolean isValid = true;

        Handle(JobHold job) {
            this.job = job;
        }

        @Override
        public void unlock() {
            checkValid();
            isValid = false;
            job.release();
        }

        @Override
        public Optional<SimpleLock> extend(Duration lockAtMostFor, Duration lockAtLeastFor) {
            checkValid();
            if (!job.extend(new LockConfiguration(ClockProvider.now(), job.name(), lockAtMostFor, lockAtLeastFor))) {
                return Optional.empty();
            }
            isValid = false;
            return Optional.of(new Handle(job));
        }

        private void checkValid() {
            if (!isValid) {
                throw new IllegalStateException("The lock \"" + job.name() + "\" was already unlocked or extended");
            }
        }
    }
}
