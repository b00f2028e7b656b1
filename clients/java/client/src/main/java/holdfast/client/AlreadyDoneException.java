package holdfast.client;

import holdfast.client.internal.http.Json;
import java.time.Duration;

/** A run was completed in this {@linkplain LockOptions#oncePer interval}. */
public final class AlreadyDoneException extends HoldfastException {
    private static final long serialVersionUID = 1;

    private final String owner;
    private final Duration nextIn;

    AlreadyDoneException(String name, Json problem) {
        super("\"%s\" was already done by \"%s\". The next run may start in %s."
                .formatted(name, problem.text("owner"), Limits.show(problem.duration("next_in_ms"))));
        this.owner = problem.text("owner");
        this.nextIn = problem.duration("next_in_ms");
    }

    /** Returns who completed the run. */
    public String owner() {
        return owner;
    }

    /** Returns the time until the next run may start. */
    public Duration nextIn() {
        return nextIn;
    }
}
