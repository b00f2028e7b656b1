package holdfast.client.internal.http;

import java.net.InetAddress;
import java.net.URI;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.OptionalLong;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** The addresses of one endpoint's host name, and the one that is tried first. */
final class Routes {
    private final URI endpoint;
    private final boolean isLiteral;
    private final Consumer<Route> onGone;

    private List<InetAddress> addresses = List.of();
    private @Nullable InetAddress preferred;
    private OptionalLong movedNanos = OptionalLong.empty();

    /** {@code onGone} gets the route to each address that the name no longer resolves to. */
    Routes(Endpoint endpoint, Consumer<Route> onGone) {
        this.endpoint = URI.create(endpoint.url());
        this.isLiteral = String.valueOf(this.endpoint.getHost()).matches("[\\d.]+|\\[.*]");
        this.onGone = onGone;
    }

    String hostName() {
        return String.valueOf(endpoint.getHost());
    }

    boolean isLiteral() {
        return isLiteral;
    }

    /** Returns a route for each address, the preferred one first. The JDK resolves the name for the first address. */
    synchronized List<Route> byName() {
        return order(Route.BY_NAME);
    }

    /** Like {@link #byName}, but no route needs DNS. */
    synchronized List<Route> byAddress() {
        return order(new Route.ByAddress(endpoint, addresses.get(0)));
    }

    /** Prefers the next address. Tries that fail together move on only once. */
    synchronized void moveOn(long beganNanos) {
        if (addresses.size() > 1 && beganNanos - movedNanos.orElse(beganNanos) >= 0) {
            preferred = addresses.get((preferredIndex() + 1) % addresses.size());
            movedNanos = OptionalLong.of(System.nanoTime());
        }
    }

    /** Prefers this route, because the one before it has refused the connection. */
    synchronized void prefer(Route route) {
        preferred = route instanceof Route.ByAddress other ? other.address() : addresses.get(0);
    }

    synchronized boolean hasAddresses() {
        return !addresses.isEmpty();
    }

    synchronized void update(List<InetAddress> resolved) {
        for (InetAddress address : addresses) {
            if (!resolved.contains(address)) {
                onGone.accept(new Route.ByAddress(endpoint, address));
            }
        }
        addresses = resolved;
    }

    private List<Route> order(Route toFirstAddress) {
        var routes = new ArrayList<>(List.of(toFirstAddress));
        for (InetAddress address : addresses.subList(1, addresses.size())) {
            routes.add(new Route.ByAddress(endpoint, address));
        }
        Collections.rotate(routes, -preferredIndex());
        return routes;
    }

    private int preferredIndex() {
        return preferred == null ? 0 : Math.max(addresses.indexOf(preferred), 0);
    }
}
