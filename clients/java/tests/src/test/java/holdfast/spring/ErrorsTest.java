package holdfast.spring;

import static holdfast.testbed.Waiting.eventually;
import static java.time.Duration.ZERO;
import static java.time.Duration.ofHours;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import holdfast.client.Holdfast;
import holdfast.client.InMemoryCluster;
import holdfast.spring.shedlock.HoldfastLockProvider;
import holdfast.testbed.Contexts;
import holdfast.testbed.FailingClock;
import holdfast.testbed.Nodes;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import net.javacrumbs.shedlock.core.LockConfiguration;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;

/** An error in the starter's own steps must not leave a lock that is renewed for no caller. */
class ErrorsTest {
    @AutoClose
    final InMemoryCluster cluster = new InMemoryCluster();

    final FailingClock clock = new FailingClock();
    final Holdfast locks = cluster.client(Nodes.builder("unused").nanoClock(clock));

    static class Shop {
        @Locked("#{#name}")
        public Object pass(String name, Object result) {
            return result;
        }

        @Locked("fail")
        public void failAfter(Runnable work) {
            work.run();
            throw new ArithmeticException();
        }

        @Locked("later")
        public CompletionStage<?> later(CompletionStage<?> work) {
            return work;
        }
    }

    @Test
    void anErrorAtAnyStepOfAShedLockJobLeavesNoLock() {
        var provider = new HoldfastLockProvider(locks);
        clock.failEachRead(
                () -> provider.lock(new LockConfiguration(Instant.now(), "job", ofHours(1), ZERO))
                        .orElseThrow()
                        .unlock(),
                this::areAllFree);
    }

    @Test
    void anErrorInOneReleaseOfATransactionDoesNotStopTheOthers() {
        withShop(shop -> clock.failEachRead(
                () -> inTransaction(() -> {
                    shop.pass("first", "");
                    shop.pass("second", "");
                }),
                this::areAllFree));
    }

    @Test
    void anErrorInTheReleaseDoesNotHideTheExceptionOfTheMethod() {
        withShop(shop -> {
            Throwable error = catchThrowable(() -> shop.failAfter(() -> clock.failAllReads(true)));
            clock.failAllReads(false);
            assertThat(error).isInstanceOf(ArithmeticException.class);
            assertThat(error.getSuppressed()).singleElement().isInstanceOf(OutOfMemoryError.class);
            eventually(this::areAllFree);
        });
    }

    @Test
    void aResultThatCannotBeAwaitedKeepsTheLockBecauseItsWorkMayStillRun() {
        var broken = new CompletableFuture<String>() {
            @Override
            public CompletableFuture<String> whenComplete(BiConsumer<? super String, ? super Throwable> action) {
                throw new OutOfMemoryError("injected");
            }
        };
        withShop(shop -> {
            assertThatThrownBy(() -> shop.later(broken)).hasMessage("injected");
            assertThat(areAllFree()).isFalse();
        });
    }

    private void withShop(Consumer<Shop> test) {
        Contexts.runner()
                .withBean(Holdfast.class, () -> locks)
                .withBean(Shop.class)
                .run(context -> test.accept(context.getBean(Shop.class)));
    }

    private static void inTransaction(Runnable work) {
        TransactionSynchronizationManager.initSynchronization();
        TransactionSynchronizationManager.setActualTransactionActive(true);
        try {
            work.run();
        } finally {
            TransactionSynchronizationUtils.triggerAfterCompletion(TransactionSynchronization.STATUS_COMMITTED);
            TransactionSynchronizationManager.clear();
        }
    }

    private boolean areAllFree() {
        return locks.list("").isEmpty();
    }
}
