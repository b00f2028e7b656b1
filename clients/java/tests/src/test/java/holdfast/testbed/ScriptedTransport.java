package holdfast.testbed;

import holdfast.client.internal.http.Endpoint;
import holdfast.client.internal.http.Json;
import holdfast.client.internal.http.Request;
import holdfast.client.internal.http.Transport;
import holdfast.client.internal.memory.MemoryTransport;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;

/** An in-memory cluster that counts requests, and lets a test replace the responses for a path. */
public final class ScriptedTransport implements Transport {
    public static final List<Endpoint> NODES = List.of(new Endpoint("scripted", null));

    private final MemoryTransport cluster = new MemoryTransport();
    private final Map<String, Script> scripts = new ConcurrentHashMap<>();
    private final List<String> paths = new CopyOnWriteArrayList<>();

    /** Produces the response to one request. */
    public interface Script {
        Response respond() throws InterruptedException;
    }

    public static Response error(int status, String code) {
        return new Response(status, new Json(Map.of("code", code)));
    }

    /** Blocks until the client cancels the request. */
    public static Response silence() throws InterruptedException {
        new CountDownLatch(1).await();
        throw new AssertionError("the latch never opens");
    }

    public void script(String path, Script script) {
        scripts.put(path, script);
    }

    public void restore(String path) {
        scripts.remove(path);
    }

    public long count(String path) {
        return paths.stream().filter(path::equals).count();
    }

    @Override
    public Response send(Endpoint endpoint, Request request) throws IOException, InterruptedException {
        Script script = scripts.get(request.path());
        paths.add(request.path());
        return script == null ? cluster.send(endpoint, request) : script.respond();
    }

    @Override
    public Response stream(Endpoint endpoint, Request request, EventSink sink)
            throws IOException, InterruptedException {
        return cluster.stream(endpoint, request, sink);
    }
}
