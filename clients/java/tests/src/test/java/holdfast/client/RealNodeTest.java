package holdfast.client;

import static holdfast.testbed.Waiting.inThread;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.testbed.Nodes;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.Future;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class RealNodeTest extends Contract {
    @Override
    Holdfast connect() {
        return Nodes.shared().client();
    }

    @Override
    void forceRelease(String lock, long fence) {
        Nodes.shared().forceRelease(lock, fence);
    }

    @ParameterizedTest
    @CsvSource({
        "0 4 * * *, time zone",
        "0 4 * * * Europe/Berlim, Europe/Berlim",
        "0 0 4 ? * 2-6 Europe/Berlin, MON-FRI",
        "CRON_TZ=Asia/Tokyo 0 4 * * *, 0 4 * * * Asia/Tokyo"
    })
    void anInvalidScheduleIsAnErrorWithTheNodesAdvice(String schedule, String advice) {
        assertThatThrownBy(() -> locks.runOnce(name, schedule, Hold::check))
                .isInstanceOfSatisfying(
                        RefusedException.class, e -> assertThat(e.code()).isEqualTo("invalid_argument"))
                .hasMessageContaining(advice);
    }

    @Test
    void aCycleBetweenThreadsIsADeadlock() throws Exception {
        Future<Long> other = locks.withLock(name, PLAIN, held -> {
            var waiter = inThread(() -> locks.withLock(
                    name + "/2", PLAIN, second -> locks.lock(name).fence()));
            awaitQueue(1);
            assertThatThrownBy(() -> locks.lock(name + "/2")).isInstanceOf(DeadlockException.class);
            return waiter;
        });
        assertThat(other.get()).isPositive();
    }

    @Test
    void callsBeyondTheLimitOfWaitersGetFreeLocksAndTimeOut() throws Exception {
        try (var narrow =
                Nodes.builder(Nodes.shared().endpoints()).maxWaitingRequests(1).build()) {
            Hold held = others.lock(name, PLAIN.owner("bob"));
            var waiter = inThread(() -> narrow.withLock(name, PLAIN, Hold::fence));
            awaitQueue(1);
            assertThatThrownBy(() -> narrow.lock(name, PLAIN.maxWait(ofMillis(50))))
                    .hasMessageContaining("bob");
            others.lock(name + "/2").expireAfter(ofMillis(300));
            narrow.lock(name + "/2").close();
            held.close();
            assertThat(waiter.get()).isGreaterThan(held.fence());
        }
    }

    @Test
    void aCrowdThatTimesOutTogetherLearnsTheHolder() throws Exception {
        others.lock(name, PLAIN.owner("bob"));
        var waiters = Stream.generate(() -> inThread(() -> locks.lock(name, PLAIN.maxWait(ofSeconds(1)))))
                .limit(200)
                .toList();
        waiters.forEach(it -> assertThatThrownBy(it::get).hasMessageContaining("bob"));
        awaitQueue(0);
    }

    @Test
    void theJarHasNoClassOutsideItsPackage() throws Exception {
        try (var jar = FileSystems.newFileSystem(Path.of(Holdfast.class
                        .getProtectionDomain()
                        .getCodeSource()
                        .getLocation()
                        .toURI()));
                var files = Files.walk(jar.getPath("/"))) {
            assertThat(files.map(Path::toString).filter(it -> it.endsWith(".class")))
                    .isNotEmpty()
                    .allMatch(it -> it.startsWith("/holdfast/client/") || it.equals("/module-info.class"));
        }
    }
}
