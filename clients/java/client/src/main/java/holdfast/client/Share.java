package holdfast.client;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** The part of a lock that a hold occupies. Without a semaphore, permits and limit are 0. */
record Share(boolean shared, int permits, int limit) {
    static final Share EXCLUSIVE = new Share(false, 0, 0);

    Share {
        if (shared && permits > 0) {
            throw new IllegalArgumentException("A shared hold cannot have permits; choose one of the two options");
        }
    }

    Share asShared() {
        return new Share(true, permits, limit);
    }

    Share withPermits(int wanted, int total) {
        Limits.count("limit", total, 1_000_000);
        return new Share(shared, Limits.count("permits", wanted, total), total);
    }

    boolean fitsBeside(List<Share> others) {
        if (permits > 0 && others.stream().allMatch(it -> it.permits > 0)) {
            return permits + others.stream().mapToInt(Share::permits).sum() <= limit;
        }
        return others.stream().allMatch(it -> shared && it.shared);
    }

    // The generated method would keep the class loader in a JDK cache.
    @Override
    public boolean equals(@Nullable Object other) {
        return other instanceof Share share
                && shared == share.shared
                && permits == share.permits
                && limit == share.limit;
    }

    @Override
    public int hashCode() {
        return Objects.hash(shared, permits, limit);
    }

    Map<String, Object> fields() {
        if (shared) {
            return Map.of("mode", "shared");
        }
        return permits > 0 ? Map.of("permits", permits, "limit", limit) : Map.of();
    }
}
