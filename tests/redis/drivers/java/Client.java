import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;

/** The settings of one client, and what must be closed with it. */
final class Client implements AutoCloseable {
  static final String MASTER = "mymaster";
  static final long PATIENCE_S = 90;
  /** The script of the locks that are made by hand. */
  static final String IF_OWNED =
      """
      if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
      return redis.call(ARGV[2], KEYS[1], unpack(ARGV, 3))""";

  final String variant;
  final String route;
  final List<String> addresses;
  final String name;
  final Duration ttl;
  final Duration timeout;
  private final Deque<Runnable> closers = new ArrayDeque<>();

  Client(String[] arguments) {
    variant = arguments[0];
    route = arguments[1];
    addresses = List.of(arguments[2].split(","));
    name = arguments[3];
    ttl = Duration.ofSeconds(Long.parseLong(arguments[4]));
    timeout = Duration.ofSeconds(Long.parseLong(arguments[5]));
  }

  boolean hasSentinels() {
    return route.equals("sentinels");
  }

  int timeoutMs() {
    return Math.toIntExact(timeout.toMillis());
  }

  void onClose(Runnable closer) {
    closers.push(closer);
  }

  @Override
  public void close() {
    closers.forEach(Runnable::run);
  }
}
