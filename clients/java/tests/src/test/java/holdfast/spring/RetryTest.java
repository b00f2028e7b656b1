package holdfast.spring;

import static org.assertj.core.api.Assertions.assertThat;

import holdfast.client.Hold;
import holdfast.client.InMemoryCluster;
import holdfast.client.LockBusyException;
import holdfast.client.LockListener;
import holdfast.testbed.Contexts;
import holdfast.testbed.Nodes;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.springframework.retry.annotation.EnableRetry;
import org.springframework.retry.annotation.Retryable;

class RetryTest {
    @EnableRetry
    static class Retries {}

    static class Reports {
        @Retryable(retryFor = LockBusyException.class)
        @Locked(value = "report", maxWait = "0")
        public String write() {
            return Hold.current().name();
        }
    }

    @Test
    void springRetryRepeatsABusyLock() {
        try (var cluster = new InMemoryCluster()) {
            Hold rival =
                    cluster.client(Nodes.builder("unused")).tryLock("report").orElseThrow();
            var freeAfterFirstTry = new LockListener() {
                @Override
                public void onNotAcquired(String pattern, Duration waited, Exception cause) {
                    rival.close();
                }
            };
            Contexts.runner()
                    .withUserConfiguration(Retries.class)
                    .withBean(Reports.class)
                    .withBean(InMemoryCluster.class, () -> cluster)
                    .withBean(LockListener.class, () -> freeAfterFirstTry)
                    .run(context ->
                            assertThat(context.getBean(Reports.class).write()).isEqualTo("report"));
        }
    }
}
