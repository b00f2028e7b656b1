import java.util.LinkedHashSet;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicReference;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.Endpoint;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.JedisClientConfig;
import redis.clients.jedis.MultiDbClient;
import redis.clients.jedis.MultiDbConfig;
import redis.clients.jedis.MultiDbConfig.DatabaseConfig;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.UnifiedJedis;
import redis.clients.jedis.mcf.HealthStatus;
import redis.clients.jedis.mcf.PingStrategy;
import redis.clients.jedis.params.SetParams;

/** A lock that is made by hand, as Jedis has none. */
final class JedisLock {
  private JedisLock() {}

  static Map<String, Step> open(Client client) {
    var jedis = connect(client);
    var token = new AtomicReference<String>();
    var ttlMs = client.ttl.toMillis();
    Step take = () -> {
      token.set(UUID.randomUUID().toString());
      return jedis.set(client.name, token.get(), SetParams.setParams().nx().px(ttlMs)) != null;
    };
    return Map.of(
        "take", take,
        "extend", () -> jedis.eval(Client.IF_OWNED, 1, client.name, token.get(), "PEXPIRE", "" + ttlMs).equals(1L),
        "release", () -> jedis.eval(Client.IF_OWNED, 1, client.name, token.get(), "DEL").equals(1L));
  }

  static UnifiedJedis connect(Client client) {
    var servers = client.addresses.stream().map(HostAndPort::from).toList();
    var config = DefaultJedisClientConfig.builder().timeoutMillis(client.timeoutMs()).build();
    UnifiedJedis jedis = switch (client.route) {
      case "sentinels" -> RedisSentinelClient.builder()
          .masterName(Client.MASTER)
          .sentinels(new LinkedHashSet<>(servers))
          .clientConfig(config)
          .build();
      case "list" -> {
        var list = MultiDbConfig.builder().gracePeriod(client.timeoutMs());
        servers.forEach(server -> list.database(database(server, servers.size() - servers.indexOf(server), config)));
        yield MultiDbClient.builder().multiDbConfig(list.build()).build();
      }
      default -> RedisClient.builder().hostAndPort(servers.get(0)).clientConfig(config).build();
    };
    client.onClose(jedis::close);
    return jedis;
  }

  private static DatabaseConfig database(HostAndPort server, int weight, JedisClientConfig config) {
    var check = new PingStrategy(server, config) {
      @Override
      public HealthStatus doHealthCheck(Endpoint node) {
        return isMaster(node.getHost(), node.getPort()) ? HealthStatus.HEALTHY : HealthStatus.UNHEALTHY;
      }
    };
    return DatabaseConfig.builder(server, config).weight(weight).healthCheckStrategy(check).build();
  }

  /** The health check for a list of nodes. A node without a quorum would pass the usual PING. */
  static boolean isMaster(String host, int port) {
    try (var jedis = new Jedis(host, port)) {
      return jedis.role().get(0).equals("master");
    }
  }
}
