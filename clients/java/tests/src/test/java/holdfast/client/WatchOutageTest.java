package holdfast.client;

import static java.time.Duration.ofDays;
import static java.time.Duration.ofHours;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.internal.http.Endpoint;
import holdfast.client.internal.http.Json;
import holdfast.client.internal.http.Request;
import holdfast.client.internal.http.Transport;
import holdfast.testbed.Nodes;
import java.io.IOException;
import java.net.ConnectException;
import java.time.Duration;
import java.util.List;
import java.util.OptionalLong;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/** How long a watch keeps reconnecting. The client's clock skips one timeout whenever a connection fails. */
class WatchOutageTest {
    private static final Duration TIMEOUT = ofHours(1);

    final AtomicLong skippedNanos = new AtomicLong();
    final AtomicInteger failuresLeft = new AtomicInteger();
    volatile boolean refuses;

    @AutoClose
    final Holdfast locks = Nodes.builder("unused")
            .timeout(TIMEOUT)
            .nanoClock(() -> System.nanoTime() + skippedNanos.get())
            .build(List.of(new Endpoint("memory", null)), new ShortStreams());

    /** The first stream is empty, and each later one has a single event. */
    private final class ShortStreams implements Transport {
        @Override
        public Response send(Endpoint endpoint, Request request) {
            throw new UnsupportedOperationException();
        }

        @Override
        public Response stream(Endpoint endpoint, Request request, EventSink sink) throws IOException {
            if (failuresLeft.getAndDecrement() > 0) {
                skippedNanos.addAndGet(TIMEOUT.toNanos());
                throw new ConnectException();
            }
            if (refuses) {
                return new Response(403, Json.parse("{\"code\":\"forbidden\"}"));
            }
            sink.opened(OptionalLong.of(0));
            if (request.path().endsWith("since=0")) {
                List.of("id: 1", "data: {\"event\":\"acquired\"}", "").forEach(sink::line);
            }
            throw new IOException("the stream has ended");
        }
    }

    @Test
    void takeOutlastsAnOutageOfFiveTimeouts() throws Exception {
        Watch watch = locks.watch("job");
        failuresLeft.set(5);
        assertThat(watch.take().kind()).isEqualTo("acquired");
    }

    @Test
    void takeGivesUpAfterSixTimeoutsAndCanBeCalledAgain() throws Exception {
        Watch watch = locks.watch("job");
        failuresLeft.set(6);
        assertThatThrownBy(watch::take).isInstanceOf(UnreachableException.class);
        assertThat(watch.take().kind()).isEqualTo("acquired");
    }

    @Test
    void theFirstConnectionAndPollGiveUpAfterOneTimeout() throws Exception {
        failuresLeft.set(1);
        assertThatThrownBy(() -> locks.watch("job")).isInstanceOf(UnreachableException.class);
        Watch watch = locks.watch("job");
        failuresLeft.set(1);
        assertThatThrownBy(() -> watch.poll(ofDays(1))).isInstanceOf(UnreachableException.class);
    }

    @Test
    void aRefusalEndsTheReconnecting() throws Exception {
        Watch watch = locks.watch("job");
        refuses = true;
        assertThatThrownBy(watch::take).isInstanceOf(AccessRefusedException.class);
    }
}
