package holdfast.client.internal.failover;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.assertj.core.api.Assertions.assertThat;

import holdfast.client.internal.concurrent.Scheduler;
import holdfast.client.internal.failover.Outcome.Cause;
import holdfast.client.internal.failover.Outcome.Failure;
import holdfast.client.internal.http.Endpoint;
import holdfast.client.internal.http.Request;
import holdfast.client.internal.memory.MemoryTransport;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class RetriesTest {
    final AtomicLong nanos = new AtomicLong();
    final Cluster cluster = new Cluster(
            List.of(new Endpoint("memory", null)), new MemoryTransport(), new Scheduler(nanos::get), 10_000);
    final Retries retries = new Retries(cluster);

    private void failAfter(long tookMs, Failure failure) {
        Exchange exchange = cluster.current().exchange(Request.get("/readyz"), body -> true);
        nanos.addAndGet(MILLISECONDS.toNanos(tookMs));
        retries.failed(cluster.current(), exchange, failure);
    }

    @ParameterizedTest
    @CsvSource({"NO_EFFECT, 20, refused", "NO_EFFECT, 1000, timed out", "CERTIFICATE, 20, timed out"})
    void aTryThatWasCutShortKeepsTheCauseOfAnOutage(Cause earlier, long silentMs, String detail) {
        failAfter(1, new Failure(earlier, "refused"));
        failAfter(silentMs, Failure.SILENCE);
        assertThat(retries.summary().detail()).contains(detail);
        assertThat(retries.summary().cause()).isEqualTo(Cause.UNKNOWN);
    }
}
