package holdfast.client;

import static java.util.Objects.requireNonNull;

import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.concurrent.SystemClock;
import holdfast.client.internal.credentials.ApiKey;
import holdfast.client.internal.credentials.CertificateDirectory;
import holdfast.client.internal.failover.Cluster;
import holdfast.client.internal.http.Endpoint;
import holdfast.client.internal.http.Endpoint.DefaultTls;
import holdfast.client.internal.http.HttpTransport;
import holdfast.client.internal.http.Transport;
import holdfast.client.internal.memory.MemoryTransport;
import java.net.http.HttpClient;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.LongSupplier;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** The settings of a {@link Holdfast} client. An invalid setting throws {@link IllegalArgumentException}. */
public final class HoldfastBuilder {
    private final List<LockListener> listeners = new ArrayList<>();
    private Map<String, String> environment = System.getenv();
    private @Nullable String endpoints;
    private @Nullable String owner;
    private @Nullable Supplier<SSLContext> tls;
    private @Nullable Supplier<String> apiKey;
    private Consumer<HttpClient.Builder> httpCustomizer = builder -> {};
    private LongSupplier nanoClock = new SystemClock();
    private long ttlMs = 30_000;
    private long timeoutMs = 10_000;
    private long longPollMs = 25_000;
    private int maxWaitingRequests = 64;
    private Duration shutdownTimeout = Duration.ofSeconds(10);

    HoldfastBuilder() {}

    /**
     * Sets the URLs of all nodes. Without a scheme, an endpoint uses HTTPS if there are certificates, or if there is an
     * {@link #apiKey} and the host is not a loopback address or localhost. Default: {@code HOLDFAST_ENDPOINTS}, or
     * 127.0.0.1:7101.
     */
    public HoldfastBuilder endpoints(String... urls) {
        endpoints = String.join(",", urls);
        return this;
    }

    /**
     * Sets the directory with ca.crt, and optionally tls.crt, tls.key and revoked.crl. They are reloaded when they
     * change. Default: {@code HOLDFAST_CERTS}, or the JVM's CAs.
     */
    public HoldfastBuilder certs(Path directory) {
        return sslContext(CertificateDirectory.open(directory));
    }

    /**
     * Replaces {@link #certs}. The supplier is called for each request, and must return the same context until the
     * certificates change.
     */
    public HoldfastBuilder sslContext(Supplier<SSLContext> context) {
        tls = requireNonNull(context, "context");
        return this;
    }

    /** Sets an API key or identity token. Default: {@code HOLDFAST_API_KEY}. */
    public HoldfastBuilder apiKey(String key) {
        apiKey = ApiKey.of(key);
        return this;
    }

    /**
     * Reads the {@link #apiKey} from a file, which is reloaded when it changes. Default: {@code HOLDFAST_API_KEY_FILE}.
     */
    public HoldfastBuilder apiKeyFile(Path file) {
        apiKey = ApiKey.fromFile(file);
        return this;
    }

    /**
     * Sets the prefix of default owner labels, to which the client appends a number. Default: {@code HOLDFAST_OWNER},
     * or HOST:PID.
     */
    public HoldfastBuilder owner(String label) {
        owner = Limits.owner(label);
        return this;
    }

    /** Sets the {@linkplain LockOptions#ttl TTL} of locks that do not specify one. Default: 30 s. */
    public HoldfastBuilder ttl(Duration ttl) {
        ttlMs = Limits.ttl(ttl);
        return this;
    }

    /** Sets how long a request is retried before it fails. Default: 10 s. */
    public HoldfastBuilder timeout(Duration timeout) {
        timeoutMs = Limits.timeout("timeout", timeout);
        return this;
    }

    /**
     * Sets how often a waiting request is sent again. Keep it below your load balancer's idle timeout. Default: 25 s.
     */
    public HoldfastBuilder longPoll(Duration interval) {
        longPollMs = Limits.millis("longPoll", interval, 1000, 570_000);
        return this;
    }

    /**
     * Sets how many calls wait in the cluster, with up to two connections each. A quarter may wait for the same lock.
     * Further calls wait in the client. Default: 64.
     */
    public HoldfastBuilder maxWaitingRequests(int count) {
        maxWaitingRequests = Limits.count("maxWaitingRequests", count, 10_000);
        return this;
    }

    /** Sets how long {@link Holdfast#close()} waits for open holds. Default: 10 s. */
    public HoldfastBuilder shutdownTimeout(Duration timeout) {
        shutdownTimeout = Duration.ofMillis(Limits.span("shutdownTimeout", timeout));
        return this;
    }

    /** Adds a listener, for metrics. */
    public HoldfastBuilder listener(LockListener listener) {
        listeners.add(requireNonNull(listener, "listener"));
        return this;
    }

    /** Adjusts the HTTP clients after their TLS is set up. They use no proxy unless one is set here. */
    public HoldfastBuilder httpClient(Consumer<HttpClient.Builder> customizer) {
        httpCustomizer = httpCustomizer.andThen(customizer);
        return this;
    }

    /**
     * Uses these environment variables instead of those of the process. Pass an empty map to ignore the environment.
     */
    public HoldfastBuilder environment(Map<String, String> variables) {
        environment = Map.copyOf(variables);
        return this;
    }

    /** Replaces the monotonic clock, in nanoseconds. A test can advance it to simulate a lost lock. */
    public HoldfastBuilder nanoClock(LongSupplier clock) {
        nanoClock = requireNonNull(clock, "clock");
        return this;
    }

    /** Returns the client, which connects on first use. */
    public Holdfast build() {
        Supplier<SSLContext> context = Optional.ofNullable(tls)
                .or(() -> variable("HOLDFAST_CERTS").map(Path::of).map(CertificateDirectory::open))
                .orElse(null);
        Supplier<String> key = Optional.ofNullable(apiKey)
                .or(() -> variable("HOLDFAST_API_KEY_FILE").map(Path::of).map(ApiKey::fromFile))
                .or(() -> variable("HOLDFAST_API_KEY").map(ApiKey::of))
                .orElse(null);
        String urls =
                endpoints != null ? endpoints : variable("HOLDFAST_ENDPOINTS").orElse("127.0.0.1:7101");
        DefaultTls withoutCerts = key == null ? DefaultTls.NEVER : DefaultTls.EXCEPT_LOOPBACK;
        List<Endpoint> nodes = Endpoint.parseAll(urls, context == null ? withoutCerts : DefaultTls.ALWAYS);
        return build(nodes, new HttpTransport(nodes, context, key, httpCustomizer));
    }

    /** A client of an {@link InMemoryCluster} has no {@link CrashWait}, which would make tests sleep. */
    Holdfast build(List<Endpoint> nodes, Transport transport) {
        String label = owner != null ? owner : variable("HOLDFAST_OWNER").orElseGet(Owners::ofProcess);
        var settings = new Settings(
                Owners.prefix(label),
                ttlMs,
                longPollMs,
                !(transport instanceof MemoryTransport),
                maxWaitingRequests,
                shutdownTimeout,
                variable("HOLDFAST_HOLDS").orElse(""),
                List.copyOf(listeners));
        return new Holdfast(new Cluster(nodes, transport, new Scheduler(nanoClock), timeoutMs), settings);
    }

    private Optional<String> variable(String name) {
        return Optional.ofNullable(environment.get(name)).filter(it -> !it.isBlank());
    }
}
