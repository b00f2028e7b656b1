package holdfast.client.internal.http;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ProxySelector;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.util.List;
import java.util.function.Supplier;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLParameters;
import org.jspecify.annotations.Nullable;

/** A way to connect to an endpoint. */
interface Route {
    /** The JDK's default behaviour, which tries only the first address of a name. */
    Route BY_NAME = new Route() {};

    /** Changes the settings of an HTTP client that would otherwise be like {@code byName}. */
    default void configure(HttpClient.Builder builder, Supplier<HttpClient> byName) {}

    default HttpRequest direct(HttpRequest request) {
        return request;
    }

    /**
     * Connects to one specific address. Without TLS, the address is set as the proxy, which keeps the Host header. With
     * TLS it goes into the URL, and the handshake still uses the name.
     */
    record ByAddress(URI endpoint, InetAddress address) implements Route {
        @Override
        public void configure(HttpClient.Builder builder, Supplier<HttpClient> byName) {
            if (!hasTls()) {
                builder.proxy(ProxySelector.of(new InetSocketAddress(address, port())));
                return;
            }
            String name = endpoint.getHost().replaceFirst("\\.$", "");
            SSLParameters parameters = byName.get().sslParameters();
            parameters.setServerNames(List.of(new SNIHostName(name)));
            builder.sslParameters(parameters)
                    .sslContext(new NamedPeerContext(byName.get().sslContext(), name));
        }

        @Override
        public HttpRequest direct(HttpRequest request) {
            if (!hasTls()) {
                return request;
            }
            String literal = address.getHostAddress();
            String host = literal.contains(":") ? "[" + literal + "]" : literal;
            String path = request.uri().toString().substring(("https://" + endpoint.getRawAuthority()).length());
            var copy = HttpRequest.newBuilder(request, (name, value) -> true)
                    .uri(URI.create("https://" + host + ":" + port() + path));
            try {
                copy.header("Host", endpoint.getRawAuthority());
            } catch (IllegalArgumentException ignored) {
                // The JDK allows it only with jdk.httpclient.allowRestrictedHeaders=host. A node does not need it.
            }
            return copy.build();
        }

        // The generated method would keep the class loader in a JDK cache.
        @Override
        public boolean equals(@Nullable Object other) {
            return other instanceof ByAddress route && endpoint.equals(route.endpoint) && address.equals(route.address);
        }

        @Override
        public int hashCode() {
            return address.hashCode();
        }

        private boolean hasTls() {
            return endpoint.getScheme().equalsIgnoreCase("https");
        }

        private int port() {
            int standard = hasTls() ? 443 : 80;
            return endpoint.getPort() < 0 ? standard : endpoint.getPort();
        }
    }
}
