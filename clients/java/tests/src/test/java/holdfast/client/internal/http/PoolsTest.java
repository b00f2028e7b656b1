package holdfast.client.internal.http;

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

    /** On Java 17, each such pool leaves a thread behind until a garbage collection. */
    @Test
    void poolsWithoutAResponseAreReplacedLessAndLessOftenUntilOneArrives() {
        assertThat(Stream.generate(this::secondsUntilReplaced).limit(6)).containsExactly(7, 13, 25, 49, 97, 97);
        pools.noteResponse();
        assertThat(secondsUntilReplaced()).isEqualTo(7);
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
