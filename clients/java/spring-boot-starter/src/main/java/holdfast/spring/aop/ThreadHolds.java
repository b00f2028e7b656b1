package holdfast.spring.aop;

import holdfast.client.Holdfast;
import java.lang.ref.WeakReference;
import java.util.AbstractMap.SimpleImmutableEntry;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/** The holds of one thread's running methods and open transactions. A transaction may end in another thread. */
final class ThreadHolds {
    /** Only its holds keep an instance alive. A container's thread would otherwise keep the application's classes. */
    private static final ThreadLocal<@Nullable WeakReference<ThreadHolds>> CURRENT = new ThreadLocal<>();

    private final Map<Object, Uses> holds = new LinkedHashMap<>();
    private final Deque<CountedHold> running = new ArrayDeque<>();

    private static final class Uses {
        final CountedHold counted;
        int count;

        Uses(CountedHold counted) {
            this.counted = counted;
        }
    }

    static ThreadHolds current() {
        WeakReference<ThreadHolds> known = CURRENT.get();
        ThreadHolds holds = known == null ? null : known.get();
        if (holds == null) {
            holds = new ThreadHolds();
            CURRENT.set(new WeakReference<>(holds));
        }
        return holds;
    }

    /**
     * The JDK's caches for the {@code equals} of a record would keep the application's classes too. {@code Map.entry}
     * would reject a mocked hold, which has no name.
     */
    static Object key(Holdfast client, String name) {
        return new SimpleImmutableEntry<>(client, name);
    }

    /** Returns the holds of the methods on the stack. Only the thread itself uses them. */
    Deque<CountedHold> running() {
        return running;
    }

    synchronized @Nullable CountedHold find(Holdfast client, String name) {
        Uses uses = holds.get(key(client, name));
        return uses == null ? null : uses.counted;
    }

    synchronized Optional<String> owner(Holdfast client) {
        return holds.values().stream()
                .map(it -> it.counted)
                .filter(it -> it.client() == client)
                .findFirst()
                .map(it -> it.hold().owner());
    }

    synchronized void add(CountedHold counted) {
        holds.computeIfAbsent(counted.key(), key -> new Uses(counted)).count++;
    }

    /** Allocates nothing, because an entry that a full heap left behind would fail the thread's later calls. */
    synchronized void remove(CountedHold counted) {
        Uses uses = holds.get(counted.key());
        if (uses != null && --uses.count == 0) {
            holds.remove(counted.key());
        }
    }
}
