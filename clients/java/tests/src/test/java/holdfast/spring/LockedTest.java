package holdfast.spring;

import static holdfast.testbed.Waiting.eventually;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.Hold;
import holdfast.client.Holdfast;
import holdfast.client.LockBusyException;
import holdfast.client.LockLostException;
import holdfast.testbed.Contexts;
import holdfast.testbed.Nodes;
import holdfast.testbed.Postgres;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Stream;
import org.assertj.core.api.ThrowingConsumer;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import reactor.core.publisher.Mono;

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

        @Async
        @Locked(value = "order/#{#id}", limit = 2)
        public Future<List<Integer>> slots(long id) {
            return CompletableFuture.completedFuture(Hold.current().slots());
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

    static class Hidden {
        @Locked("a")
        @SuppressWarnings("UnusedMethod")
        private void run() {}
    }

    static class Fixed {
        @Locked("a")
        public final void run() {}
    }

    static class Reactive {
        @Locked("a")
        public Mono<String> run() {
            return Mono.empty();
        }
    }

    static class Lazy {
        @Locked("a")
        public Stream<String> run() {
            return Stream.empty();
        }
    }

    static class Misspelt {
        @Locked("a/#{#idd}")
        public void run(long id) {}
    }

    static class Unbraced {
        @Locked("a/#id")
        public void run(long id) {}
    }

    static class Vague {
        @Locked(value = "a", ttl = "soon")
        public void run() {}
    }

    @ParameterizedTest
    @CsvSource({
        "Hidden, is private",
        "Fixed, is final",
        "Reactive, returns Mono",
        "Lazy, returns Stream",
        "Misspelt, no parameter #idd",
        "Unbraced, write #{#id}",
        "Vague, ttl must be"
    })
    void aMethodThatCannotBeProtectedStopsTheStartEvenInALazyBean(String bean, String message) throws Exception {
        Class<?> type = Class.forName(LockedTest.class.getName() + "$" + bean);
        Contexts.runner()
                .withInitializer(
                        context -> ((GenericApplicationContext) context).registerBean(type, it -> it.setLazyInit(true)))
                .run(context ->
                        assertThat(context.getStartupFailure()).hasMessageContainingAll(bean + ".run", message));
    }
}
