package holdfast.client;

import java.time.Duration;

/** A run was completed in this period of the job's {@linkplain LockOptions#onSchedule schedule} or interval. */
public final class AlreadyDoneException extends HoldfastException {
    private static final long serialVersionUID = 1;

    private final String owner;
    private final Duration nextIn;

    /** Creates the exception, for example for a mock in a test. */
    public AlreadyDoneException(String name, String owner, Duration nextIn) {
        super("\"%s\" was already completed by \"%s\"".formatted(name, owner) + describe(nextIn));
        this.owner = owner;
        this.nextIn = nextIn;
    }

    /** Returns who completed the run. */
    public String owner() {
        return owner;
    }

    /**
     * Returns the time until the next run may start. It is zero if the call waited for a run that outlasted its period.
     */
    public Duration nextIn() {
        return nextIn;
    }

    private static String describe(Duration nextIn) {
        return nextIn.isZero()
                ? ", and the next run is already due."
                : ". The next run may start in " + Limits.show(nextIn) + ".";
    }
}
