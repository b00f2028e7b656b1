package holdfast.spring;

import static holdfast.testbed.Waiting.eventually;
import static holdfast.testbed.Waiting.inThread;
import static java.time.Duration.ZERO;
import static java.time.Duration.ofDays;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.Hold;
import holdfast.client.Holdfast;
import holdfast.client.InMemoryCluster;
import holdfast.client.LockOptions;
import holdfast.client.LossReason;
import holdfast.spring.shedlock.HoldfastLockProvider;
import holdfast.testbed.Contexts;
import holdfast.testbed.Nodes;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class ShedLockOutageTest {
    final String name = UUID.randomUUID().toString();
    final AtomicLong skippedNanos = new AtomicLong();

    @AutoClose
    final Holdfast client = Nodes.builder(Nodes.shared().endpoints())
            .nanoClock(() -> System.nanoTime() + skippedNanos.get())
            .build();

    private Optional<SimpleLock> lock(LockProvider provider, Duration atMost, Duration atLeast) {
        return provider.lock(new LockConfiguration(Instant.now(), name, atMost, atLeast));
    }

    private SimpleLock lockPastItsDeadline(Duration atLeast) {
        SimpleLock lock = lock(new HoldfastLockProvider(client, ofHours(1), "").shortLease(), ofDays(7), atLeast)
                .orElseThrow();
        skippedNanos.addAndGet(ofHours(1).toNanos());
        assertThatThrownBy(Hold.current()::check).hasMessageContaining("deadline");
        return lock;
    }

    private Duration expiresIn() {
        return client.state(name).holders().get(0).expiresIn();
    }

    @Test
    void onlyAJobKeepsItsLockThroughALostQuorum() throws Exception {
        try (var nodes = new Nodes(3);
                var locks = nodes.client()) {
            var provider = new HoldfastLockProvider(locks).shortLease();
            SimpleLock job = lock(provider, ofHours(12), ZERO).orElseThrow();
            Hold hold = Hold.current();
            Hold plain = locks.lock("plain", LockOptions.ttl(ofSeconds(14)));
            List.of(1, 2).forEach(it -> nodes.signal(it, "STOP"));
            eventually(() -> !hold.isHeld() && !plain.isHeld());
            List.of(1, 2).forEach(it -> nodes.signal(it, "CONT"));

            eventually(() -> !locks.state("plain").isHeld());
            assertThat(lock(provider, ofHours(12), ZERO)).isEmpty();
            assertThat(hold.isHeld()).isFalse();
            assertThat(hold.timeLeft()).isZero();
            assertThat(hold.whenLost().toCompletableFuture().get().reason()).isEqualTo(LossReason.DEADLINE);
            job.unlock();
            assertThat(locks.state(name).isHeld()).isFalse();
        }
    }

    @Test
    void theRenewalsPastTheDeadlineEndAtTheMaximum() {
        lockPastItsDeadline(ZERO);
        skippedNanos.addAndGet(ofDays(7).toNanos());
        eventually(() -> !client.state(name).isHeld());
    }

    @Test
    void theRenewalsPastTheDeadlineEndAtARefusal() throws Exception {
        lockPastItsDeadline(ZERO);
        assertThat(inThread(() -> client.awaitWork(ZERO)).get()).isFalse();
        Nodes.shared().forceRelease(name, Hold.current().fence());
        skippedNanos.addAndGet(ofHours(1).toNanos());
        assertThat(inThread(() -> client.awaitWork(ofMinutes(2))).get()).isTrue();
    }

    @Test
    void aJobPastItsDeadlineCannotBeExtendedButKeepsItsMinimum() {
        SimpleLock job = lockPastItsDeadline(ofDays(6));
        assertThat(job.extend(ofDays(8), ZERO)).isEmpty();
        job.unlock();
        assertThat(lock(new HoldfastLockProvider(client), ofHours(1), ZERO)).isEmpty();
    }

    @Test
    void byDefaultTheLeaseEndsWithTheMaximum() {
        SimpleLock job =
                lock(new HoldfastLockProvider(client), ofHours(12), ZERO).orElseThrow();
        assertThat(expiresIn()).isBetween(ofHours(11), ofHours(12));
        skippedNanos.addAndGet(ofHours(5).toNanos());
        eventually(() -> expiresIn().toHours() == 6);
        Hold.current().check();
        SimpleLock extended = job.extend(ofDays(3), ZERO).orElseThrow();
        eventually(() -> expiresIn().toHours() == 23);
        extended.unlock();
        assertThat(client.state(name).isHeld()).isFalse();
    }

    @Test
    void aMaximumOfSeveralDaysIsRenewedBeyondItsFirstLease() {
        SimpleLock job =
                lock(new HoldfastLockProvider(client), ofHours(60), ZERO).orElseThrow();
        Hold hold = Hold.current();
        for (int round = 0; round < 2; round++) {
            skippedNanos.addAndGet(ofHours(22).toNanos());
            eventually(() -> hold.timeLeft().toHours() >= 15);
        }
        assertThat(expiresIn()).isBetween(ofHours(15), ofHours(16));
        job.unlock();
    }

    @Test
    void aJobThatEndsDuringAnOutageFreesItsLockAfterwards() {
        try (var cluster = new InMemoryCluster()) {
            Holdfast locks = cluster.client();
            SimpleLock job =
                    lock(new HoldfastLockProvider(locks), ofHours(12), ZERO).orElseThrow();
            cluster.setReachable(false);
            job.unlock();
            cluster.setReachable(true);
            eventually(() -> !locks.state(name).isHeld());
        }
    }

    @Test
    void thePropertyChoosesTheShortLease() {
        Contexts.runner()
                .withPropertyValues("holdfast.shedlock.keep-until-lock-at-most-for=false")
                .run(context -> {
                    SimpleLock job = lock(context.getBean(LockProvider.class), ofDays(400), ZERO)
                            .orElseThrow();
                    assertThat(expiresIn()).isLessThanOrEqualTo(ofMinutes(1));
                    job.unlock();
                });
    }

    @Test
    void aForcedReleaseInterruptsAJobWithTheDefaultLease() {
        Contexts.runner()
                .withPropertyValues("holdfast.shedlock.interrupt-on-loss=true")
                .run(context -> {
                    SimpleLock job = lock(context.getBean(LockProvider.class), ofHours(12), ZERO)
                            .orElseThrow();
                    assertThat(expiresIn()).isGreaterThan(ofHours(11));
                    long fence = Hold.current().fence();
                    var operator =
                            inThread(Executors.callable(() -> Nodes.shared().forceRelease(name, fence)));
                    assertThatThrownBy(new CountDownLatch(1)::await).isInstanceOf(InterruptedException.class);
                    operator.get();
                    job.unlock();
                });
    }
}
