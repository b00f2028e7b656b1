package holdfast.client.internal.http;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLEncoder;
import java.util.Map;
import java.util.function.LongSupplier;
import org.jspecify.annotations.Nullable;

/**
 * A GET request, or a POST request if it has a body. Every API request is safe to retry.
 *
 * @param callBeganNanos the {@link System#nanoTime} of its call's first try
 * @param elapsedMs how long ago the application called, if the cluster needs that. A transport reads it for each send
 */
public record Request(
        Lane lane,
        String path,
        Map<String, Object> body,
        long callBeganNanos,
        @Nullable LongSupplier elapsedMs) {
    public Request(Lane lane, String path, Map<String, Object> body) {
        this(lane, path, body, System.nanoTime(), null);
    }

    public Request inCallSince(long nanoTime) {
        return new Request(lane, path, body, nanoTime, elapsedMs);
    }

    public Request reporting(LongSupplier elapsed) {
        return new Request(lane, path, body, callBeganNanos, elapsed);
    }

    public static Request get(String path) {
        return new Request(Lane.GENERAL, path, Map.of());
    }

    /** Puts the names "." and ".." into the query, because proxies remove them from a path. */
    public static String path(String collection, String name, String suffix) {
        if (name.equals(".") || name.equals("..")) {
            return "/v1/" + collection + "/-" + suffix + "?name=" + name;
        }
        return "/v1/" + collection + "/" + encode(name) + suffix;
    }

    public static String encode(String text) {
        return URLEncoder.encode(text, UTF_8).replace("+", "%20");
    }

    /** Omits the body, which has the token. */
    @Override
    public String toString() {
        return path;
    }
}
