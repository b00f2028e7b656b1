package holdfast.spring.shedlock;

import holdfast.client.Holdfast;
import java.time.Duration;
import java.util.Optional;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * ShedLock's {@code LockProvider}. A job's lock is a short lease that is renewed for up to {@code lockAtMostFor}, so a
 * killed instance frees it in seconds. The job gets its fence from {@code Hold.current()}.
 */
public final class HoldfastLockProvider implements ExtensibleLockProvider {
    private final Holdfast client;
    private final Duration ttl;
    private final String prefix;

    /** Makes a provider with a lease of 10 s. */
    public HoldfastLockProvider(Holdfast client) {
        this(client, Duration.ofSeconds(10), "");
    }

    /**
     * Makes a provider.
     *
     * @param ttl how long a lock outlives a killed instance
     * @param prefix comes before each job's name, and separates the applications of a cluster
     */
    public HoldfastLockProvider(Holdfast client, Duration ttl, String prefix) {
        this.client = client;
        this.ttl = ttl;
        this.prefix = prefix;
    }

    @Override
    public Optional<SimpleLock> lock(LockConfiguration configuration) {
        return JobHold.tryTake(client, prefix + configuration.getName(), ttl, configuration)
                .map(Handle::new);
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
