import static java.util.concurrent.TimeUnit.HOURS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.IntFunction;
import java.util.stream.Gatherers;
import java.util.stream.IntStream;
import org.redisson.api.RFuture;
import org.redisson.api.RLock;
import org.redisson.api.RPermitExpirableSemaphore;
import org.redisson.api.RedissonClient;

/**
 * One Redisson client with thousands of holders or waiters, whose scripts have an argument for each.
 *
 * <p>The variant is {@code redisson/crowd/KIND/GROUPS/SIZE}. Numbers stand in for the threads.
 */
final class RedissonCrowds {
  private RedissonCrowds() {}

  static Map<String, Step> open(RedissonClient redisson, Client client) {
    var words = client.variant.split("/");
    int groups = Integer.parseInt(words[3]);
    int size = Integer.parseInt(words[4]);
    return switch (words[2]) {
      case "readers" -> holders(groups * size, thread -> readLock(redisson, client.name, thread % groups));
      case "multi" -> holders(groups, thread -> redisson.getMultiLock(client.name, values(thread * size, size)));
      case "waiters" -> waiters(redisson.getFairLock(client.name), size);
      case "permits" -> permits(redisson.getPermitExpirableSemaphore(client.name), size);
      default -> throw new IllegalArgumentException(client.variant);
    };
  }

  private static RLock readLock(RedissonClient redisson, String prefix, int number) {
    return redisson.getReadWriteLock("%s%02d".formatted(prefix, number)).readLock();
  }

  private static List<Object> values(int first, int count) {
    return IntStream.range(first, first + count).<Object>mapToObj(at -> new UUID(at, at).toString()).toList();
  }

  /** The step `take` returns how many of the threads got their lock. */
  private static Map<String, Step> holders(int threads, IntFunction<RLock> lockOf) {
    var results =
        Gatherers.mapConcurrent(16, (Integer thread) -> join(lockOf.apply(thread).tryLockAsync(thread + 1)));
    return Map.of("take", () -> IntStream.range(0, threads).boxed().gather(results).filter(isTaken -> isTaken).count());
  }

  private static <T> T join(RFuture<T> future) {
    return future.toCompletableFuture().join();
  }

  /** Each step `queue` adds this many waiters. The step `holding` fails if any of them has. */
  private static Map<String, Step> waiters(RLock lock, int count) {
    var waits = new ArrayList<RFuture<Void>>();
    return Map.of(
        "queue", Step.of(() -> IntStream.range(0, count).forEach(_ -> waits.add(lock.lockAsync(waits.size() + 1)))),
        "holding", () -> waits.stream().filter(RFuture::isDone).map(RedissonCrowds::join).toList().size());
  }

  /** Holds one permit. The step `abandon` acquires the others for a second. */
  private static Map<String, Step> permits(RPermitExpirableSemaphore semaphore, int others) {
    semaphore.trySetPermits(others + 1);
    var permit = join(semaphore.acquireAsync(1, HOURS));
    return Map.of(
        "abandon", () -> semaphore.acquire(others, 1, SECONDS).size(),
        "extend", () -> semaphore.updateLeaseTime(permit, 1, HOURS),
        "release", () -> semaphore.tryRelease(List.of(permit)),
        "available", semaphore::availablePermits);
  }
}
