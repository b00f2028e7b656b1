package holdfast.client.internal.http;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.ConnectException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.HttpResponse.BodySubscribers;
import java.util.ArrayDeque;
import java.util.Base64;
import java.util.List;
import java.util.concurrent.Flow;
import java.util.function.Consumer;
import java.util.function.LongSupplier;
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
    private final Pools pools;
    private final Resolver resolver;

    public HttpTransport(
            List<Endpoint> endpoints,
            @Nullable Supplier<SSLContext> tls,
            @Nullable Supplier<String> apiKey,
            Consumer<HttpClient.Builder> customizer) {
        this.tls = tls;
        this.apiKey = apiKey;
        this.pools = new Pools(tls == null ? null : tls.get(), customizer, System::nanoTime);
        this.resolver = new Resolver(endpoints, pools::retire);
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
    public void avoidAddress(Endpoint endpoint, long beganNanos) {
        resolver.routesTo(endpoint).moveOn(beganNanos);
    }

    @Override
    public void avoidConnections(Lane lane, long beganNanos) {
        pools.retire(lane, beganNanos);
    }

    @Override
    public void close() {
        resolver.close();
        pools.close();
    }

    private Response exchange(Endpoint endpoint, Request request, BodyHandler<String> handler)
            throws IOException, InterruptedException {
        // A proxy resolves the name itself.
        Resolver.Choice choice = pools.hasProxy() ? Resolver.Choice.BY_NAME : resolver.resolve(endpoint, request);
        var untried = new ArrayDeque<>(choice.routes());
        while (true) {
            Route route = untried.remove();
            Pool pool = pools.retain(request.lane(), route, tls == null ? null : tls.get());
            try {
                HttpResponse<String> response = pool.send(route.direct(message(endpoint, request)), handler);
                return new Response(response.statusCode(), Json.parse(response.body()), choice.isGuess());
            } catch (ConnectException e) {
                if (untried.isEmpty()) {
                    throw e;
                }
                resolver.routesTo(endpoint).prefer(untried.element());
            } finally {
                pool.release();
            }
        }
    }

    private HttpRequest message(Endpoint endpoint, Request request) {
        var message = HttpRequest.newBuilder(URI.create(endpoint.url() + request.path()));
        if (!request.body().isEmpty()) {
            message.header("Content-Type", "application/json");
            message.POST(HttpRequest.BodyPublishers.ofString(Json.write(request.body())));
        }
        LongSupplier elapsedMs = request.elapsedMs();
        if (elapsedMs != null) {
            message.header("Holdfast-Elapsed-Ms", Long.toString(elapsedMs.getAsLong()));
        }
        String userInfo = endpoint.userInfo();
        if (apiKey != null) {
            message.header("Authorization", "Bearer " + apiKey.get());
        } else if (userInfo != null) {
            message.header("Authorization", "Basic " + Base64.getEncoder().encodeToString(userInfo.getBytes(UTF_8)));
        }
        return message.build();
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
