package holdfast.client;

import holdfast.client.internal.concurrent.Futures;
import holdfast.client.internal.failover.Outcome;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * Prepares attempts: fills in defaults, rejects a wait for the caller's own hold, and notifies the listeners.
 *
 * <p>Anything that is thrown between a grant and its return ends the lease, which would otherwise be renewed for no
 * caller. That includes {@code wrap}, which builds the caller's result.
 */
final class Acquirer {
    private final Leases leases;
    private final Queries queries;
    private final Settings settings;
    private final WaitLimits waitLimits;

    /** All attempts of one call, which the listeners see as one. */
    private interface Acquisition {
        Lease run() throws InterruptedException;
    }

    Acquirer(Leases leases, Queries queries, Settings settings) {
        this.leases = leases;
        this.queries = queries;
        this.settings = settings;
        this.waitLimits = new WaitLimits(settings.maxWaitingRequests());
    }

    <T> T acquire(Target target, Options options, Function<Lease, T> wrap) throws InterruptedException {
        if (Thread.interrupted()) {
            throw new InterruptedException();
        }
        return run(target, options, Futures::get, wrap);
    }

    <T> T acquireUninterruptibly(Target target, Options options, Function<Lease, T> wrap) {
        try {
            return run(target, options, Futures::join, wrap);
        } catch (InterruptedException e) {
            throw new AssertionError("join ignores interrupts", e);
        }
    }

    Hold adopt(Target target, String token) {
        leases.checkOpen();
        Outcome outcome = Futures.join(leases.cluster()
                .call(target.renew(token, Map.of()), target.grantFor(token))
                .outcome());
        Outcome.Success response = Errors.grantOf(outcome, target, 0);
        // The hold may be a scheduled run, so allow completing it. Other holds ignore the completion.
        Options options =
                Options.DEFAULTS.with("owner", response.body().text("owner")).with("once", Map.of());
        var lease = new Lease(leases, target, options, response);
        try {
            lease.begin();
            return new Hold(lease);
        } catch (Throwable e) {
            lease.abandon(); // The caller still has the token, and may try again.
            throw e;
        }
    }

    private <T> T run(Target target, Options options, Cancellation.Blocker blocker, Function<Lease, T> wrap)
            throws InterruptedException {
        long callBegan = leases.scheduler().now();
        target.checkSupports(options);
        List<Lease> current = CurrentHolds.innermostFirst()
                .map(Hold::lease)
                .filter(it -> it.leases() == leases && it.isInForce())
                .toList();
        if (options.waitMs() > 0) {
            target.names().stream()
                    .filter(name -> !options.acceptsAnyLimitOf(name)) // Only the cluster knows how many permits fit.
                    .forEach(name -> refuseWaitForItself(name, options.shareOf(name), current));
        }
        Options chosen = withDefaults(options, current);
        Acquisition attempt =
                () -> new Attempt(leases, waitLimits, settings.longPollMs(), target, chosen, blocker, callBegan).run();
        Acquisition acquisition =
                options.waitsForCrash() ? () -> retryAfterCrash(attempt, target, chosen, blocker) : attempt;
        boolean isObserved = !target.isSession() && !settings.listeners().isEmpty();
        long began = System.nanoTime();
        Lease lease = isObserved ? observeAttempt(acquisition, options.metricsPattern(), began) : acquisition.run();
        try {
            if (isObserved) {
                observeLease(lease, options.metricsPattern(), began);
            }
            return wrap.apply(lease);
        } catch (Throwable e) {
            lease.discard();
            throw e;
        }
    }

    private Lease retryAfterCrash(Acquisition attempt, Target target, Options options, Cancellation.Blocker blocker)
            throws InterruptedException {
        try {
            return attempt.run();
        } catch (LockBusyException busy) {
            // A holder without a fencing token is a Redis key, and not an earlier attempt of the job.
            boolean isNoCrashedJob =
                    busy.holder().stream().anyMatch(it -> it.fence() == 0 || isOwn(target.name(), it.fence()));
            if (isNoCrashedJob || !CrashWait.isShortEnough(busy, options)) {
                throw busy;
            }
            try (var cancellation = new Cancellation(leases, target, options, blocker)) {
                if (!new CrashWait(leases.scheduler(), queries, options, cancellation)
                        .awaitHolders(target.name(), busy)) {
                    throw busy;
                }
            }
            return attempt.run();
        }
    }

    private Options withDefaults(Options options, List<Lease> current) {
        Options result = options;
        if (!options.fields().has("owner")) {
            result = result.with(
                    "owner",
                    current.isEmpty()
                            ? Owners.next(settings.owner())
                            : current.get(0).owner());
        }
        Lease session = options.sessionLease();
        if (session != null) {
            return result.with("session", session.target().name()).with("session_token", session.token());
        }
        return options.fields().has("ttl_ms") ? result : result.with("ttl_ms", settings.ttlMs());
    }

    /** Whether this client, or a {@code holdfast lock} around this process, has this hold. */
    private boolean isOwn(String name, long fence) {
        return settings.enclosingHolds().lines().anyMatch((fence + " " + name)::equals)
                || leases.holds()
                        .filter(it -> it.target().names().contains(name) && it.isInForce())
                        .anyMatch(it -> it.grantOf(name).number("fence") == fence);
    }

    private void refuseWaitForItself(String name, Share wanted, List<Lease> current) {
        List<Share> own = current.stream()
                .distinct()
                .filter(it -> it.target().names().contains(name))
                .map(it -> it.options().shareOf(name))
                .toList();
        if (!wanted.fitsBeside(own)) {
            throw new DeadlockException(List.of(name), "this thread already holds that lock; use Hold.current()");
        }
        if (!wanted.fitsBeside(enclosingShares(name))) {
            throw new DeadlockException(
                    List.of(name), "this process already runs under that lock; remove the inner lock");
        }
    }

    /**
     * Returns what a {@code holdfast lock} around this process holds. Its variable has a line "FENCE NAME" for each
     * hold.
     */
    private List<Share> enclosingShares(String name) {
        List<String> lines = settings.enclosingHolds()
                .lines()
                .filter(it -> it.endsWith(" " + name))
                .toList();
        if (lines.isEmpty()) {
            return List.of();
        }
        try {
            return queries.lock(name).objects("holders").stream()
                    .filter(it -> lines.contains(it.number("fence") + " " + name) && !it.isTrue("releasing"))
                    .map(it -> new Share(it.text("mode").equals("shared"), (int) it.number("permits"), 0))
                    .toList();
        } catch (RefusedException e) {
            return List.of(); // The caller may not have read permission.
        }
    }

    private Lease observeAttempt(Acquisition acquisition, String pattern, long began) throws InterruptedException {
        try {
            return acquisition.run();
        } catch (RuntimeException | InterruptedException e) {
            tell(it -> it.onNotAcquired(pattern, since(began), e));
            throw e;
        }
    }

    private void observeLease(Lease lease, String pattern, long began) {
        long granted = System.nanoTime();
        tell(it -> it.onAcquired(pattern, since(began)));
        Futures.always(lease.ended(), () -> tellOfEnd(it -> it.onEnded(pattern, since(granted))));
        Futures.always(
                lease.stopSignal(),
                () -> tellOfEnd(it ->
                        it.onLost(pattern, Futures.join(lease.stopSignal()).reason())));
    }

    /** This may run on the timer thread, which must not wait for a logger. */
    private void tellOfEnd(Consumer<LockListener> event) {
        try {
            tell(event);
        } catch (Throwable e) {
            leases.warn("A LockListener failed", e);
        }
    }

    private void tell(Consumer<LockListener> event) {
        for (LockListener listener : settings.listeners()) {
            try {
                event.accept(listener);
            } catch (RuntimeException e) {
                leases.warn("A LockListener failed: " + e);
            }
        }
    }

    private static Duration since(long nanoTime) {
        return Duration.ofNanos(System.nanoTime() - nanoTime);
    }
}
