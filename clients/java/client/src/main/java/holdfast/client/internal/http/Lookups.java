package holdfast.client.internal.http;

import holdfast.client.internal.concurrent.Futures;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.security.Security;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** The DNS lookups of one host name. They can hang and cannot be cancelled, so only one runs at a time. */
final class Lookups {
    /** How long a holder waits for a lookup before it uses the last known addresses. */
    private static final Duration SLOW = Duration.ofMillis(200);

    private static final Duration LATE_RESULT_AGE_MAX = Duration.ofSeconds(10);
    private static final Duration REFRESH_AFTER = Duration.ofMinutes(1);
    private static final Duration RETRY_AFTER = Duration.ofSeconds(5);

    private final String name;
    private final Executor threads;
    private final Consumer<List<InetAddress>> onResolved;
    private @Nullable Lookup pending;
    private @Nullable Lookup last;

    Lookups(String name, Executor threads, Consumer<List<InetAddress>> onResolved) {
        this.name = name;
        this.threads = threads;
        this.onResolved = onResolved;
    }

    /** Whether the JVM caches successful lookups, as it does by default. */
    static boolean areCached() {
        String ttl = Security.getProperty("networkaddress.cache.ttl");
        return !"0".equals(ttl != null ? ttl.strip() : System.getProperty("sun.net.inetaddr.ttl"));
    }

    /** Returns the lookup for a try. A slow result also serves the later tries of a call that was waiting for it. */
    synchronized Lookup forCall(long callBeganNanos) {
        return last != null && last.hasSucceeded() && last.wasSlow() && last.hasEndedSince(callBeganNanos)
                ? last
                : start();
    }

    synchronized void startUnlessEndedSince(long callBeganNanos) {
        if (last == null || !last.hasEndedSince(callBeganNanos)) {
            start();
        }
    }

    /** Starts a lookup if the last result is old. */
    synchronized void refresh() {
        if (last == null || last.isOlderThan(last.hasSucceeded() ? REFRESH_AFTER : RETRY_AFTER)) {
            start();
        }
    }

    private synchronized Lookup start() {
        if (pending != null) {
            return pending;
        }
        var lookup = new Lookup();
        try {
            threads.execute(() -> run(lookup));
            pending = lookup;
        } catch (RejectedExecutionException clientIsClosed) {
            finish(lookup, false);
        }
        return lookup;
    }

    private void run(Lookup lookup) {
        boolean isResolved = false;
        try {
            onResolved.accept(List.of(InetAddress.getAllByName(name)));
            isResolved = true;
        } catch (UnknownHostException ignored) {
            // The requests that wait for this lookup report the failure.
        } finally {
            finish(lookup, isResolved);
        }
    }

    private synchronized void finish(Lookup lookup, boolean isResolved) {
        pending = null;
        last = lookup;
        lookup.endedNanos = System.nanoTime();
        lookup.isResolved.complete(isResolved);
    }

    /** One lookup, which any number of requests may wait for. */
    static final class Lookup {
        private final long beganNanos = System.nanoTime();
        private final CompletableFuture<Boolean> isResolved = new CompletableFuture<>();
        private volatile long endedNanos;

        /** Waits until the lookup ends or turns out to be slow, and returns whether it was quick. */
        boolean awaitQuickResult() throws InterruptedException {
            return await(SLOW.minusNanos(System.nanoTime() - beganNanos)) && !wasSlow();
        }

        boolean await(Duration timeout) throws InterruptedException {
            return isResolved.isDone() || Futures.await(isResolved, timeout);
        }

        boolean hasSucceeded() {
            return isResolved.getNow(false);
        }

        private boolean wasSlow() {
            return endedNanos - beganNanos >= SLOW.toNanos();
        }

        private boolean hasEndedSince(long callBeganNanos) {
            return endedNanos - callBeganNanos >= 0 && !isOlderThan(LATE_RESULT_AGE_MAX);
        }

        private boolean isOlderThan(Duration age) {
            return System.nanoTime() - endedNanos >= age.toNanos();
        }
    }
}
