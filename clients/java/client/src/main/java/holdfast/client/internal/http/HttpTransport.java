package holdfast.client.internal.http;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.lang.reflect.Method;
import java.net.ConnectException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.HttpResponse.BodySubscribers;
import java.time.Duration;
import java.util.Base64;
import java.util.concurrent.Flow;
import java.util.function.Consumer;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/**
 * The transport over the JDK's HTTP client.
 *
 * <p>It avoids {@code sendAsync}, which completes on the common pool: an application's parallel streams would delay
 * renewals.
 */
public final class HttpTransport implements Transport {
    private final @Nullable Supplier<SSLContext> tls;
    private final @Nullable Supplier<String> apiKey;
    private final Consumer<HttpClient.Builder> customizer;
    private @Nullable Pools pools;

    public HttpTransport(
            @Nullable Supplier<SSLContext> tls,
            @Nullable Supplier<String> apiKey,
            Consumer<HttpClient.Builder> customizer) {
        this.tls = tls;
        this.apiKey = apiKey;
        this.customizer = customizer;
        this.pools = open(tls == null ? null : tls.get());
    }

    @Override
    public Response send(Endpoint endpoint, Request request) throws IOException, InterruptedException {
        return exchange(endpoint, request, BodyHandlers.ofString(UTF_8));
    }

    @Override
    public Response stream(Endpoint endpoint, Request request, EventSink sink)
            throws IOException, InterruptedException {
        return exchange(endpoint, request, head -> {
            String type = head.headers().firstValue("Content-Type").orElse("");
            if (head.statusCode() != 200 || !type.startsWith("text/event-stream")) {
                return BodySubscribers.ofString(UTF_8);
            }
            sink.opened(head.headers().firstValueAsLong("Holdfast-Seq"));
            return BodySubscribers.fromLineSubscriber(new Lines(sink), lines -> "", UTF_8, null);
        });
    }

    @Override
    public synchronized void close() {
        if (pools != null) {
            pools.shutDown();
            pools = null;
        }
    }

    private Response exchange(Endpoint endpoint, Request request, BodyHandler<String> handler)
            throws IOException, InterruptedException {
        var message = HttpRequest.newBuilder(URI.create(endpoint.url() + request.path()));
        if (!request.body().isEmpty()) {
            message.header("Content-Type", "application/json");
            message.POST(HttpRequest.BodyPublishers.ofString(Json.write(request.body())));
        }
        String userInfo = endpoint.userInfo();
        if (apiKey != null) {
            message.header("Authorization", "Bearer " + apiKey.get());
        } else if (userInfo != null) {
            message.header("Authorization", "Basic " + Base64.getEncoder().encodeToString(userInfo.getBytes(UTF_8)));
        }
        Pools current = poolsFor(tls == null ? null : tls.get());
        HttpClient client = request.lane() == Lane.GENERAL ? current.general() : current.holders();
        HttpResponse<String> response = client.send(message.build(), handler);
        return new Response(response.statusCode(), Json.parse(response.body()));
    }

    /** New certificates need new connections. */
    private synchronized Pools poolsFor(@Nullable SSLContext context) throws IOException {
        Pools old = pools;
        if (old == null) {
            throw new ConnectException("the client is closed");
        }
        if (old.context() == context) {
            return old;
        }
        pools = open(context);
        old.shutDown();
        return pools;
    }

    private Pools open(@Nullable SSLContext context) {
        var builder = HttpClient.newBuilder()
                .version(HttpClient.Version.HTTP_1_1)
                .proxy(HttpClient.Builder.NO_PROXY)
                .connectTimeout(Duration.ofSeconds(6))
                // No body handler blocks, so the selector thread runs them and saves a thread switch.
                .executor(Runnable::run);
        if (context != null) {
            builder.sslContext(context);
        }
        customizer.accept(builder);
        return new Pools(context, builder.build(), builder.build());
    }

    /** Holders have a connection pool of their own, from which no waiter takes a connection. */
    private record Pools(@Nullable SSLContext context, HttpClient holders, HttpClient general) {
        void shutDown() {
            try {
                Method shutdown = HttpClient.class.getMethod("shutdown");
                shutdown.invoke(holders);
                shutdown.invoke(general);
            } catch (ReflectiveOperationException ignored) {
                // Before Java 21, the garbage collector closes an HTTP client.
            }
        }
    }

    /** The end of the stream needs no handling here, because it also ends the request. */
    private record Lines(EventSink sink) implements Flow.Subscriber<String> {
        @Override
        public void onSubscribe(Flow.Subscription subscription) {
            subscription.request(Long.MAX_VALUE);
        }

        @Override
        public void onNext(String line) {
            sink.line(line);
        }

        @Override
        public void onError(Throwable error) {}

        @Override
        public void onComplete() {}
    }
}
