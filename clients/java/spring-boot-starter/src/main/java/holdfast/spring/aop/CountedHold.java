package holdfast.spring.aop;

import holdfast.client.Hold;
import holdfast.client.Holdfast;
import holdfast.spring.Locked;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;

/** A hold with its users: methods, their pending results, and transactions. The last one releases it. */
final class CountedHold {
    /** The holds of each thread's running methods and open transactions, once for each of them. */
    private static final ThreadLocal<List<CountedHold>> OF_THREAD = ThreadLocal.withInitial(CopyOnWriteArrayList::new);

    private final Holdfast client;
    private final Hold hold;
    private final Locked annotation;
    private final AtomicInteger users = new AtomicInteger();
    private final List<CountedHold> ofThread = OF_THREAD.get();

    CountedHold(Holdfast client, Hold hold, Locked annotation) {
        this.client = client;
        this.hold = hold;
        this.annotation = annotation;
    }

    static Stream<CountedHold> ofThread() {
        return OF_THREAD.get().stream().distinct();
    }

    Hold hold() {
        return hold;
    }

    boolean belongsTo(Holdfast other) {
        return client == other;
    }

    /** Whether this hold gives all that a nested call asks for. */
    boolean covers(Locked wanted) {
        boolean isExclusive = !annotation.shared() && annotation.limit() == 0;
        return isExclusive || (annotation.shared() == wanted.shared() && annotation.limit() == wanted.limit());
    }

    /** Adds a user on the thread. */
    void enter() {
        users.incrementAndGet();
        ofThread.add(this);
    }

    /** The user leaves the thread, but keeps the hold until its release. */
    void leaveThread() {
        ofThread.remove(this);
    }

    void release() {
        if (users.decrementAndGet() == 0) {
            hold.close();
        }
    }

    CompletionStage<?> releaseAsync() {
        return users.decrementAndGet() == 0 ? hold.closeAsync() : CompletableFuture.completedFuture(true);
    }
}
