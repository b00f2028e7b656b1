package holdfast.client.internal.concurrent;

import static holdfast.testbed.Waiting.eventually;
import static java.time.Duration.ofMinutes;
import static org.assertj.core.api.Assertions.assertThat;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class SchedulerTest {
    @AutoClose("retire")
    final Scheduler scheduler = new Scheduler(System::nanoTime);

    final AtomicInteger runs = new AtomicInteger();

    @Test
    void aFailingAlarmIsRepeatedWithoutDelayingOthers() {
        Scheduler.Alarm failing = scheduler.at(0, () -> failUntil(Integer.MAX_VALUE));
        eventually(() -> runs.get() > 1);
        assertThat(scheduler.firstOf(scheduler.now())).succeedsWithin(ofMinutes(1));
        failing.cancel();
    }

    @Test
    void aFailingWorkerTaskIsRepeated() {
        scheduler.execute(() -> failUntil(3));
        eventually(() -> runs.get() == 3);
    }

    @Test
    void anInterruptDoesNotMakeTheTimerSpin() {
        var timer = new CompletableFuture<Thread>();
        scheduler.at(0, () -> {
            Thread.currentThread().interrupt();
            timer.complete(Thread.currentThread());
        });
        eventually(() -> !timer.join().isInterrupted() && timer.join().isAlive());
    }

    private void failUntil(int run) {
        if (runs.incrementAndGet() < run) {
            throw new OutOfMemoryError("injected");
        }
    }
}
