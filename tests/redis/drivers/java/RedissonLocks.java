import static java.util.concurrent.TimeUnit.SECONDS;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.redisson.Redisson;
import org.redisson.api.RFencedLock;
import org.redisson.api.RLock;
import org.redisson.api.RPermitExpirableSemaphore;
import org.redisson.api.RSemaphore;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Redisson's locks and semaphores. Its watchdog renews the locks. */
final class RedissonLocks {
  private RedissonLocks() {}

  static Map<String, Step> open(Client client) {
    var redisson = connect(client);
    var name = client.name;
    if (client.variant.startsWith("redisson/crowd/")) {
      return RedissonCrowds.open(redisson, client);
    }
    return switch (client.variant) {
      case "redisson/lock" -> lock(redisson.getLock(name));
      case "redisson/fair" -> lock(redisson.getFairLock(name));
      case "redisson/read" -> lock(redisson.getReadWriteLock(name).readLock());
      case "redisson/many-read" -> manyReadLocks(redisson, name);
      case "redisson/write" -> lock(redisson.getReadWriteLock(name).writeLock());
      case "redisson/threads/lock" -> threads(redisson.getLock(name), client);
      case "redisson/threads/fair" -> threads(redisson.getFairLock(name), client);
      case "redisson/threads/read" -> threads(redisson.getReadWriteLock(name).readLock(), client);
      case "redisson/threads/write" -> threads(redisson.getReadWriteLock(name).writeLock(), client);
      case "redisson/fenced" -> fenced(redisson.getFencedLock(name));
      case "redisson/semaphore" -> semaphore(redisson.getSemaphore(name), 1);
      case "redisson/two-permits" -> semaphore(redisson.getSemaphore(name), 2);
      case "redisson/expirable" -> expirable(redisson.getPermitExpirableSemaphore(name), client.ttl.toSeconds());
      default -> throw new IllegalArgumentException(client.variant);
    };
  }

  private static RedissonClient connect(Client client) {
    // Few threads and idle connections, because one process has dozens of clients.
    var config = new Config().setThreads(2).setNettyThreads(2).setLockWatchdogTimeout(client.ttl.toMillis());
    var urls = client.addresses.stream().map(address -> "redis://" + address).toArray(String[]::new);
    if (client.hasSentinels()) {
      config.useSentinelServers()
          .setMasterName(Client.MASTER)
          .addSentinelAddress(urls)
          .setMasterConnectionMinimumIdleSize(2)
          .setSlaveConnectionMinimumIdleSize(2)
          .setTimeout(client.timeoutMs());
    } else {
      config.useSingleServer()
          .setAddress(urls[0])
          .setConnectionMinimumIdleSize(2)
          .setSubscriptionsPerConnection(100) // Each waiter of a fair lock has its own channel.
          .setTimeout(client.timeoutMs());
    }
    var redisson = Redisson.create(config);
    client.onClose(redisson::shutdown);
    return redisson;
  }

  private static Map<String, Step> lock(RLock lock) {
    return Map.of(
        "take", lock::tryLock,
        "wait", () -> lock.tryLock(Client.PATIENCE_S, SECONDS),
        "release", Step.of(lock::unlock));
  }

  /** The watchdog renews a hundred locks with one script. */
  private static Map<String, Step> manyReadLocks(RedissonClient redisson, String name) {
    var locks = IntStream.range(0, 100).mapToObj(at -> redisson.getReadWriteLock(name + ":" + at).readLock()).toList();
    return Map.of("take", () -> locks.stream().allMatch(RLock::tryLock));
  }

  /** Three threads that wait for one lock, and keep it. */
  private static Map<String, Step> threads(RLock lock, Client client) {
    var holding = new AtomicInteger();
    Runnable acquire =
        () -> {
          try {
            lock.lockInterruptibly();
            holding.incrementAndGet();
          } catch (InterruptedException closed) {
            // The test has ended.
          }
        };
    var threads = Stream.generate(() -> new Thread(acquire)).limit(3).toList();
    client.onClose(() -> threads.forEach(Thread::interrupt));
    return Map.of(
        "start", Step.of(() -> threads.forEach(Thread::start)),
        "asleep", () -> threads.stream().filter(RedissonLocks::waitsForSignal).count(),
        "holding", holding::get);
  }

  private static boolean waitsForSignal(Thread thread) {
    return Stream.of(thread.getStackTrace()).anyMatch(frame -> frame.getClassName().equals(Semaphore.class.getName()));
  }

  private static Map<String, Step> fenced(RFencedLock lock) {
    return Map.of(
        // Without arguments, tryLockAndGetToken blocks until the lock is free, even on real Redis.
        "take", () -> lock.tryLockAndGetToken(0, SECONDS) != null,
        "wait", () -> lock.lockAndGetToken() != null,
        "fence", lock::getToken,
        "release", Step.of(lock::unlock));
  }

  private static Map<String, Step> semaphore(RSemaphore semaphore, int permits) {
    semaphore.trySetPermits(permits);
    return Map.of(
        "take", semaphore::tryAcquire,
        "wait", () -> semaphore.tryAcquire(Duration.ofSeconds(Client.PATIENCE_S)),
        "release", Step.of(semaphore::release));
  }

  private static Map<String, Step> expirable(RPermitExpirableSemaphore semaphore, long ttlS) {
    semaphore.trySetPermits(1);
    var permit = new AtomicReference<String>();
    return Map.of(
        "take", () -> keep(permit, semaphore.tryAcquire(0, ttlS, SECONDS)),
        "wait", () -> keep(permit, semaphore.tryAcquire(Client.PATIENCE_S, ttlS, SECONDS)),
        "extend", () -> semaphore.updateLeaseTime(permit.get(), ttlS, SECONDS),
        "release", () -> semaphore.tryRelease(permit.get()));
  }

  private static boolean keep(AtomicReference<String> permit, String granted) {
    permit.set(granted);
    return granted != null;
  }
}
