package holdfast.client;

import holdfast.client.internal.failover.Outcome;
import holdfast.client.internal.http.Json;
import java.time.Duration;
import java.util.Optional;
import java.util.Set;

/** Turns the outcomes of requests into exceptions. */
final class Errors {
    private static final Set<String> BUSY_CODES = Set.of("held", "wait_timeout", "queue_full");

    private Errors() {}

    static Outcome.Success successOf(Outcome outcome) {
        if (outcome instanceof Outcome.Success response) {
            return response;
        }
        throw of(outcome);
    }

    static Outcome.Success grantOf(Outcome outcome, Target target, long waitMs) {
        if (!(outcome instanceof Outcome.Refusal refusal)) {
            return successOf(outcome);
        }
        Json problem = refusal.problem();
        if (isBusy(outcome)) {
            throw new LockBusyException(
                    problem.has("name") ? problem.text("name") : target.name(), problem, Duration.ofMillis(waitMs));
        }
        Optional<LossReason> loss = LossReason.of(outcome);
        throw switch (outcome.code()) {
            case "deadlock" ->
                new DeadlockException(
                        problem.texts("cycle"), "release these locks, and acquire them together with lockAll");
            case "already_done" ->
                new AlreadyDoneException(target.name(), problem.text("owner"), problem.duration("next_in_ms"));
            default -> loss.isPresent() ? new LockLostException(target, 0, loss.get(), "") : of(outcome);
        };
    }

    static HoldfastException of(Outcome outcome) {
        if (outcome instanceof Outcome.Failure failure) {
            return failure.cause() == Outcome.Cause.CERTIFICATE
                    ? new AccessRefusedException("certificate", failure.detail())
                    : new UnreachableException(failure.detail(), failure.mayHaveHappened());
        }
        return switch (outcome.code()) {
            case "unauthenticated", "forbidden" -> new AccessRefusedException(outcome.code(), describe(outcome));
            default -> new RefusedException(outcome.code(), describe(outcome));
        };
    }

    static boolean isBusy(Outcome outcome) {
        return BUSY_CODES.contains(outcome.code());
    }

    /** Describes the error, or returns "" for a successful response. */
    static String describe(Outcome outcome) {
        if (outcome instanceof Outcome.Refusal refusal) {
            return refusal.problem().text("detail") + " (" + outcome.code() + ")";
        }
        return outcome instanceof Outcome.Failure failure ? failure.detail() : "";
    }
}
