package holdfast.client;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.internal.concurrent.Futures;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class FuturesTest {
    @Test
    void anInterruptedWaiterStopsEvenIfItsTurnHasCome() {
        Thread.currentThread().interrupt();
        assertThatThrownBy(() -> Futures.get(CompletableFuture.completedFuture(true)))
                .isInstanceOf(InterruptedException.class);
    }
}
