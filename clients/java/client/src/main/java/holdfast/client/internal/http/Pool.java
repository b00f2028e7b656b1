package holdfast.client.internal.http;

import java.io.IOException;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandler;
import java.time.Duration;
import java.util.OptionalLong;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.function.LongSupplier;

/** One HTTP client. The JDK cannot drop a client's idle connections, so the whole client is replaced. */
final class Pool {
    private final LongSupplier nanoClock;
    private final long openedNanos;
    private final HttpClient client;

    /** The reference count: one per open request, plus one until the pool is retired. */
    private final AtomicInteger users = new AtomicInteger(1);

    private volatile boolean hasResponded;
    private volatile OptionalLong firstRequestNanos = OptionalLong.empty();

    Pool(Consumer<HttpClient.Builder> settings, LongSupplier nanoClock) {
        this.nanoClock = nanoClock;
        this.openedNanos = nanoClock.getAsLong();
        var builder = HttpClient.newBuilder()
                .version(HttpClient.Version.HTTP_1_1)
                .proxy(HttpClient.Builder.NO_PROXY)
                .connectTimeout(Duration.ofSeconds(6))
                // No body handler blocks, so the selector thread runs them and saves a thread switch.
                .executor(Runnable::run);
        settings.accept(builder);
        client = builder.build();
    }

    HttpClient client() {
        return client;
    }

    HttpResponse<String> send(HttpRequest request, BodyHandler<String> handler)
            throws IOException, InterruptedException {
        if (firstRequestNanos.isEmpty()) {
            firstRequestNanos = OptionalLong.of(nanoClock.getAsLong());
        }
        HttpResponse<String> response = client.send(request, handler);
        hasResponded = true;
        return response;
    }

    /**
     * Whether the pool may be why a try that began at this time has failed. It may have stale connections, or its
     * selector thread may have died. A pool without any response first gets time for slow handshakes.
     */
    boolean mayHaveFailedTryFrom(long nanoTime) {
        long now = nanoClock.getAsLong();
        long usedMs = TimeUnit.NANOSECONDS.toMillis(now - firstRequestNanos.orElse(now));
        return (hasResponded || usedMs > Transport.RESPONSE_MAX_MS) && nanoTime - openedNanos >= 0;
    }

    void retain() {
        users.incrementAndGet();
    }

    /** The last user closes the connections. */
    void release() {
        if (users.decrementAndGet() == 0) {
            client.shutdown();
        }
    }
}
