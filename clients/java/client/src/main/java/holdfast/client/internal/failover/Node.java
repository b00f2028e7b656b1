package holdfast.client.internal.failover;

import holdfast.client.internal.concurrent.Futures;
import holdfast.client.internal.concurrent.Gate;
import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.http.Endpoint;
import holdfast.client.internal.http.Json;
import holdfast.client.internal.http.Lane;
import holdfast.client.internal.http.Request;
import holdfast.client.internal.http.Transport;
import java.io.IOException;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;

/** One node, with the limits of its connections. */
public final class Node {
    private static final int REQUESTS_PER_LANE = 32;
    private static final long PROBE_REUSE_MS = 1000;

    private final Endpoint endpoint;
    private final Transport transport;
    private final Scheduler scheduler;
    private final ProbeTimeout probeTimeout;
    private final Map<Lane, Gate> lanes = new ConcurrentHashMap<>();
    private CompletableFuture<Boolean> probe = CompletableFuture.completedFuture(true);
    private long nextProbe;

    Node(Endpoint endpoint, Transport transport, Scheduler scheduler, ProbeTimeout probeTimeout) {
        this.endpoint = endpoint;
        this.transport = transport;
        this.scheduler = scheduler;
        this.probeTimeout = probeTimeout;
    }

    Gate.Ticket enter(Lane lane) {
        return lanes.computeIfAbsent(lane, it -> new Gate(REQUESTS_PER_LANE)).enter();
    }

    public Exchange exchange(Request request, Predicate<Json> usable) {
        return new Exchange(request.lane(), () -> transport.send(endpoint, request), usable, scheduler.now());
    }

    /** The end of a stream counts as a failure of the node. */
    public Exchange stream(Request request, Transport.EventSink sink) {
        return new Exchange(
                request.lane(), () -> transport.stream(endpoint, request, sink), body -> false, scheduler.now());
    }

    /**
     * Makes the retry use another address and fresh connections. A load balancer that dropped one idle connection may
     * have dropped them all.
     */
    void avoidWayOf(Exchange exchange, Outcome.Failure failure) {
        transport.avoidAddress(endpoint, exchange.beganNanos());
        if (failure.mayHaveHappened()) {
            transport.avoidConnections(exchange.lane(), exchange.beganNanos());
            if (exchange.lane() == Lane.GENERAL) { // The readiness checks of its waiters take the same way.
                transport.avoidConnections(Lane.BACKGROUND, exchange.beganNanos());
            }
        }
    }

    /** Checks whether the node is ready. All its waiters share the result. */
    public synchronized CompletableFuture<Boolean> probe() {
        if (probe.isDone() && scheduler.now() >= nextProbe) {
            nextProbe = scheduler.now() + PROBE_REUSE_MS;
            var exchange = new Exchange(Lane.BACKGROUND, this::askReadiness, body -> true, scheduler.now());
            long deadline = scheduler.now() + probeTimeout.nextMs(scheduler.now());
            Futures.always(exchange.outcome(), scheduler.at(deadline, exchange::hangUp)::cancel);
            var isReady = new CompletableFuture<Boolean>();
            scheduler.always(exchange.outcome(), () -> {
                Outcome outcome = Futures.join(exchange.outcome());
                probeTimeout.update(outcome, scheduler.now());
                isReady.complete(outcome instanceof Outcome.Success);
            });
            probe = isReady;
            scheduler.execute(exchange);
        }
        return probe;
    }

    private Transport.Response askReadiness() throws IOException, InterruptedException {
        Transport.Response response = transport.send(endpoint, new Request(Lane.BACKGROUND, "/readyz", Map.of()));
        // A proxy that does not pass this path on says nothing about the node.
        return response.status() < 500 ? new Transport.Response(200, Json.EMPTY) : response;
    }

    @Override
    public String toString() {
        return endpoint.url();
    }
}
