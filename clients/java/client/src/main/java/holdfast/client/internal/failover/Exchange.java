package holdfast.client.internal.failover;

import holdfast.client.internal.failover.Outcome.Cause;
import holdfast.client.internal.failover.Outcome.Failure;
import holdfast.client.internal.http.Json;
import holdfast.client.internal.http.Lane;
import holdfast.client.internal.http.Transport;
import java.net.ConnectException;
import java.net.http.HttpConnectTimeoutException;
import java.nio.channels.UnresolvedAddressException;
import java.security.cert.CertificateException;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.SSLException;

/** Sends a request once, to one node. A worker thread runs it, and any thread may cancel it. */
public final class Exchange implements Runnable {
    private static final Pattern CERTIFICATE_ALERT =
            Pattern.compile("Received fatal alert: (\\w*certificate\\w*|unknown_ca|decrypt_error|access_denied)");

    /** Only a cluster that knows the hold or session responds with these codes. */
    private static final Set<String> PROOF_OF_CLUSTER =
            Set.of("lease_expired", "lease_released", "lease_forced", "session_expired");

    /** An exchange runs only once, so it must end even if there is no memory to describe its result. */
    private static final Failure UNPROCESSED = new Failure(Cause.UNKNOWN, "the client could not process the result");

    private final CompletableFuture<Outcome> outcome = new CompletableFuture<>();
    private final FutureTask<Transport.Response> task;
    private final Lane lane;
    private final long beganNanos = System.nanoTime();
    private final Predicate<Json> usable;
    private final long sent;

    Exchange(Lane lane, Callable<Transport.Response> send, Predicate<Json> usable, long sent) {
        this.task = new FutureTask<>(send) {
            @Override
            protected void set(Transport.Response response) {
                super.set(response);
                if (!isCancelled()) {
                    outcome.complete(classify(response));
                }
            }

            @Override
            protected void setException(Throwable error) {
                super.setException(error);
                if (!isCancelled()) {
                    outcome.complete(explain(error));
                }
            }
        };
        this.lane = lane;
        this.usable = usable;
        this.sent = sent;
    }

    public CompletableFuture<Outcome> outcome() {
        return outcome;
    }

    public void hangUp() {
        task.cancel(true);
        if (task.isCancelled()) {
            outcome.complete(Failure.SILENCE);
        }
    }

    @Override
    public void run() {
        try {
            task.run();
        } catch (Throwable e) {
            outcome.complete(UNPROCESSED);
        }
    }

    Lane lane() {
        return lane;
    }

    long sent() {
        return sent;
    }

    long beganNanos() {
        return beganNanos;
    }

    private Outcome classify(Transport.Response response) {
        int status = response.status();
        Json body = response.body();
        if (status == 200 && usable.test(body)) {
            return new Outcome.Success(body, sent);
        }
        if (status < 400 || body.text("code").isEmpty()) {
            return new Failure(Cause.UNKNOWN, "unexpected response with status " + status);
        }
        String detail = body.text("detail") + " (" + body.text("code") + ")";
        if (status == 408 || status == 429 || status == 503) {
            return new Failure(Cause.NO_EFFECT, detail, body.number("retry_after_ms"));
        }
        if (status < 500 && response.mayBeOtherCluster() && !PROOF_OF_CLUSTER.contains(body.text("code"))) {
            return new Failure(Cause.NO_EFFECT, "the last known address may now belong to another cluster: " + detail);
        }
        return status >= 500 ? new Failure(Cause.UNKNOWN, detail) : new Outcome.Refusal(body);
    }

    private static Failure explain(Throwable error) {
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            if (cause instanceof CertificateException) {
                return new Failure(Cause.CERTIFICATE, "the node's certificate was rejected: " + cause.getMessage());
            }
            Matcher alert = CERTIFICATE_ALERT.matcher(String.valueOf(cause.getMessage()));
            if (alert.find()) {
                return new Failure(
                        Cause.CERTIFICATE, "the node rejected the client's certificate (tls.crt): " + alert.group(1));
            }
            if (cause instanceof UnresolvedAddressException) {
                return new Failure(Cause.NO_EFFECT, "cannot resolve the host name");
            }
        }
        if (error instanceof ConnectException || error instanceof HttpConnectTimeoutException) {
            return new Failure(Cause.NO_EFFECT, Objects.requireNonNullElse(error.getMessage(), "cannot connect"));
        }
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            if (cause instanceof SSLException) {
                return new Failure(
                        Cause.UNKNOWN,
                        "TLS failed: " + cause.getMessage()
                                + " (if the node does not use TLS, begin its endpoint with http://)");
            }
        }
        return new Failure(Cause.UNKNOWN, error.toString());
    }
}
