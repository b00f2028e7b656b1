package holdfast.spring.aop;

import holdfast.client.Holdfast;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/** The holds of one thread's running methods and open transactions. A transaction may end in another thread. */
final class ThreadHolds {
    private static final ThreadLocal<ThreadHolds> CURRENT = ThreadLocal.withInitial(ThreadHolds::new);

    private final Map<Key, Uses> holds = new LinkedHashMap<>();
    private final Deque<CountedHold> running = new ArrayDeque<>();

    private record Key(Holdfast client, String name) {
        Key(CountedHold counted) {
            this(counted.client(), counted.hold().name());
        }
    }

    private record Uses(CountedHold counted, int count) {}

    static ThreadHolds current() {
        return CURRENT.get();
    }

    /** Returns the holds of the methods on the stack. Only the thread itself uses them. */
    Deque<CountedHold> running() {
        return running;
    }

    synchronized @Nullable CountedHold find(Holdfast client, String name) {
        Uses uses = holds.get(new Key(client, name));
        return uses == null ? null : uses.counted();
    }

    synchronized Optional<String> owner(Holdfast client) {
        return holds.values().stream()
                .map(Uses::counted)
                .filter(it -> it.client() == client)
                .findFirst()
                .map(it -> it.hold().owner());
    }

    synchronized void add(CountedHold counted) {
        holds.compute(new Key(counted), (key, uses) -> new Uses(counted, uses == null ? 1 : uses.count() + 1));
    }

    synchronized void remove(CountedHold counted) {
        holds.computeIfPresent(
                new Key(counted), (key, uses) -> uses.count() == 1 ? null : new Uses(counted, uses.count() - 1));
    }
}
