package holdfast.client.internal.http;

import java.net.ConnectException;
import java.net.InetAddress;
import java.net.URI;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.OptionalLong;
import org.jspecify.annotations.Nullable;

/** The addresses of one endpoint's host name, and the one that is tried first. */
final class Routes {
    private final URI endpoint;
    private List<InetAddress> addresses = List.of();
    private @Nullable InetAddress preferred;
    private OptionalLong movedNanos = OptionalLong.empty();

    Routes(Endpoint endpoint) {
        this.endpoint = URI.create(endpoint.url());
    }

    /** Returns a route for each address, the preferred one first. */
    List<Route> resolve() throws ConnectException {
        try {
            return order(List.of(InetAddress.getAllByName(endpoint.getHost())));
        } catch (UnknownHostException e) {
            throw new ConnectException("the host name is unknown");
        }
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

    private synchronized List<Route> order(List<InetAddress> resolved) {
        addresses = resolved;
        var routes = new ArrayList<>(List.of(Route.BY_NAME));
        for (InetAddress address : resolved.subList(1, resolved.size())) {
            routes.add(new Route.ByAddress(endpoint, address));
        }
        Collections.rotate(routes, -preferredIndex());
        return routes;
    }

    private int preferredIndex() {
        return preferred == null ? 0 : Math.max(addresses.indexOf(preferred), 0);
    }
}
