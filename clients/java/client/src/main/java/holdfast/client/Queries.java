package holdfast.client;

import holdfast.client.internal.concurrent.Futures;
import holdfast.client.internal.failover.Call;
import holdfast.client.internal.http.Json;
import holdfast.client.internal.http.Request;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/** Read-only requests. */
final class Queries {
    private final Leases leases;

    Queries(Leases leases) {
        this.leases = leases;
    }

    Json lock(String name) {
        return bodyOf(startReading(name));
    }

    /** Starts a linearizable read of a lock, which the caller can cancel. */
    Call startReading(String name) {
        return start(Request.path("locks", Limits.name(name), ""), "holders");
    }

    LockState state(String name) {
        Json lock = lock(name);
        return LockState.of(lock, lock.number("seq"));
    }

    List<LockState> list(String prefix) {
        var locks = new ArrayList<LockState>();
        String after = "";
        while (true) {
            Json page = get("/v1/locks?limit=1000&prefix=" + Request.encode(prefix) + after, "locks");
            page.objects("locks").forEach(it -> locks.add(LockState.of(it, page.number("seq"))));
            if (!page.has("next")) {
                return List.copyOf(locks);
            }
            after = "&after=" + Request.encode(page.text("next"));
        }
    }

    Optional<Leader> leader(String election) {
        Json response = get(Request.path("elections", Limits.name(election), ""), "name");
        Json leader = response.object("leader");
        return response.has("leader")
                ? Optional.of(new Leader(leader.text("owner"), leader.number("fence"), leader.get("value")))
                : Optional.empty();
    }

    String ping(long timeoutMs) {
        leases.checkOpen();
        long deadline = leases.scheduler().now() + timeoutMs;
        for (String path : List.of("/readyz", "/v1/whoami")) {
            Errors.successOf(Futures.join(leases.cluster()
                    .call(Request.get(path), it -> !it.fields().isEmpty(), deadline)
                    .outcome()));
        }
        return leases.cluster().current().toString();
    }

    private Json get(String path, String requiredField) {
        return bodyOf(start(path, requiredField));
    }

    private Call start(String path, String requiredField) {
        leases.checkOpen();
        return leases.cluster().call(Request.get(path), it -> it.has(requiredField));
    }

    private static Json bodyOf(Call call) {
        return Errors.successOf(Futures.join(call.outcome())).body();
    }
}
