package holdfast.client.internal.credentials;

import static holdfast.testbed.Waiting.eventually;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;

import holdfast.testbed.Sandbox;
import holdfast.testbed.ThreadLog;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Queue;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

@Isolated("Captures the log")
class ReloadingTest {
    @AutoClose
    final Sandbox sandbox = new Sandbox();

    final Queue<RuntimeException> failures = new ArrayDeque<>();
    final Reloading<String> key = new Reloading<>(List.of(sandbox.write("key", "old")), () -> {
        if (!failures.isEmpty()) {
            throw failures.remove();
        }
        return sandbox.read("key");
    });

    @Test
    void aFailedReadIsRetriedOnceASecondWithOneWarning() {
        try (var log = new ThreadLog()) {
            failures.add(new IllegalArgumentException("Too many open files"));
            failures.add(new IllegalStateException("Too many open files"));
            sandbox.write("key", "rotated");
            long began = System.nanoTime();
            assertThat(key.get()).isEqualTo("old");
            eventually(() -> key.get().equals("rotated"));
            assertThat(Duration.ofNanos(System.nanoTime() - began)).isGreaterThanOrEqualTo(ofSeconds(2));
            assertThat(log.messages()).singleElement().asString().contains("Too many open files");
        }
    }

    @Test
    void aChangeAfterAFailedReadCountsImmediately() {
        failures.add(new IllegalArgumentException("The file is cut off"));
        sandbox.write("key", "ro");
        assertThat(key.get()).isEqualTo("old");
        sandbox.write("key", "rotated");
        assertThat(key.get()).isEqualTo("rotated");
    }
}
