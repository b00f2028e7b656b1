package holdfast.client.internal.http;

import java.net.ConnectException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.Consumer;
import java.util.stream.Collectors;

/**
 * Looks up host names in the background, so that a lookup outlives the try that began it.
 *
 * <p>An acquire needs a fresh lookup, because a remembered address may now belong to another cluster. Holders cannot
 * wait for slow DNS, so they fall back to the last known addresses.
 */
final class Resolver {
    /** How long a try waits for a lookup. It is less than the try's timeout, so that the error names the cause. */
    private static final Duration TRY_WAIT = Duration.ofMillis(800);

    private final ExecutorService threads = Executors.newCachedThreadPool(task -> {
        var thread = new Thread(null, task, "holdfast-dns", 0, false);
        thread.setDaemon(true);
        return thread;
    });
    private final Map<Endpoint, Host> hosts;

    private record Host(Lookups lookups, Routes routes) {}

    /**
     * A route for each address of an endpoint, the preferred one first.
     *
     * @param isGuess whether these are remembered addresses, which DNS has not confirmed
     */
    record Choice(List<Route> routes, boolean isGuess) {
        static final Choice BY_NAME = new Choice(List.of(Route.BY_NAME), false);
    }

    /** {@code onGone} gets the route to each address that a name no longer resolves to. */
    Resolver(List<Endpoint> endpoints, Consumer<Route> onGone) {
        hosts = endpoints.stream().collect(Collectors.toUnmodifiableMap(it -> it, it -> {
            var routes = new Routes(it, onGone);
            return new Host(new Lookups(routes.hostName(), threads, routes::update), routes);
        }));
    }

    Routes routesTo(Endpoint endpoint) {
        return host(endpoint).routes();
    }

    Choice resolve(Endpoint endpoint, Request request) throws ConnectException, InterruptedException {
        Host host = host(endpoint);
        long began = System.nanoTime();
        // All endpoints must be known before a holder has to fail over without DNS.
        hosts.values().stream()
                .filter(it -> !it.routes().isLiteral())
                .forEach(it -> it.lookups().refresh());
        if (host.routes().isLiteral()) {
            return Choice.BY_NAME;
        }
        Lookups.Lookup lookup = host.lookups().forCall(request.callBeganNanos());
        boolean isQuick = lookup.awaitQuickResult();
        if (!isQuick) {
            // The next try goes to another endpoint, and should not have to start from the beginning.
            hosts.values().stream()
                    .filter(it -> !it.routes().isLiteral())
                    .forEach(it -> it.lookups().startUnlessEndedSince(request.callBeganNanos()));
        }
        if (request.lane() != Lane.GENERAL && host.routes().hasAddresses() && !lookup.hasSucceeded()) {
            return new Choice(host.routes().byAddress(), true);
        }
        if (!lookup.await(TRY_WAIT.minusNanos(System.nanoTime() - began))) {
            throw new ConnectException("cannot resolve the host name: the DNS lookup has not finished");
        }
        if (!lookup.hasSucceeded()) {
            throw new ConnectException("cannot resolve the host name");
        }
        // The JDK resolves the name once more, which without its cache would take as long again.
        Routes routes = host.routes();
        return new Choice(isQuick || Lookups.areCached() ? routes.byName() : routes.byAddress(), false);
    }

    void close() {
        threads.shutdown();
    }

    private Host host(Endpoint endpoint) {
        return Objects.requireNonNull(hosts.get(endpoint));
    }
}
