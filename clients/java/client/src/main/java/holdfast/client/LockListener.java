package holdfast.client;

import java.time.Duration;

/**
 * Observes a client's locks by their {@linkplain LockOptions#pattern pattern}, for metrics. Its methods must not block.
 */
public interface LockListener {
    /** A call got its lock. */
    default void onAcquired(String pattern, Duration waited) {}

    /** A call ended without its lock. */
    default void onNotAcquired(String pattern, Duration waited, Exception cause) {}

    /** A hold was closed or lost. */
    default void onEnded(String pattern, Duration held) {}

    /** A hold's work was told to stop. */
    default void onLost(String pattern, LossReason reason) {}
}
