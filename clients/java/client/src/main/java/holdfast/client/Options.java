package holdfast.client;

import static java.util.Objects.requireNonNull;

import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.http.Json;
import holdfast.client.internal.jobs.Renewal;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.OptionalLong;
import java.util.Set;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** The implementation of {@link LockOptions}. A copy is changed only before it is returned. */
final class Options implements LockOptions, Renewal.Option {
    static final Options DEFAULTS = new Options();

    private final Map<String, Object> fields = new HashMap<>();
    private final Map<String, Share> sharesByName = new HashMap<>();
    private Share share = Share.EXCLUSIVE;
    private boolean acceptsAnyLimit;
    private boolean isTolerant;
    private OptionalLong waitMs = OptionalLong.empty();
    private boolean waitsForCrash;
    private @Nullable Lease session;
    private String pattern = "other";
    private Renewal renewal = Renewal.UNTIL_DEADLINE;

    private Options() {}

    static Options of(LockOptions options) {
        return (Options) requireNonNull(options, "options");
    }

    @Override
    public Options withTtl(Duration ttl) {
        return with("ttl_ms", Limits.ttl(ttl));
    }

    @Override
    public Options maxWait(Duration wait) {
        return copy(it -> it.waitMs = OptionalLong.of(Limits.span("maxWait", wait)));
    }

    @Override
    public Options shared() {
        return copy(it -> it.share = share.asShared());
    }

    @Override
    public Options shared(String name) {
        return copy(it -> it.sharesByName.put(name, Share.EXCLUSIVE.asShared()));
    }

    @Override
    public Options permits(int permits, int limit) {
        return copy(it -> it.share = share.withPermits(permits, limit));
    }

    @Override
    public Options permits(String name, int permits, int limit) {
        return copy(it -> it.sharesByName.put(name, Share.EXCLUSIVE.withPermits(permits, limit)));
    }

    @Override
    public Options anyLimit() {
        return copy(it -> it.acceptsAnyLimit = true);
    }

    @Override
    public Options owner(String owner) {
        return with("owner", Limits.owner(owner));
    }

    @Override
    public Options metadata(Map<String, ?> metadata) {
        return with("metadata", Json.copy("metadata", metadata));
    }

    @Override
    public Options delay(Duration delay) {
        return with("delay_ms", Limits.millis("delay", delay, 0, 300_000));
    }

    @Override
    public Options minHold(Duration duration) {
        return with("min_hold_ms", Limits.millis("minHold", duration, 0, Limits.DAY_MS));
    }

    @Override
    public Options maxHold(Duration duration) {
        return with("max_hold_ms", Limits.millis("maxHold", duration, Limits.TTL_MIN_MS, Limits.YEAR_MS));
    }

    @Override
    public Options onSchedule(String schedule) {
        if (requireNonNull(schedule, "schedule").isBlank()) {
            throw new IllegalArgumentException(
                    "The schedule is empty; pass a cron expression and a time zone, as in \"0 4 * * * Europe/Berlin\"");
        }
        return withPeriod("schedule", schedule).copy(it -> it.isTolerant = true);
    }

    @Override
    public Options oncePer(Duration interval) {
        long intervalMs = Limits.millis("The interval", interval, 1, Limits.YEAR_MS);
        long toleranceMs = Math.max(intervalMs / 10, Math.min(intervalMs / 4, 60_000));
        return strictlyOncePer(Duration.ofMillis(intervalMs - toleranceMs)).copy(it -> it.isTolerant = true);
    }

    @Override
    public Options strictlyOncePer(Duration interval) {
        return withPeriod("once", Map.of("period_ms", Limits.millis("The interval", interval, 1, Limits.YEAR_MS)))
                .copy(it -> it.isTolerant = false);
    }

    @Override
    public Options session(Session session) {
        return copy(it -> it.session = session.lease());
    }

    @Override
    public Options pattern(String pattern) {
        return copy(it -> it.pattern = requireNonNull(pattern, "pattern"));
    }

    @Override
    public Options withRenewal(Renewal renewal) {
        return copy(it -> it.renewal = renewal);
    }

    /** Sets a field of the request. */
    Options with(String field, Object value) {
        return copy(it -> it.fields.put(field, value));
    }

    private Options withPeriod(String field, Object value) {
        if (isRun() && !fields.containsKey(field)) {
            throw new IllegalArgumentException("onSchedule cannot be combined with oncePer or strictlyOncePer");
        }
        return with(field, value);
    }

    Options orNoWait() {
        return waitMs.isPresent() ? this : maxWait(Duration.ZERO);
    }

    /** Allows a {@link CrashWait} unless the caller has set a wait or a minimum hold. */
    Options orCrashWait() {
        boolean isAllowed = waitMs.isEmpty() && fields().number("min_hold_ms") == 0;
        return orNoWait().copy(it -> it.waitsForCrash = isAllowed);
    }

    boolean waitsForCrash() {
        return waitsForCrash;
    }

    Json fields() {
        return new Json(fields);
    }

    Share shareOf(String name) {
        return sharesByName.getOrDefault(name, share);
    }

    /** Whether the call takes permits of this lock, and accepts its current limit. */
    boolean acceptsAnyLimitOf(String name) {
        return acceptsAnyLimit && shareOf(name).permits() > 0;
    }

    Set<String> namedLocks() {
        return sharesByName.keySet();
    }

    long waitMs() {
        return waitMs.orElse(Scheduler.NEVER);
    }

    /** Whether the hold is the run of a job. */
    boolean isRun() {
        return fields.containsKey("once") || fields.containsKey("schedule");
    }

    /**
     * Whether there is a schedule, or an interval with a tolerance. The cluster then assigns a call to a period by when
     * the call began, instead of by its grant.
     */
    boolean isTolerant() {
        return isTolerant;
    }

    @Nullable
    Lease sessionLease() {
        return session;
    }

    Renewal renewal() {
        return renewal;
    }

    String metricsPattern() {
        return pattern;
    }

    private Options copy(Consumer<Options> change) {
        var copy = new Options();
        copy.fields.putAll(fields);
        copy.sharesByName.putAll(sharesByName);
        copy.share = share;
        copy.acceptsAnyLimit = acceptsAnyLimit;
        copy.isTolerant = isTolerant;
        copy.waitMs = waitMs;
        copy.waitsForCrash = waitsForCrash;
        copy.session = session;
        copy.pattern = pattern;
        copy.renewal = renewal;
        change.accept(copy);
        return copy;
    }
}
