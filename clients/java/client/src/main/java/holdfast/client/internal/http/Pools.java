package holdfast.client.internal.http;

import java.net.ConnectException;
import java.net.http.HttpClient;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.BiPredicate;
import java.util.function.Consumer;
import java.util.function.LongSupplier;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** A client's connection pools. Renewals and releases have separate pools, so waiters cannot take their connections. */
final class Pools {
    private final Consumer<HttpClient.Builder> customizer;
    private final LongSupplier nanoClock;
    private final Map<Key, Pool> pools = new HashMap<>();
    private final boolean hasProxy;
    private @Nullable SSLContext context;
    private boolean isClosed;

    private record Key(Lane lane, Route route) {
        Key {
            lane = lane == Lane.RELEASE ? Lane.RENEWAL : lane;
        }

        // The generated method would keep the class loader in a JDK cache.
        @Override
        public boolean equals(@Nullable Object other) {
            return other instanceof Key key && lane == key.lane && route.equals(key.route);
        }

        @Override
        public int hashCode() {
            return 31 * lane.hashCode() + route.hashCode();
        }
    }

    Pools(@Nullable SSLContext context, Consumer<HttpClient.Builder> customizer, LongSupplier nanoClock) {
        this.context = context;
        this.nanoClock = nanoClock;
        this.customizer = customizer;
        this.hasProxy = !byName().proxy().equals(Optional.of(HttpClient.Builder.NO_PROXY));
        get(new Key(Lane.RENEWAL, Route.BY_NAME)); // The first renewal must not wait for this.
        // This only links the code, which a full heap could break for good.
        retire(Lane.RENEWAL, nanoClock.getAsLong());
    }

    boolean hasProxy() {
        return hasProxy;
    }

    /** Returns a pool, which the caller must release. New certificates need new connections. */
    synchronized Pool retain(Lane lane, Route route, @Nullable SSLContext current) throws ConnectException {
        if (isClosed) {
            throw new ConnectException("the client is closed");
        }
        if (!Objects.equals(context, current)) {
            context = current;
            retireAll();
        }
        Pool pool = get(new Key(lane, route));
        pool.retain();
        return pool;
    }

    /** Retires the lane's pools that may be why a try from that time has failed. */
    void retire(Lane lane, long nanoTime) {
        retireIf((key, pool) -> key.equals(new Key(lane, key.route())) && pool.mayHaveFailedTryFrom(nanoTime));
    }

    /** Retires the pools of a route that is no longer used. Each has a thread. */
    void retire(Route route) {
        retireIf((key, pool) -> key.route().equals(route));
    }

    synchronized void close() {
        isClosed = true;
        retireAll();
    }

    private void retireAll() {
        retireIf((key, pool) -> true);
    }

    private synchronized void retireIf(BiPredicate<Key, Pool> isRetired) {
        Map.copyOf(pools).forEach((key, pool) -> {
            if (isRetired.test(key, pool)) {
                pools.remove(key);
                pool.release();
            }
        });
    }

    private HttpClient byName() {
        return get(new Key(Lane.GENERAL, Route.BY_NAME)).client();
    }

    private Pool get(Key key) {
        Pool pool = pools.get(key);
        if (pool == null) {
            pool = new Pool(builder -> configure(builder, key.route()), nanoClock);
            pools.put(key, pool);
        }
        return pool;
    }

    private void configure(HttpClient.Builder builder, Route route) {
        if (context != null) {
            builder.sslContext(context);
        }
        customizer.accept(builder);
        route.configure(builder, this::byName);
    }
}
