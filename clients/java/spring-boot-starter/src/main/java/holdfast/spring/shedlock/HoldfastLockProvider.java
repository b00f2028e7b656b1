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
 * ShedLock's {@code LockProvider}. A job's lock is a short lease that is renewed for up to {@code lockAtMostFor}, so a
 * killed instance frees it in seconds. The job gets its fencing token from {@code Hold.current()}.
 *
 * <p>A ShedLock job keeps running if its lock is lost. During an outage, the hold therefore reports the loss, but the
 * client keeps renewing until the cluster rejects a renewal.
 */
public final class HoldfastLockProvider implements ExtensibleLockProvider {
    private final Holdfast client;
    private final JobHold.Settings settings;
    private final String prefix;

    /** Creates a provider with a lease of 10 s. */
    public HoldfastLockProvider(Holdfast client) {
        this(client, Duration.ofSeconds(10), "");
    }

    /**
     * Creates a provider.
     *
     * @param ttl how long a lock outlives a killed instance
     * @param prefix is prepended to each job's name, to separate applications that share a cluster
     */
    public HoldfastLockProvider(Holdfast client, Duration ttl, String prefix) {
        this(client, new JobHold.Settings(ttl, Renewal.PAST_DEADLINE, false), prefix);
    }

    private HoldfastLockProvider(Holdfast client, JobHold.Settings settings, String prefix) {
        this.client = client;
        this.settings = settings;
        this.prefix = prefix;
    }

    /**
     * Returns a provider with ShedLock's own contract: an unresponsive or killed instance keeps its lock until
     * {@code lockAtMostFor}, up to 24 h.
     */
    public HoldfastLockProvider keepUntilLockAtMostFor() {
        return new HoldfastLockProvider(
                client, new JobHold.Settings(settings.ttl(), Renewal.WHOLE_LIMIT, settings.interruptsOnLoss()), prefix);
    }

    /** Returns a provider that interrupts a job's thread when its hold reports a loss. */
    public HoldfastLockProvider interruptOnLoss() {
        return new HoldfastLockProvider(client, new JobHold.Settings(settings.ttl(), settings.renewal(), true), prefix);
    }

    @Override
    public Optional<SimpleLock> lock(LockConfiguration configuration) {
        return JobHold.tryTake(client, prefix + configuration.getName(), settings, configuration, Handle::new);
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
