package holdfast.spring;

import static holdfast.testbed.Waiting.eventually;
import static holdfast.testbed.Waiting.inThread;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.Hold;
import holdfast.client.Holdfast;
import holdfast.spring.integration.HoldfastLockRegistry;
import holdfast.testbed.Contexts;
import holdfast.testbed.Nodes;
import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.UUID;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.locks.Lock;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfSystemProperty;
import org.springframework.integration.leader.DefaultCandidate;
import org.springframework.integration.leader.event.OnGrantedEvent;
import org.springframework.integration.leader.event.OnRevokedEvent;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;
import org.springframework.integration.support.locks.LockRegistry;

class LockRegistryTest {
    @AutoClose
    final Holdfast others = Nodes.shared().client();

    final String name = UUID.randomUUID().toString();

    @Test
    void aLeaderStepsDownAtAForcedReleaseAndCampaignsAgain() {
        Contexts.runner().withPropertyValues("holdfast.ttl=1h").run(context -> {
            var events = new LinkedBlockingQueue<Object>();
            var initiator = new LockRegistryLeaderInitiator(
                    context.getBean(LockRegistry.class), new DefaultCandidate("me", name));
            initiator.setApplicationEventPublisher(events::add);
            initiator.start();
            assertThat(events.take()).isInstanceOf(OnGrantedEvent.class);
            var rival = inThread(() -> others.lock(name));
            eventually(() -> others.state(name).queueLength() == 1);

            Nodes.shared()
                    .forceRelease(name, others.state(name).holders().get(0).fence());
            assertThat(events.take()).isInstanceOf(OnRevokedEvent.class);
            rival.get().close();
            assertThat(events.take()).isInstanceOf(OnGrantedEvent.class);
            initiator.stop();
            eventually(() -> !others.state(name).isHeld());
        });
    }

    @Test
    void unlockingALostLockIsAConcurrentModification() {
        Contexts.runner()
                .withPropertyValues("holdfast.lock-registry.prefix=flows/")
                .run(context -> {
                    Lock lock = context.getBean(LockRegistry.class).obtain(name);
                    assertThat(lock.tryLock()).isTrue();
                    Nodes.shared().forceRelease("flows/" + name, Hold.current().fence());
                    assertThatThrownBy(lock::unlock).isInstanceOf(ConcurrentModificationException.class);
                });
    }

    @Test
    @DisabledIfSystemProperty(named = "tested-boot.version", matches = "3.*")
    void aLockTakesAndChangesItsTtl() throws Exception {
        var registry = new HoldfastLockRegistry(others, "");
        assertThat(registry.obtain(name).tryLock(Duration.ZERO, ofHours(1))).isTrue();
        assertThat(others.state(name).holders().get(0).expiresIn()).isGreaterThan(ofMinutes(50));
        registry.renewLock(name, ofMinutes(5));
        assertThat(others.state(name).holders().get(0).expiresIn()).isLessThanOrEqualTo(ofMinutes(5));
        registry.obtain(name).unlock();
        assertThatThrownBy(() -> registry.renewLock(name)).isInstanceOf(IllegalStateException.class);
    }
}
