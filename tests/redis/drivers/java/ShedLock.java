import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.jedis4.JedisLockProvider;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;

/** ShedLock on its two providers. */
final class ShedLock {
  private SimpleLock held;

  private ShedLock() {}

  static Map<String, Step> open(Client client) {
    var provider = provider(client);
    var lock = new ShedLock();
    return Map.of(
        "take", () -> lock.keep(provider.lock(configuration(client))),
        "extend", () -> lock.keep(lock.held.extend(client.ttl, Duration.ZERO)),
        "release", Step.of(() -> lock.held.unlock()));
  }

  private static LockProvider provider(Client client) {
    return switch (client.variant) {
      case "shedlock/spring" -> new RedisLockProvider.Builder(SpringLocks.connect(client)).safeUpdate(true).build();
      case "shedlock/spring-default" -> new RedisLockProvider(SpringLocks.connect(client));
      case "shedlock/jedis-default" -> new JedisLockProvider(JedisLock.connect(client), "default");
      default -> throw new IllegalArgumentException(client.variant);
    };
  }

  private static LockConfiguration configuration(Client client) {
    return new LockConfiguration(Instant.now(), client.name, client.ttl, Duration.ZERO);
  }

  private boolean keep(Optional<SimpleLock> granted) {
    held = granted.orElse(held);
    return granted.isPresent();
  }
}
