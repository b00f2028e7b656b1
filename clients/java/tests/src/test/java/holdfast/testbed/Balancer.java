package holdfast.testbed;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.regex.Pattern;

/** A TCP load balancer that can forget its connections. */
public final class Balancer implements AutoCloseable {
    private final ServerSocket listener = new ServerSocket();
    private final String address = Sandbox.freeAddress();
    private final Set<Socket> clients = ConcurrentHashMap.newKeySet();
    private final Set<Socket> forgotten = ConcurrentHashMap.newKeySet();
    private final List<String> traffic = new CopyOnWriteArrayList<>();
    private volatile CountDownLatch burst = new CountDownLatch(0);
    private volatile boolean resets;

    @SuppressWarnings("FutureReturnValueIgnored") // Each thread ends with its socket.
    public Balancer(String node) throws IOException {
        listener.bind(parse(address));
        Waiting.inThread(() -> {
            while (true) {
                Socket client = listener.accept();
                clients.add(client);
                var server = new Socket();
                server.connect(parse(node));
                Waiting.inThread(() -> copy(client, server));
                Waiting.inThread(() -> copy(server, client));
            }
        });
    }

    public static InetSocketAddress parse(String address) {
        URI uri = URI.create("tcp://" + address);
        return new InetSocketAddress(uri.getHost(), uri.getPort());
    }

    public String address() {
        return address;
    }

    /** Holds requests back until this many are open, each on its own connection. */
    public void expectBurst(int requests) {
        burst = new CountDownLatch(requests);
    }

    /** From now on, existing connections are reset when they receive data, or drop it silently. */
    public void forget(boolean resets) {
        this.resets = resets;
        forgotten.addAll(clients);
    }

    public long openConnections() {
        return clients.stream().filter(it -> !it.isClosed()).count();
    }

    public long count(String text) {
        return traffic.stream().filter(it -> it.contains(text)).count();
    }

    public long count(Pattern pattern) {
        return traffic.stream().filter(pattern.asPredicate()).count();
    }

    private boolean copy(Socket from, Socket to) throws IOException, InterruptedException {
        try (from;
                to) {
            to.setTcpNoDelay(true);
            byte[] buffer = new byte[8192];
            for (int length; (length = from.getInputStream().read(buffer)) > 0; ) {
                if (!forgotten.contains(from)) {
                    traffic.add(new String(buffer, 0, length, UTF_8));
                    burst.countDown();
                    burst.await();
                    to.getOutputStream().write(buffer, 0, length);
                } else if (resets) {
                    from.setSoLinger(true, 0);
                    break;
                }
            }
            return true;
        }
    }

    @Override
    public void close() throws IOException {
        listener.close();
        for (Socket client : clients) {
            client.close();
        }
    }
}
