package holdfast.testbed;

import static holdfast.testbed.Waiting.eventually;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofMinutes;

import com.google.gson.JsonElement;
import com.google.gson.JsonParser;
import holdfast.client.Holdfast;
import holdfast.client.HoldfastBuilder;
import java.io.IOException;
import java.net.URI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/** A cluster of real processes. */
public final class Nodes implements AutoCloseable {
    public static final String PROGRAM = Sandbox.variable("HOLDFAST_BINARY");
    private static Nodes shared;

    private final Sandbox sandbox = new Sandbox();
    private final List<String> addresses = new ArrayList<>();
    private final List<Sandbox.Child> processes = new ArrayList<>();

    /** Starts the nodes. The leader gets the index 0. */
    public Nodes(int count) {
        List<String> peers = Stream.generate(Sandbox::freeAddress).limit(count).toList();
        String members = IntStream.range(0, count)
                .mapToObj(i -> (i + 1) + "=" + peers.get(i))
                .collect(Collectors.joining(","));
        for (int i = 0; i < count; i++) {
            addresses.add(Sandbox.freeAddress());
            processes.add(sandbox.start(
                    PROGRAM,
                    "serve",
                    "--node-id=" + (i + 1),
                    "--listen=" + addresses.get(i),
                    "--peer-listen=" + peers.get(i),
                    "--data-dir=data" + i,
                    "--initial-cluster=" + members,
                    "--log-level=warn"));
        }
        for (String address : addresses) {
            try (var client = builder(address).build()) {
                client.state("ready");
            }
        }
        eventually(this::moveLeaderToFront);
    }

    /** Returns a single-node cluster that is shared by all tests that inject no faults. */
    public static synchronized Nodes shared() {
        if (shared == null) {
            shared = new Nodes(1);
        }
        return shared;
    }

    public static HoldfastBuilder builder(String... endpoints) {
        return Holdfast.builder()
                .environment(Map.of())
                .endpoints(endpoints)
                .timeout(ofMinutes(1))
                .shutdownTimeout(Duration.ZERO);
    }

    public Holdfast client() {
        return builder(endpoints()).build();
    }

    public String endpoints() {
        return String.join(",", addresses);
    }

    public String address(int index) {
        return addresses.get(index);
    }

    public void signal(int index, String signal) {
        processes.get(index).signal(signal);
    }

    public void forceRelease(String name, long fence) {
        sandbox.run(
                PROGRAM,
                "force-release",
                name,
                "--fence=" + fence,
                "--reason=test",
                "--endpoints=http://" + address(0));
    }

    private boolean moveLeaderToFront() throws IOException {
        try (var status =
                URI.create("http://" + address(0) + "/v1/cluster").toURL().openStream()) {
            JsonElement leader = JsonParser.parseString(new String(status.readAllBytes(), UTF_8))
                    .getAsJsonObject()
                    .get("leader_id");
            if (leader == null || leader.isJsonNull()) {
                return false;
            }
            Collections.swap(addresses, 0, leader.getAsInt() - 1);
            Collections.swap(processes, 0, leader.getAsInt() - 1);
            return true;
        }
    }

    @Override
    public void close() {
        sandbox.close();
    }
}
