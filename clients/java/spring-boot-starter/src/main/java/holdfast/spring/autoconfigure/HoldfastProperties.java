package holdfast.spring.autoconfigure;

import java.time.Duration;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The {@code holdfast.*} properties.
 *
 * @param endpoints URLs of all nodes. Without a scheme, HTTPS if there are certificates, or an API key and a host other
 *     than loopback.
 * @param certs Directory with ca.crt, and optionally tls.crt, tls.key and revoked.crl. Reloaded when it changes.
 * @param ssl TLS from an SSL bundle.
 * @param apiKey API key or identity token.
 * @param apiKeyFile File with the API key or identity token. Reloaded when it changes. Overrides api-key.
 * @param owner Owner label of this instance, which other clients can see. HOST:PID by default.
 * @param ttl How long a lock outlives a crashed instance. It does not limit the work.
 * @param maxWait How long a Locked method waits for its lock.
 * @param timeout How long a request is retried before it fails.
 * @param longPoll How often a waiting request is sent again. Keep it below the load balancer's idle timeout.
 * @param maxWaitingRequests How many calls wait in the cluster. Further calls wait in the client.
 * @param shutdownTimeout How long running work may continue at shutdown, and then how long it may take to stop.
 * @param shedlock ShedLock's lock provider.
 * @param lockRegistry Spring Integration's lock registry.
 */
@ConfigurationProperties("holdfast")
public record HoldfastProperties(
        @DefaultValue("127.0.0.1:7101") List<String> endpoints,
        @Nullable String certs,
        @DefaultValue Ssl ssl,
        @Nullable String apiKey,
        @Nullable String apiKeyFile,
        @Nullable String owner,
        @DefaultValue("10s") Duration ttl,
        @DefaultValue("30s") Duration maxWait,
        @DefaultValue("10s") Duration timeout,
        @DefaultValue("25s") Duration longPoll,
        @DefaultValue("64") int maxWaitingRequests,
        @DefaultValue("10s") Duration shutdownTimeout,
        @DefaultValue Names shedlock,
        @DefaultValue Names lockRegistry) {

    /** Omits the credentials. */
    @Override
    public String toString() {
        return "HoldfastProperties";
    }

    /**
     * TLS from an SSL bundle.
     *
     * @param bundle Name of the SSL bundle. Overrides certs.
     */
    public record Ssl(@Nullable String bundle) {}

    /**
     * The names of a library's locks.
     *
     * @param prefix Prefix for each lock name, such as "billing/". It separates applications that share a cluster.
     */
    public record Names(@DefaultValue("") String prefix) {}
}
