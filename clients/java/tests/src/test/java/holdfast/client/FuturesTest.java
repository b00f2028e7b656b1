package holdfast.client;

import static java.time.Duration.ofMinutes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.internal.concurrent.Futures;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import org.junit.jupiter.api.Test;

class FuturesTest {
    @Test
    void anInterruptedWaiterStopsEvenIfItsTurnHasCome() {
        Thread.currentThread().interrupt();
        assertThatThrownBy(() -> Futures.get(CompletableFuture.completedFuture(true)))
                .isInstanceOf(InterruptedException.class);
    }

    @Test
    void aWaitInAForkJoinPoolLetsAnotherThreadRunTheAwaitedTask() {
        var pool = new ForkJoinPool(1);
        var ranElsewhere = CompletableFuture.supplyAsync(
                () -> Futures.join(CompletableFuture.supplyAsync(Thread::currentThread, pool))
                        != Thread.currentThread(),
                pool);
        assertThat(ranElsewhere).succeedsWithin(ofMinutes(2)).isEqualTo(true);
        pool.shutdown();
    }
}
