package holdfast.client.internal.concurrent;

import static java.lang.System.Logger.Level.WARNING;

import org.jspecify.annotations.Nullable;

/** Logs warnings, and never throws. The log handlers belong to the application, and may fail in any way. */
public final class Log {
    private static final System.Logger LOG = System.getLogger("holdfast");

    private Log() {}

    public static void warn(String message) {
        warn(message, null);
    }

    public static void warn(String message, @Nullable Throwable cause) {
        try {
            LOG.log(WARNING, message, cause);
        } catch (Throwable ignored) {
            // There is nowhere else to report it.
        }
    }
}
