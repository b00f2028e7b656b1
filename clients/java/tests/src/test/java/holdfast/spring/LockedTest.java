package holdfast.spring;

import static holdfast.testbed.Waiting.eventually;
import static holdfast.testbed.Waiting.inThread;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.Hold;
import holdfast.client.Holdfast;
import holdfast.client.LockBusyException;
import holdfast.client.LockLostException;
import holdfast.client.LockOptions;
import holdfast.testbed.Balancer;
import holdfast.testbed.Contexts;
import holdfast.testbed.Nodes;
import holdfast.testbed.Postgres;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.assertj.core.api.ThrowingConsumer;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

class LockedTest {
    @AutoClose
    static Postgres postgres;

    @AutoClose
    final Holdfast others = Nodes.shared().client();

    final long id = ThreadLocalRandom.current().nextLong(Long.MAX_VALUE);
    final JdbcTemplate sql = postgres.sql();
    final PlatformTransactionManager manager = new DataSourceTransactionManager(sql.getDataSource());
    final TransactionTemplate transactions = new TransactionTemplate(manager);
    final ApplicationContextRunner runner = Contexts.runner()
            .withUserConfiguration(Features.class)
            .withBean(PlatformTransactionManager.class, () -> manager)
            .withBean(Shop.class);

    @EnableTransactionManagement
    @EnableAsync
    static class Features {}

    static class Shop {
        @Locked("order/#{#id}")
        @Transactional
        public void ship(long id, Runnable work) {
            work.run();
        }

        @Locked(value = "order/#{#id}", maxWait = "${wait:0}")
        public String peek(Object id) {
            return Hold.current().name();
        }

        @Locked("order/#{#id}")
        public CompletionStage<String> later(long id, CompletionStage<String> work) {
            return work;
        }

        @Locked(value = "order/#{#id}", shared = true, maxWait = "0")
        public CompletionStage<String> read(long id, CompletionStage<String> work) {
            return work;
        }

        @Locked("order/#{#id}")
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void shipAlone(long id, Runnable work) {
            work.run();
        }

        @Locked(value = "order/#{#id}", maxHold = "5s", interruptOnLoss = true)
        public void overrun(long id) throws InterruptedException {
            new CountDownLatch(1).await();
        }

        @Async
        @Locked(value = "order/#{#id}", limit = 2)
        public Future<List<Integer>> slots(long id) {
            return CompletableFuture.completedFuture(Hold.current().slots());
        }

        @Locked(value = "order/#{#id}", limit = 2, anyLimit = true)
        public List<Integer> slotsUnderAnyLimit(long id) {
            return Hold.current().slots();
        }

        @Locked(value = "order/#{#id}", interruptOnLoss = true)
        public void hang(long id) throws InterruptedException {
            Hold.current().limitTo(Duration.ZERO);
            new CountDownLatch(1).await();
        }
    }

    @BeforeAll
    static void startDatabase() throws IOException {
        postgres = new Postgres();
    }

    private void withShop(ThrowingConsumer<Shop> test) {
        runner.run(context -> test.accept(context.getBean(Shop.class)));
    }

    private boolean isHeld() {
        return others.state("order/" + id).isHeld();
    }

    private void insert() {
        sql.update("INSERT INTO orders (id) VALUES (?)", id);
    }

    private boolean isStored() {
        return !sql.queryForList("SELECT id FROM orders WHERE id = ?", id).isEmpty();
    }

    private void lose() {
        Nodes.shared()
                .forceRelease(
                        "order/" + id,
                        others.state("order/" + id).holders().get(0).fence());
    }

    @Test
    void theLockSurroundsTheTransaction() {
        var heldAtBeginAndEnd = new ArrayList<Boolean>();
        ((ConfigurableTransactionManager) manager).addListener(new TransactionExecutionListener() {
            @Override
            public void beforeBegin(TransactionExecution transaction) {
                heldAtBeginAndEnd.add(isHeld());
            }

            @Override
            public void afterCommit(TransactionExecution transaction, Throwable failure) {
                heldAtBeginAndEnd.add(isHeld());
            }
        });
        withShop(shop -> shop.ship(id, this::insert));
        assertThat(heldAtBeginAndEnd).containsExactly(true, true);
        assertThat(isStored()).isTrue();
        assertThat(isHeld()).isFalse();
    }

    @Test
    void aCallersTransactionKeepsTheLockForNestedAndLaterCalls() {
        withShop(shop -> transactions.executeWithoutResult(status -> {
            shop.ship(id, () -> shop.peek(id));
            assertThat(isHeld()).isTrue();
            shop.ship(id, this::insert);
        }));
        assertThat(isStored()).isTrue();
        assertThat(isHeld()).isFalse();
    }

    @Test
    void anyLimitAcceptsTheCurrentLimit() throws Exception {
        others.lock("order/" + id, LockOptions.defaults().permits(2, 3));
        withShop(shop -> assertThat(shop.slotsUnderAnyLimit(id)).containsExactly(2));
    }

    @Test
    void aLostLockPreventsTheCommit() {
        withShop(shop -> assertThatThrownBy(() -> shop.ship(id, () -> {
                    insert();
                    lose();
                }))
                .isInstanceOf(LockLostException.class));
        assertThat(isStored()).isFalse();
    }

    @Test
    void aLossAfterTheMethodPreventsTheCallersCommit() {
        withShop(shop -> assertThatThrownBy(() -> transactions.executeWithoutResult(status -> {
                    shop.ship(id, this::insert);
                    lose();
                }))
                .isInstanceOf(LockLostException.class));
        assertThat(isStored()).isFalse();
    }

    @Test
    void aLockThatIsTakenAndLostJustBeforeTheCommitPreventsIt() {
        withShop(shop -> {
            var callback = new TransactionSynchronization() {
                @Override
                public void beforeCommit(boolean readOnly) {
                    shop.ship(id, LockedTest.this::insert);
                    lose();
                }
            };
            assertThatThrownBy(() -> transactions.executeWithoutResult(
                            status -> TransactionSynchronizationManager.registerSynchronization(callback)))
                    .isInstanceOf(LockLostException.class);
        });
        assertThat(isStored()).isFalse();
    }

    @Test
    void aStageHoldsTheLockUntilItEndsEvenAgainstItsOwnThread() {
        withShop(shop -> {
            var work = new CompletableFuture<String>();
            var result = shop.later(id, work).toCompletableFuture();
            assertThatThrownBy(() -> shop.peek(id)).isInstanceOf(LockBusyException.class);
            work.completeExceptionally(new IOException());
            assertThatThrownBy(result::get).hasCauseInstanceOf(IOException.class);
            assertThat(isHeld()).isFalse();
        });
    }

    @Test
    void aLaterCallInATransactionWaitsForTheEarlierStage() {
        withShop(shop -> transactions.executeWithoutResult(status -> {
            var work = new CompletableFuture<String>();
            shop.later(id, work);
            assertThatThrownBy(() -> shop.peek(id)).isInstanceOf(LockBusyException.class);
            Thread caller = Thread.currentThread();
            var _ = inThread(() -> {
                eventually(() -> caller.getState() == Thread.State.TIMED_WAITING);
                return work.completeExceptionally(new IOException());
            });
            shop.ship(id, () -> assertThat(work).isDone());
        }));
        eventually(() -> !isHeld());
    }

    @Test
    void nestedCallsAndReadersDoNotWaitForAStage() {
        withShop(shop -> transactions.executeWithoutResult(status -> {
            var work = new CompletableFuture<String>();
            shop.ship(id, () -> {
                shop.read(id, work);
                shop.peek(id);
            });
            shop.read(id, work);
            assertThatThrownBy(() -> shop.peek(id)).isInstanceOf(LockBusyException.class);
            work.complete("done");
            shop.peek(id);
        }));
    }

    @Test
    void aLoopOfNewTransactionsAsksTheClusterInProportionToItsLength() throws Exception {
        try (var balancer = new Balancer(Nodes.shared().endpoints())) {
            runner.withPropertyValues("holdfast.endpoints=" + balancer.address(), "holdfast.ttl=1h")
                    .run(context -> transactions.executeWithoutResult(status -> {
                        for (int i = 0; i < 30; i++) {
                            context.getBean(Shop.class).shipAlone(id + i, () -> {});
                        }
                    }));
            // Each lock is verified for its own commit and for the caller's. A slow request is repeated.
            assertThat(balancer.count("/renew ")).isBetween(60L, 120L);
        }
    }

    @Test
    void aNewTransactionInsideAMethodNeedsThatMethodsLock() {
        withShop(shop -> assertThatThrownBy(() -> shop.ship(
                        id,
                        () -> shop.shipAlone(id + 1, () -> {
                            insert();
                            lose();
                        })))
                .isInstanceOf(LockLostException.class));
        assertThat(isStored()).isFalse();
    }

    @Test
    void theMaximumHoldEndsAMethodThatHangs() {
        withShop(shop -> assertThatThrownBy(() -> shop.overrun(id))
                .isInstanceOf(InterruptedException.class)
                .hasStackTraceContaining("maximum hold"));
        eventually(() -> !isHeld());
    }

    @Test
    void aWaitingCallNeedsNoSpareThreadOfAForkJoinPool() {
        var pool = new ForkJoinPool(
                3, ForkJoinPool.defaultForkJoinWorkerThreadFactory, null, false, 3, 3, 1, null, 1, TimeUnit.SECONDS);
        var fences = new CopyOnWriteArrayList<Long>();
        withShop(shop -> {
            Runnable call = () -> shop.ship(id, () -> fences.add(Hold.current().fence()));
            var tasks = CompletableFuture.supplyAsync(
                    () -> Stream.generate(() -> CompletableFuture.runAsync(call, pool))
                            .limit(20)
                            .toList(),
                    pool);
            tasks.get().forEach(CompletableFuture::join);
        });
        pool.shutdown();
        assertThat(fences).hasSize(20).isSorted().doesNotHaveDuplicates();
    }

    @Test
    void anAsyncMethodTakesItsPermitInItsOwnThread() {
        withShop(shop -> assertThat(shop.slots(id).get()).containsExactly(0));
    }

    @Test
    void aLossCanInterruptTheMethod() {
        withShop(shop -> assertThatThrownBy(() -> shop.hang(id)).isInstanceOf(InterruptedException.class));
    }

    @Test
    void anArgumentIsTextAndMustIdentifyTheLock() {
        withShop(shop -> {
            assertThat(shop.peek("#{1+1}${x}")).isEqualTo("order/#{1+1}${x}");
            assertThatThrownBy(() -> shop.peek(null)).hasMessageContaining("is null");
            assertThatThrownBy(() -> shop.peek(new Object())).hasMessageContaining("no toString");
        });
    }

    @Test
    void shutdownLetsRunningWorkCommit() {
        runner.withPropertyValues("holdfast.shutdown-timeout=1h").run(context -> {
            var closing = new Thread(context::close);
            context.getBean(Shop.class).ship(id, () -> {
                closing.start();
                eventually(() -> closing.getState() == Thread.State.WAITING);
                insert();
            });
            closing.join();
        });
        assertThat(isStored()).isTrue();
    }

    interface Store {
        @Locked("store/#{#key}")
        String put(String key);
    }

    static class FileStore implements Store {
        @Override
        public String put(String file) {
            return Hold.current().name();
        }
    }

    @Test
    void anAnnotationOnAnInterfaceUsesItsParameterNames() {
        runner.withBean(FileStore.class)
                .run(context ->
                        assertThat(context.getBean(Store.class).put("a")).isEqualTo("store/a"));
    }
}
