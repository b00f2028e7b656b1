import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintWriter;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/**
 * Drives Java's lock libraries. tests/redis/libraries/drivers.py has the protocol.
 *
 * <p>It prints a port, and is one client for each connection to it. It ends when its input ends.
 */
final class Driver {
  private Driver() {}

  public static void main(String[] arguments) throws IOException {
    var server = new ServerSocket(0, 256, InetAddress.getByName("127.0.0.1"));
    var threads = Executors.newCachedThreadPool();
    threads.execute(() -> accept(server, threads));
    System.out.println(server.getLocalPort());
    System.in.readAllBytes();
    Runtime.getRuntime().halt(0);
  }

  private static void accept(ServerSocket server, ExecutorService threads) {
    try {
      while (true) {
        var socket = server.accept();
        threads.execute(() -> serve(socket));
      }
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  private static void serve(Socket socket) {
    try (socket;
        var lines = new BufferedReader(new InputStreamReader(socket.getInputStream()));
        var client = new Client(lines.readLine().split(" "))) {
      var replies = new PrintWriter(socket.getOutputStream(), true);
      var steps = open(client);
      lines.lines().forEach(line -> replies.println(reply(steps.get(line))));
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  private static Map<String, Step> open(Client client) {
    return switch (client.variant.split("/")[0]) {
      case "redisson" -> RedissonLocks.open(client);
      case "jedis" -> JedisLock.open(client);
      case "lettuce" -> LettuceLock.open(client);
      case "spring" -> SpringLocks.open(client);
      case "shedlock" -> ShedLock.open(client);
      default -> throw new IllegalArgumentException(client.variant);
    };
  }

  private static String reply(Step step) {
    try {
      return String.valueOf(step.run());
    } catch (Exception error) {
      return (error + ", caused by " + error.getCause()).replaceAll("\\R", " ");
    }
  }
}
