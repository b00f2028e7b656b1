package holdfast.client.internal.memory;

import holdfast.client.internal.http.Json;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.OptionalLong;

/** A token's wait for one lock, and then its hold. */
final class Claim {
    /** Only a node can parse a schedule, so each counts as an interval of a minute, less its tolerance. */
    private static final long SCHEDULE_PERIOD_MS = 45_000;

    final String name;
    final Json request;
    /** The part of the request that has the mode and the permits. */
    final Json share;
    /** When the application called. Only a request with a schedule or a tolerant interval has this time. */
    final OptionalLong calledAt;

    Object value;
    long ttlMs;
    long fence;
    long arrivedAt;
    long grantedAt;
    long expiresAtRealTime;
    /** The end of the period that this hold runs for, if it has a call time. */
    long periodEnd;

    List<Integer> slots = List.of();
    boolean isReleasing;
    boolean isDone;

    Claim(String name, Json request, Json share, OptionalLong calledAt) {
        this.name = name;
        this.request = request;
        this.share = share;
        this.calledAt = calledAt;
        this.value = Objects.requireNonNullElse(
                request.get("value"), request.object("metadata").fields());
        this.ttlMs = request.has("ttl_ms") ? request.number("ttl_ms") : 30_000;
    }

    String token() {
        return request.text("token");
    }

    String owner() {
        return request.text("owner");
    }

    boolean isGranted() {
        return fence > 0;
    }

    boolean isRun() {
        return request.has("once") || request.has("schedule");
    }

    long periodMs() {
        return request.has("schedule")
                ? SCHEDULE_PERIOD_MS
                : request.object("once").number("period_ms");
    }

    boolean isShared() {
        return share.text("mode").equals("shared");
    }

    boolean fitsBeside(List<Claim> holders) {
        if (share.has("limit")) {
            return share.number("permits")
                            + holders.stream().mapToInt(it -> it.slots.size()).sum()
                    <= share.number("limit");
        }
        return holders.stream().allMatch(it -> isShared() && it.isShared());
    }

    long maxLeftMs(long now) {
        return request.has("max_hold_ms") ? grantedAt + request.number("max_hold_ms") - now : Long.MAX_VALUE;
    }

    /** Returns the fields that grants, holders and events have in common. */
    Map<String, Object> describe() {
        var fields = new HashMap<String, Object>();
        fields.put("name", name);
        fields.put("owner", owner());
        fields.put("fence", fence);
        fields.put("slots", slots);
        fields.put("ttl_ms", ttlMs);
        fields.put("expires_in_ms", ttlMs);
        fields.put("metadata", value);
        fields.put("value", value);
        return fields;
    }
}
