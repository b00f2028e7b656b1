package holdfast.client.internal.memory;

import holdfast.client.internal.http.Json;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** The in-memory lock state machine. Its caller synchronizes the access. */
final class LockTable {
    /** Real fences do not fit into an int either. */
    private long lastFence = 1L << 48;

    private long advancedMs;
    private final long originNanos = System.nanoTime();
    /** In order of arrival. */
    private final List<Claim> claims = new ArrayList<>();

    private final Map<String, Rejection> endingsByToken = new HashMap<>();
    private final Map<String, Long> delayEnds = new HashMap<>();
    private final Periods periods = new Periods();
    private final List<Json> events = new ArrayList<>();

    long realTime() {
        return TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - originNanos);
    }

    long now() {
        return realTime() + advancedMs;
    }

    void advance(long ms) {
        advancedMs += ms;
    }

    List<Json> events() {
        return events;
    }

    List<Claim> find(Predicate<Claim> condition) {
        return claims.stream().filter(condition).toList();
    }

    List<Claim> holders(String name) {
        return find(it -> it.name.equals(name) && it.isGranted());
    }

    List<Claim> waiters(String name) {
        return find(it -> it.name.equals(name) && !it.isGranted());
    }

    List<Claim> claimsOf(String token) {
        return find(it -> it.token().equals(token) && !it.isReleasing);
    }

    void checkNotEnded(String token) {
        Rejection ending = endingsByToken.get(token);
        if (ending != null) {
            throw ending;
        }
    }

    /** Returns the token's claims, or throws why it has lost one. */
    List<Claim> liveClaimsOf(String token) {
        checkNotEnded(token);
        List<Claim> own = claimsOf(token);
        if (own.isEmpty()) {
            throw new Rejection("not_holder");
        }
        return own;
    }

    void add(List<Claim> wanted) {
        for (Claim claim : wanted) {
            for (Claim other : find(it -> it.name.equals(claim.name))) {
                long limit = other.share.number("limit");
                if (limit != claim.share.number("limit")) {
                    throw new Rejection("limit_conflict", Map.of("name", claim.name, "limit", limit));
                }
            }
        }
        wanted.forEach(it -> it.arrivedAt = now());
        claims.addAll(wanted);
        update();
        wanted.stream().filter(it -> claims.contains(it) && isQueued(it)).forEach(it -> emit("queued", it, ""));
    }

    /** Removes a waiter that has timed out, and returns its error. */
    Rejection timeOut(List<Claim> wanted) {
        String name = wanted.stream().filter(it -> !isGrantable(it)).findFirst().orElse(wanted.get(0)).name;
        claims.removeAll(wanted);
        wanted.stream().filter(LockTable::isQueued).forEach(it -> emit("left", it, "wait_timeout"));
        var fields = new HashMap<String, Object>(
                Map.of("name", name, "queue_length", waiters(name).size()));
        holders(name).stream().findFirst().ifPresent(it -> fields.put("holder", it.describe()));
        if (delayLeftMs(name) > 0) {
            fields.put("delay_ms", delayLeftMs(name));
        }
        return new Rejection(isQueued(wanted.get(0)) ? "wait_timeout" : "held", fields);
    }

    void complete(Claim claim) {
        if (claim.isRun()) {
            periods.complete(claim, now());
        }
    }

    void release(Claim claim) {
        endingsByToken.putIfAbsent(claim.token(), new Rejection("lease_released"));
        claim.isReleasing = true;
        if (!claim.isGranted()) {
            claims.remove(claim);
            emit("left", claim, "released");
        }
    }

    /** Ends a hold without a release. The event kind is "expired" or "forced". */
    void lose(Claim claim, String kind) {
        end(claim, kind, "lease_" + kind);
        delayEnds.merge(claim.name, now() + claim.request.number("delay_ms"), Math::max);
    }

    void handOver(Claim leader, String owner) {
        Claim next = waiters(leader.name).stream()
                .filter(it -> it.owner().equals(owner))
                .findFirst()
                .orElseThrow(() -> new Rejection("no_such_candidate"));
        end(leader, "handed_over", "lease_released");
        grant(next);
    }

    /** Removes expired and released holds, and grants locks to waiters. */
    void update() {
        find(Claim::isGranted).forEach(this::endIfDue);
        for (Claim claim : find(it -> !it.isGranted())) {
            if (!claim.isGranted()
                    && !refuseIfDone(claim)
                    && claimsOf(claim.token()).stream().allMatch(this::isGrantable)) {
                claimsOf(claim.token()).forEach(this::grant);
            }
        }
    }

    void emit(String kind, Claim claim, String cause) {
        emit(kind, claim.describe(), cause);
    }

    private void emit(String kind, Map<String, Object> event, String cause) {
        event.putAll(Map.of("event", kind, "seq", events.size() + 1, "cause", cause));
        events.add(new Json(event));
    }

    private void endIfDue(Claim claim) {
        if (claim.isReleasing) {
            if (now() >= claim.grantedAt + claim.request.number("min_hold_ms")) {
                end(claim, "released", "lease_released");
            }
        } else if (claim.maxLeftMs(now()) <= 0
                || (!claim.request.has("session") && realTime() >= claim.expiresAtRealTime)) {
            lose(claim, "expired");
        }
    }

    private boolean refuseIfDone(Claim claim) {
        Optional<Rejection> rejection = periods.rejectionOf(claim, now());
        if (rejection.isPresent()) {
            claims.remove(claim);
            endingsByToken.put(claim.token(), rejection.get());
        }
        return rejection.isPresent();
    }

    private boolean isGrantable(Claim claim) {
        return delayLeftMs(claim.name) <= 0
                && waiters(claim.name).get(0) == claim
                && claim.fitsBeside(holders(claim.name));
    }

    private static boolean isQueued(Claim claim) {
        return !claim.isGranted() && claim.request.has("wait_ms");
    }

    private long delayLeftMs(String name) {
        return delayEnds.getOrDefault(name, 0L) - now();
    }

    private void grant(Claim claim) {
        Set<Integer> taken =
                holders(claim.name).stream().flatMap(it -> it.slots.stream()).collect(Collectors.toSet());
        claim.slots = Stream.iterate(0, slot -> slot + 1)
                .filter(slot -> !taken.contains(slot))
                .limit(claim.share.number("permits"))
                .toList();
        claim.fence = ++lastFence;
        claim.grantedAt = now();
        claim.expiresAtRealTime = realTime() + claim.ttlMs;
        periods.granted(claim);
        emit("acquired", claim, "");
    }

    private void end(Claim claim, String kind, String code) {
        claims.remove(claim);
        endingsByToken.putIfAbsent(claim.token(), new Rejection(code));
        periods.ended(claim);
        Map<String, Object> event = claim.describe();
        if (claim.isRun()) {
            event.put("done", claim.isDone);
        }
        emit(kind, event, kind);
    }
}
