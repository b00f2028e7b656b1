package holdfast.client;

import holdfast.client.internal.http.Json;
import java.time.Duration;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/** The lock did not become free within {@link LockOptions#maxWait}. */
public final class LockBusyException extends HoldfastException {
    private static final long serialVersionUID = 1;

    private final String name;
    private final @Nullable Holder holder;
    private final int queueLength;
    private final Duration waited;
    private final Duration delayLeft;

    /** Creates an exception with no wait and no known holder, for example for a mock in a test. */
    public LockBusyException(String name) {
        this(name, null, 0, Duration.ZERO);
    }

    /** Creates the exception with all its details. */
    public LockBusyException(String name, @Nullable Holder holder, int queueLength, Duration waited) {
        this(name, holder, queueLength, waited, Duration.ZERO, "is busy");
    }

    LockBusyException(String name, Json problem, Duration waited) {
        this(
                name,
                problem.has("holder") ? Holder.of(problem.object("holder")) : null,
                (int) problem.number("queue_length"),
                waited,
                problem.duration("delay_ms"),
                obstacle(problem));
    }

    private LockBusyException(
            String name,
            @Nullable Holder holder,
            int queueLength,
            Duration waited,
            Duration delayLeft,
            String obstacle) {
        super("The lock \"" + name + "\" " + (holder == null ? obstacle : heldBy(holder)) + advice(waited));
        this.name = name;
        this.holder = holder;
        this.queueLength = queueLength;
        this.waited = waited;
        this.delayLeft = delayLeft;
    }

    /** Returns the name of the busy lock. */
    public String name() {
        return name;
    }

    /** Returns a holder. There is none during a delay, or if earlier waiters block a free lock. */
    public Optional<Holder> holder() {
        return Optional.ofNullable(holder);
    }

    /** Returns the number of waiters in the lock's queue. */
    public int queueLength() {
        return queueLength;
    }

    /** Returns the call's {@code maxWait}. */
    public Duration waited() {
        return waited;
    }

    Duration delayLeft() {
        return delayLeft;
    }

    private static String heldBy(Holder holder) {
        return "is held by \"" + holder.owner() + "\" (fence " + holder.fence() + ")";
    }

    private static String obstacle(Json problem) {
        return problem.has("delay_ms")
                ? "is blocked for " + Limits.show(problem.duration("delay_ms")) + " because its previous holder lost it"
                : "has other waiters ahead of you";
    }

    private static String advice(Duration waited) {
        return waited.isZero()
                ? ". Set maxWait to wait for it."
                : ". Timed out after " + Limits.show(waited) + ": retry later, or increase maxWait.";
    }
}
