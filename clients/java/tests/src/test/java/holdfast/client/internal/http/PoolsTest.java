package holdfast.client.internal.http;

import static holdfast.testbed.Waiting.eventually;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.testbed.Sandbox;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class PoolsTest {
    long nowNanos;

    @AutoClose
    final Pools pools = new Pools(null, builder -> {}, () -> nowNanos);

    final HttpRequest refused = HttpRequest.newBuilder(URI.create("http://" + Sandbox.freeAddress()))
            .build();

    @Test
    void aPoolWithoutAResponseIsReplacedAfterSixSeconds() {
        assertThat(Stream.generate(this::secondsUntilReplaced).limit(3)).containsExactly(7, 7, 7);
    }

    @Test
    void aReplacedPoolThatNeverConnectedLeavesNoThread() {
        Pool pool = current();
        secondsUntilReplaced();
        eventually(() -> pool.client().isTerminated());
    }

    private int secondsUntilReplaced() {
        Pool pool = current();
        assertThatThrownBy(() -> pool.send(refused, BodyHandlers.ofString())).isInstanceOf(IOException.class);
        int seconds = 0;
        for (; current() == pool; seconds++) {
            nowNanos += SECONDS.toNanos(1);
            pools.retire(Lane.RENEWAL, nowNanos);
        }
        return seconds;
    }

    private Pool current() {
        Pool pool = Sandbox.unchecked(() -> pools.retain(Lane.RENEWAL, Route.BY_NAME, null));
        pool.release();
        return pool;
    }
}
