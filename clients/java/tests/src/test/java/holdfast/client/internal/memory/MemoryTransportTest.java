package holdfast.client.internal.memory;

import static org.assertj.core.api.Assertions.assertThat;

import holdfast.client.internal.http.Endpoint;
import holdfast.client.internal.http.Json;
import holdfast.client.internal.http.Lane;
import holdfast.client.internal.http.Request;
import java.util.Map;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class MemoryTransportTest {
    private static final long HOUR_MS = 3_600_000;
    private static final Endpoint NODE = new Endpoint("memory", null);

    final MemoryTransport transport = new MemoryTransport();

    private Json acquire(String token, long elapsedMs) throws Exception {
        Map<String, Object> body = Map.of("token", token, "once", Map.of("period_ms", HOUR_MS));
        var request = new Request(Lane.GENERAL, "/v1/locks/job/acquire", body);
        return transport.send(NODE, request.reporting(() -> elapsedMs)).body();
    }

    @ParameterizedTest
    @CsvSource({"60000, 7200000, already_done", "76000, 7200000, ''", "60000, 120000, ''"})
    void aSlowRunBrieflyCoversTheCallsOfItsPeriod(long lateMs, long elapsedMs, String code) throws Exception {
        acquire("slow", 0);
        transport.advance(2 * HOUR_MS);
        transport.send(NODE, new Request(Lane.RELEASE, "/v1/locks/job/release", Map.of("token", "slow", "done", true)));
        transport.advance(lateMs);
        assertThat(acquire("standby", elapsedMs).text("code")).isEqualTo(code);
    }
}
