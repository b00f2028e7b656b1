package holdfast.spring.autoconfigure;

import holdfast.client.Holdfast;
import java.time.Duration;
import java.util.List;
import org.springframework.context.SmartLifecycle;

/**
 * Lets work under a lock finish after the web server and the schedulers have stopped, and before any bean is destroyed.
 */
final class GracefulShutdown implements SmartLifecycle {
    private final List<Holdfast> clients;
    private final Duration timeout;
    private volatile boolean isRunning;

    GracefulShutdown(List<Holdfast> clients, Duration timeout) {
        this.clients = clients;
        this.timeout = timeout;
    }

    @Override
    public void start() {
        isRunning = true;
    }

    @Override
    public void stop() {
        clients.forEach(it -> it.awaitWork(timeout));
        isRunning = false;
    }

    @Override
    public boolean isRunning() {
        return isRunning;
    }

    /** Connection factories stop at phase 0, and the work may need them. */
    @Override
    public int getPhase() {
        return 1;
    }
}
