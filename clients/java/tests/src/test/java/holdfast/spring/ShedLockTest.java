package holdfast.spring;

import static holdfast.testbed.Waiting.eventually;
import static holdfast.testbed.Waiting.inThread;
import static java.time.Duration.ZERO;
import static java.time.Duration.ofDays;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.Hold;
import holdfast.client.Holder;
import holdfast.client.Holdfast;
import holdfast.client.InMemoryCluster;
import holdfast.client.Watch;
import holdfast.spring.shedlock.HoldfastLockProvider;
import holdfast.testbed.Nodes;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class ShedLockTest {
    @AutoClose
    final Holdfast client = Nodes.shared().client();

    final LockProvider provider = new HoldfastLockProvider(client);
    final String name = UUID.randomUUID().toString();

    private Optional<SimpleLock> lock(Duration atMost, Duration atLeast) {
        return provider.lock(new LockConfiguration(Instant.now(), name, atMost, atLeast));
    }

    private boolean isFree() {
        Optional<SimpleLock> lock = lock(ofHours(1), ZERO);
        lock.ifPresent(SimpleLock::unlock);
        return lock.isPresent();
    }

    @Test
    void aLockOfOverADayHasTheLongestLeaseAndAFence() {
        SimpleLock lock = lock(ofDays(400), ZERO).orElseThrow();
        Holder holder = client.state(name).holders().get(0);
        assertThat(holder.expiresIn()).isBetween(ofHours(23), ofDays(1));
        assertThat(holder.fence()).isEqualTo(Hold.current().fence());
        assertThat(isFree()).isFalse();
        lock.unlock();
        assertThat(isFree()).isTrue();
        assertThatThrownBy(() -> lock.extend(ofHours(1), ZERO)).isInstanceOf(IllegalStateException.class);
    }

    @Test
    void aLimitOfFiftyMillisecondsReleasesTheLock() throws Exception {
        Watch watch = client.watch(name);
        SimpleLock late = lock(ofMillis(50), ZERO).orElseThrow();
        assertThat(List.of(watch.take().kind(), watch.take().kind())).containsExactly("acquired", "released");
        SimpleLock next = lock(ofHours(1), ZERO).orElseThrow();
        assertThat(late.extend(ofHours(1), ZERO)).isEmpty();
        late.unlock();
        assertThat(isFree()).isFalse();
        next.unlock();
    }

    @Test
    void anExtensionMovesTheMaximumAndVoidsTheOldLock() {
        SimpleLock first = lock(ofSeconds(5), ZERO).orElseThrow();
        SimpleLock second = first.extend(ofHours(1), ZERO).orElseThrow();
        assertThat(Hold.current().timeLeft()).isGreaterThan(ofSeconds(5));
        assertThatThrownBy(first::unlock).isInstanceOf(IllegalStateException.class);
        second.unlock();
        assertThat(isFree()).isTrue();
    }

    @ParameterizedTest
    @ValueSource(strings = {"PT1H", "P6D"})
    void theMinimumOutlastsTheUnlock(Duration atLeast) {
        lock(ofDays(7), atLeast).orElseThrow().unlock();
        assertThat(isFree()).isFalse();
    }

    @Test
    void theLockIsFreeAfterTheMinimumAlthoughItsLeaseIsLonger() {
        lock(ofHours(12), ofSeconds(1)).orElseThrow().unlock();
        eventually(this::isFree);
    }

    @ParameterizedTest
    @ValueSource(strings = {"PT1H", "P6D"})
    void anExtensionRaisesTheMinimum(Duration atLeast) {
        lock(ofHours(1), ZERO)
                .orElseThrow()
                .extend(ofDays(7), atLeast)
                .orElseThrow()
                .unlock();
        assertThat(isFree()).isFalse();
    }

    @ParameterizedTest
    @ValueSource(strings = {"PT1H", "P6D"})
    void anExtensionLowersTheMinimum(Duration atLeast) {
        lock(ofDays(7), atLeast)
                .orElseThrow()
                .extend(ofHours(1), ofMillis(50))
                .orElseThrow()
                .unlock();
        eventually(this::isFree);
    }

    @Test
    void aWeeklyJobRunsAgainAfterItsMinimum() {
        try (var cluster = new InMemoryCluster()) {
            var executor =
                    new DefaultLockingTaskExecutor(new HoldfastLockProvider(cluster.client(Nodes.builder("unused"))));
            var days = new ArrayList<Integer>();
            IntStream.range(0, 15).forEach(day -> {
                executor.executeWithLock(
                        (Runnable) () -> days.add(day),
                        new LockConfiguration(Instant.now(), name, ofDays(7), ofHours(160)));
                cluster.advance(ofDays(1));
            });
            assertThat(days).containsExactly(0, 7, 14);
        }
    }

    @Test
    void competingThreadsNeverRunTogether() throws Exception {
        var fences = new CopyOnWriteArrayList<Long>();
        Callable<Boolean> compete = () -> {
            while (fences.size() < 40) {
                lock(ofHours(1), ZERO).ifPresent(lock -> {
                    fences.add(Hold.current().fence());
                    Hold.current().verify();
                    fences.add(Hold.current().fence());
                    lock.unlock();
                });
            }
            return true;
        };
        for (var thread : Stream.generate(() -> inThread(compete)).limit(4).toList()) {
            thread.get();
        }
        assertThat(fences).isSorted();
    }
}
