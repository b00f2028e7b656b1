import static io.lettuce.core.ScriptOutputType.BOOLEAN;

import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.SetArgs;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.failover.MultiDbClient;
import io.lettuce.core.failover.api.DatabaseConfig;
import io.lettuce.core.failover.api.MultiDbOptions;
import io.lettuce.core.failover.api.RawConnectionFactory;
import io.lettuce.core.failover.health.HealthStatus;
import io.lettuce.core.failover.health.PingStrategy;
import io.lettuce.core.masterreplica.MasterReplica;
import io.lettuce.core.resource.ClientResources;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicReference;

/** A lock that is made by hand, as Lettuce has none. */
final class LettuceLock {
  /** The threads of all clients. */
  static final ClientResources RESOURCES = ClientResources.create();

  private LettuceLock() {}

  static Map<String, Step> open(Client client) {
    var connection = client.route.equals("list") ? connectToList(client) : connect(client);
    var redis = connection.sync();
    var token = new AtomicReference<String>();
    var ttlMs = client.ttl.toMillis();
    String[] keys = {client.name};
    Step take = () -> {
      token.set(UUID.randomUUID().toString());
      return redis.set(client.name, token.get(), SetArgs.Builder.nx().px(client.ttl)) != null;
    };
    return Map.of(
        "take", take,
        "extend", () -> redis.eval(Client.IF_OWNED, BOOLEAN, keys, token.get(), "PEXPIRE", "" + ttlMs),
        "release", () -> redis.eval(Client.IF_OWNED, BOOLEAN, keys, token.get(), "DEL"));
  }

  static RedisURI uri(Client client) {
    if (!client.hasSentinels()) {
      return uri(client, client.addresses.get(0));
    }
    var uri = RedisURI.builder().withSentinelMasterId(Client.MASTER).withTimeout(client.timeout);
    client.addresses.forEach(address -> uri.withSentinel(uri(client, address)));
    return uri.build();
  }

  private static RedisURI uri(Client client, String address) {
    return RedisURI.create("redis://" + address + "?timeout=" + client.timeoutMs() + "ms");
  }

  private static StatefulRedisConnection<String, String> connect(Client client) {
    var lettuce = RedisClient.create(RESOURCES);
    client.onClose(lettuce::shutdown);
    if (client.variant.equals("lettuce/master-replica")) {
      var connection = MasterReplica.connect(lettuce, StringCodec.UTF8, uri(client));
      client.onClose(connection::close);
      return connection;
    }
    return lettuce.connect(uri(client));
  }

  private static StatefulRedisConnection<String, String> connectToList(Client client) {
    var addresses = client.addresses;
    var list = addresses.stream().map(address -> DatabaseConfig.builder(uri(client, address))
        .weight(addresses.size() - addresses.indexOf(address))
        .healthCheckStrategySupplier((uri, connections) -> roleCheck(connections))
        .build());
    var options = MultiDbOptions.builder().gracePeriod(client.timeout).build();
    var lettuce = MultiDbClient.create(RESOURCES, list.toList(), options);
    client.onClose(lettuce::shutdown);
    return lettuce.connect();
  }

  private static PingStrategy roleCheck(RawConnectionFactory connections) {
    return new PingStrategy(connections) {
      @Override
      public HealthStatus doHealthCheck(RedisURI node) {
        return JedisLock.isMaster(node.getHost(), node.getPort()) ? HealthStatus.HEALTHY : HealthStatus.UNHEALTHY;
      }
    };
  }
}
