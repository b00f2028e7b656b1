package holdfast.client.internal.http;

import java.net.InetAddress;
import java.net.URI;
import java.net.URISyntaxException;
import java.net.UnknownHostException;
import java.util.List;
import java.util.Objects;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/** A node's base URL. A user and password for a proxy are kept apart, so that no message shows them. */
public record Endpoint(String url, @Nullable String userInfo) {
    /** Which of the endpoints without a scheme use TLS. */
    public enum DefaultTls {
        NEVER,
        EXCEPT_LOOPBACK,
        ALWAYS
    }

    /** Parses endpoints that are separated by commas or white space. */
    public static List<Endpoint> parseAll(String text, DefaultTls defaultTls) {
        List<Endpoint> endpoints = Pattern.compile("[,\\s]+")
                .splitAsStream(text)
                .filter(it -> !it.isEmpty())
                .map(it -> it.contains("://") ? parse(it) : parseWithoutScheme(it, defaultTls))
                .distinct()
                .toList();
        if (endpoints.isEmpty()) {
            throw new IllegalArgumentException("endpoints must list at least one node, such as http://127.0.0.1:7101");
        }
        return endpoints;
    }

    private static Endpoint parseWithoutScheme(String text, DefaultTls defaultTls) {
        Endpoint plain = parse("http://" + text);
        boolean isPlain =
                defaultTls == DefaultTls.NEVER || (defaultTls == DefaultTls.EXCEPT_LOOPBACK && plain.isLoopback());
        return isPlain ? plain : parse("https://" + text);
    }

    /** Never resolves a name, because DNS must not decide whether a credential is encrypted. */
    private boolean isLoopback() {
        String host = String.valueOf(URI.create(url).getHost());
        if (!host.startsWith("[")) {
            return host.matches("(?i)localhost|127(\\.\\d+){3}");
        }
        try {
            return InetAddress.getByName(host).isLoopbackAddress();
        } catch (UnknownHostException e) {
            return false; // The address has the zone of an unknown interface.
        }
    }

    private static Endpoint parse(String text) {
        String url = text.replaceFirst("://.*@", "://").replaceFirst("/+$", "");
        String advice = "The endpoint " + url + " must look like http://127.0.0.1:7101";
        if (url.matches("\\w+://\\d+=.*")) {
            throw new IllegalArgumentException(
                    advice + ": ID=HOST:PORT is a peer address, and clients need the client port");
        }
        URI uri;
        try {
            uri = new URI(text).parseServerAuthority();
        } catch (URISyntaxException e) {
            throw new IllegalArgumentException(advice + ": " + e.getReason());
        }
        if (!url.matches("(?i)https?://[^?#]+") || uri.getHost() == null || uri.getPort() > 65_535) {
            throw new IllegalArgumentException(advice);
        }
        return new Endpoint(url, uri.getUserInfo());
    }

    @Override
    public String toString() {
        return url;
    }

    // The generated method would keep the class loader in a JDK cache.
    @Override
    public boolean equals(@Nullable Object other) {
        return other instanceof Endpoint endpoint
                && url.equals(endpoint.url)
                && Objects.equals(userInfo, endpoint.userInfo);
    }

    @Override
    public int hashCode() {
        return url.hashCode();
    }
}
