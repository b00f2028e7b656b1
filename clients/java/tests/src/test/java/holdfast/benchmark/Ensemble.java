package holdfast.benchmark;

import static holdfast.testbed.Waiting.eventually;
import static java.nio.charset.StandardCharsets.UTF_8;

import holdfast.testbed.Sandbox;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/** Three ZooKeeper servers with default settings. */
final class Ensemble {
    private Ensemble() {}

    /** Returns the address of the leader. */
    static String start(Sandbox sandbox) {
        List<String> hosts = Stream.generate(() -> Sandbox.freeAddress().replaceFirst(":.*", ""))
                .limit(3)
                .toList();
        String members = IntStream.range(0, 3)
                .mapToObj(i -> "server.%d=%s:2888:3888;%2$s:2181\n".formatted(i + 1, hosts.get(i)))
                .collect(Collectors.joining());
        for (int id = 1; id <= 3; id++) {
            Path data = sandbox.write(id + "/myid", id + "\n").getParent();
            Path configuration = sandbox.write(id + "/zoo.cfg", """
          tickTime=2000
          initLimit=10
          syncLimit=5
          maxClientCnxns=0
          admin.enableServer=false
          dataDir=%s
          %s""".formatted(data, members));
            sandbox.start(
                    Sandbox.JAVA,
                    "-cp",
                    Sandbox.CLASS_PATH,
                    "org.apache.zookeeper.server.quorum.QuorumPeerMain",
                    configuration);
        }
        eventually(() -> hosts.stream().anyMatch(Ensemble::leads));
        return hosts.stream().filter(Ensemble::leads).findAny().orElseThrow() + ":2181";
    }

    private static boolean leads(String host) {
        try (var socket = new Socket()) {
            socket.connect(new InetSocketAddress(host, 2181));
            socket.setSoTimeout(5000);
            socket.getOutputStream().write("srvr".getBytes(UTF_8));
            return new String(socket.getInputStream().readAllBytes(), UTF_8).contains("Mode: leader");
        } catch (IOException e) {
            return false;
        }
    }
}
