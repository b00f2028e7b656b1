package holdfast.client;

import holdfast.client.internal.failover.Cluster;
import holdfast.client.internal.http.Json;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import org.jspecify.annotations.Nullable;

/**
 * A client of a Holdfast cluster. Create one client, and share it among all threads.
 *
 * <pre>{@code
 * try (var locks = Holdfast.connect();
 *      var held = locks.lock("invoices", LockOptions.ttl(Duration.ofMinutes(1)))) {
 *     store(invoices, held.fence());
 * }
 * }</pre>
 *
 * <p>Any call may throw {@link UnreachableException} or {@link RefusedException}, and {@link IllegalStateException}
 * once the client is closed.
 */
public final class Holdfast implements AutoCloseable {
    private final Leases leases;
    private final Queries queries;
    private final Acquirer acquirer;
    private final LockViews views;
    private final Settings settings;

    Holdfast(Cluster cluster, Settings settings) {
        Preload.run();
        this.leases = new Leases(cluster);
        this.queries = new Queries(leases);
        this.acquirer = new Acquirer(leases, queries, settings);
        this.views = new LockViews(acquirer);
        this.settings = settings;
    }

    /** Returns a client configured from the {@code HOLDFAST_} environment variables. It connects on first use. */
    public static Holdfast connect() {
        return builder().build();
    }

    /** Returns a client for these nodes, such as {@code https://n1:7101}. */
    public static Holdfast connect(String... endpoints) {
        return builder().endpoints(endpoints).build();
    }

    /** Returns a builder, whose settings override the environment. */
    public static HoldfastBuilder builder() {
        return new HoldfastBuilder();
    }

    /** Waits for an exclusive lock, without a time limit. */
    public Hold lock(String name) throws InterruptedException {
        return lock(name, LockOptions.defaults());
    }

    /**
     * Waits for a lock. The hold is renewed until it is closed, and is not reentrant.
     *
     * @throws LockBusyException if {@link LockOptions#maxWait} elapses
     * @throws DeadlockException if the wait could never end
     * @throws InterruptedException if the thread is interrupted; the call leaves neither a waiter nor a hold behind
     */
    public Hold lock(String name, LockOptions options) throws InterruptedException {
        return acquirer.acquire(Target.lock(name), Options.of(options), Hold::new);
    }

    /** Acquires an exclusive lock if it is free now. */
    public Optional<Hold> tryLock(String name) {
        return tryLock(name, LockOptions.defaults());
    }

    /**
     * Acquires a lock if it is free now. Throws if the cluster is unreachable.
     *
     * @return empty if the lock is busy, or its {@linkplain LockOptions#onSchedule run} is already done
     * @throws IllegalArgumentException if the options ask for a wait
     */
    public Optional<Hold> tryLock(String name, LockOptions options) {
        Options chosen = Options.of(options).orNoWait();
        if (chosen.waitMs() > 0) {
            throw new IllegalArgumentException("tryLock never waits; call lock to use maxWait");
        }
        try {
            return acquirer.acquireUninterruptibly(Target.lock(name), chosen, lease -> Optional.of(new Hold(lease)));
        } catch (LockBusyException | AlreadyDoneException e) {
            return Optional.empty();
        }
    }

    /** Waits for up to 64 locks, and acquires all or none. If one lock is lost, the whole hold is lost. */
    public Hold lockAll(Collection<String> names, LockOptions options) throws InterruptedException {
        return acquirer.acquire(Target.locks(names), Options.of(options), Hold::new);
    }

    /**
     * Waits for a lock, and runs the work with it as the {@linkplain Hold#current current hold}.
     *
     * @throws LockLostException if the lock was lost before the work returned
     */
    public <T extends @Nullable Object, E extends Exception> T withLock(
            String name, LockOptions options, Work<T, E> work) throws E, InterruptedException {
        return run(lock(name, options), work);
    }

    /**
     * Runs a cron job on one machine for each time in its schedule. Call it from your scheduler on every machine. To
     * retry a failed run, let the scheduler call it again before the next run is due. See {@link #runOnce(String,
     * LockOptions, Job)}.
     *
     * @param schedule when the job is due, in cron syntax with a time zone, such as {@code 0 4 * * * Europe/Berlin}
     * @throws RefusedException if the cluster rejects the schedule
     */
    public <E extends Exception> boolean runOnce(String name, String schedule, Job<E> job)
            throws E, InterruptedException {
        return runOnce(name, LockOptions.defaults().onSchedule(schedule), job);
    }

    /** Runs a job on one machine in each interval. See {@link #runOnce(String, LockOptions, Job)}. */
    public <E extends Exception> boolean runOnce(String name, Duration interval, Job<E> job)
            throws E, InterruptedException {
        return runOnce(name, LockOptions.defaults().oncePer(interval), job);
    }

    /**
     * Runs a job unless it is running or already done. A run that throws does not count. With
     * {@link LockOptions#maxWait}, the call waits for another machine's run, and takes over if that fails.
     *
     * <p>Without {@code maxWait} or {@link LockOptions#minHold}, the call skips a running job when it has seen that the
     * holder is alive, and takes over if the holder has crashed. For the limits of this rule, see "The libraries wait
     * for a crashed holder" in {@code docs/reference/once.md}.
     *
     * <p>A job that may have seen the stop signal of a closing client, or whose thread is interrupted when it returns,
     * counts only if it calls {@link Hold#complete}.
     *
     * @param options must have {@link LockOptions#onSchedule}, {@link LockOptions#oncePer} or
     *     {@link LockOptions#strictlyOncePer}
     * @return whether this call ran the job
     */
    public <E extends Exception> boolean runOnce(String name, LockOptions options, Job<E> job)
            throws E, InterruptedException {
        Options chosen = settings.waitsForCrashes()
                ? Options.of(options).orCrashWait()
                : Options.of(options).orNoWait();
        if (!chosen.isRun()) {
            throw new IllegalArgumentException("runOnce requires the onSchedule, oncePer or strictlyOncePer option");
        }
        Work<Boolean, E> work = it -> {
            job.run(it);
            return true;
        };
        Hold hold;
        try {
            hold = lock(name, chosen);
        } catch (LockBusyException | AlreadyDoneException e) {
            return false;
        }
        return run(hold, work);
    }

    /** Takes over a lock with the token from {@link Hold#detach}. The fencing token stays the same. */
    public Hold adopt(String name, String token) {
        return acquirer.adopt(Target.lock(name), token);
    }

    /** Opens a session: one lease for many locks. See {@link LockOptions#session}. */
    public Session openSession(Duration ttl) {
        return acquirer.acquireUninterruptibly(
                Target.session(), Options.of(LockOptions.ttl(ttl)).orNoWait(), Session::new);
    }

    /**
     * Waits until this candidate becomes the leader. Without {@link LockOptions#maxWait}, it keeps retrying through any
     * outage.
     *
     * @param value what others read from {@link #leader}: a string, number, list, map or record of at most 1,024 bytes
     *     as JSON
     */
    public Leadership campaign(String election, Object value, LockOptions options) throws InterruptedException {
        return acquirer.acquire(
                Target.election(election),
                Options.of(options).with("value", Json.copy("value", value)),
                Leadership::new);
    }

    /** Returns the current leader of an election. */
    public Optional<Leader> leader(String election) {
        return queries.leader(election);
    }

    /** Returns the state of a lock. A lock that was never used is reported as free. */
    public LockState state(String name) {
        return queries.state(name);
    }

    /** Reads all locks in use whose names begin with the prefix. */
    public List<LockState> list(String prefix) {
        return queries.list(prefix);
    }

    /** Watches the locks whose names begin with the prefix. The watch gets every event after this call. */
    public Watch watch(String prefix) throws InterruptedException {
        return Watch.open(leases, prefix, OptionalLong.empty());
    }

    /** Watches the locks, starting after the event {@code since}, such as {@link LockState#seq}. */
    public Watch watch(String prefix, long since) throws InterruptedException {
        return Watch.open(leases, prefix, OptionalLong.of(since));
    }

    /** Returns a view with default options. See {@link #asLock(String, LockOptions)}. */
    public Lock asLock(String name) {
        return asLock(name, LockOptions.defaults());
    }

    /**
     * Returns the lock as a reentrant {@link Lock} that belongs to a thread. {@link Hold#current} provides its fencing
     * token.
     *
     * <p>All views of a name in this client are the same lock. After a loss, re-entry and the last {@code unlock} throw
     * {@link LockLostException}. The methods of {@code Lock} decide how long to wait, not {@link LockOptions#maxWait}.
     * Conditions are not supported.
     */
    public Lock asLock(String name, LockOptions options) {
        return views.lock(Target.lock(name), Options.of(options));
    }

    /** Returns a view with default options. See {@link #asReadWriteLock(String, LockOptions)}. */
    public ReadWriteLock asReadWriteLock(String name) {
        return asReadWriteLock(name, LockOptions.defaults());
    }

    /**
     * Returns a shared and an exclusive {@linkplain #asLock(String, LockOptions) view}. A writer may also take the read
     * lock, and excludes others until it has unlocked both. A reader cannot take the write lock.
     */
    public ReadWriteLock asReadWriteLock(String name, LockOptions options) {
        return views.readWriteLock(Target.lock(name), Options.of(options));
    }

    /** Returns the URL of a node that is ready and accepts the credentials, or throws within the timeout. */
    public String ping(Duration timeout) {
        return queries.ping(Limits.timeout("timeout", timeout));
    }

    /**
     * Waits for other threads to finish their current work, without telling them to stop. This covers each lock whose
     * hold was {@linkplain Hold#makeCurrent made current}.
     *
     * @return whether all the work finished in time
     */
    public boolean awaitWork(Duration timeout) {
        return leases.awaitWork(Limits.span("timeout", timeout));
    }

    /** Closes the client within its {@link HoldfastBuilder#shutdownTimeout}. See {@link #close(Duration)}. */
    @Override
    public void close() {
        close(settings.shutdownTimeout());
    }

    /**
     * Cancels all waits and watches, tells each hold to stop with {@link LossReason#CLOSED}, and renews it until it is
     * closed. A hold that outlasts the timeout is not released, because its work may still run: its lease expires.
     *
     * <p>Under a {@linkplain Hold#current current hold} it returns immediately, and continues in the background.
     */
    public void close(Duration timeout) {
        leases.close(Limits.span("timeout", timeout));
    }

    Leases leases() {
        return leases;
    }

    private static <T extends @Nullable Object, E extends Exception> T run(Hold hold, Work<T, E> work) throws E {
        try (hold;
                var scope = hold.makeCurrent()) {
            T result = work.run(hold);
            hold.closeAfterReturn();
            return result;
        }
    }

    /** Work under a lock, with a result. */
    @FunctionalInterface
    public interface Work<T extends @Nullable Object, E extends Exception> {
        /** Does the work. */
        T run(Hold hold) throws E;
    }

    /** Work under a lock, without a result. */
    @FunctionalInterface
    public interface Job<E extends Exception> {
        /** Does the work. */
        void run(Hold hold) throws E;
    }
}
