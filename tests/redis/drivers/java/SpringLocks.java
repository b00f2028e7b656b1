import static java.util.concurrent.TimeUnit.SECONDS;

import io.lettuce.core.ReadFrom;
import java.util.Map;
import org.springframework.data.redis.connection.lettuce.LettuceClientConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.integration.redis.util.RedisLockRegistry.RedisLockType;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;

/** Spring Integration's locks and its leader election, over Lettuce. The client's name is that of the registry. */
final class SpringLocks {
  private static final String LOCK = "job";

  private SpringLocks() {}

  static Map<String, Step> open(Client client) {
    var registry = new RedisLockRegistry(connect(client), client.name, client.ttl);
    client.onClose(registry::destroy);
    return switch (client.variant) {
      case "spring/spin" -> lock(registry, RedisLockType.SPIN_LOCK);
      case "spring/pub-sub" -> lock(registry, RedisLockType.PUB_SUB_LOCK);
      case "spring/election" -> election(registry, client);
      default -> throw new IllegalArgumentException(client.variant);
    };
  }

  static LettuceConnectionFactory connect(Client client) {
    var options = LettuceClientConfiguration.builder().clientResources(LettuceLock.RESOURCES);
    if (client.hasSentinels()) {
      // Lettuce subscribes to Sentinel notifications only if readFrom is set.
      options.readFrom(ReadFrom.UPSTREAM);
    }
    var servers = LettuceConnectionFactory.createRedisConfiguration(LettuceLock.uri(client));
    var factory = new LettuceConnectionFactory(servers, options.commandTimeout(client.timeout).build());
    factory.start();
    client.onClose(factory::destroy);
    return factory;
  }

  private static Map<String, Step> lock(RedisLockRegistry registry, RedisLockType type) {
    registry.setRedisLockType(type);
    var lock = registry.obtain(LOCK);
    return Map.of(
        "take", lock::tryLock,
        "wait", () -> lock.tryLock(Client.PATIENCE_S, SECONDS),
        "extend", () -> renew(registry),
        "release", Step.of(lock::unlock));
  }

  private static boolean renew(RedisLockRegistry registry) {
    try {
      registry.renewLock(LOCK);
      return true;
    } catch (IllegalStateException lost) {
      return false;
    }
  }

  private static Map<String, Step> election(RedisLockRegistry registry, Client client) {
    var candidate = new LockRegistryLeaderInitiator(registry);
    client.onClose(candidate::destroy);
    candidate.start();
    return Map.of("leads", () -> candidate.getContext().isLeader(), "resign", Step.of(candidate::stop));
  }
}
