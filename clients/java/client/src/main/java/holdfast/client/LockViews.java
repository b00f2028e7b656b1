package holdfast.client;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import org.jspecify.annotations.Nullable;

/**
 * The JDK's lock interfaces on top of holds. A thread's state exists only while it holds the lock. Unlocking allocates
 * nothing before the release, so it works while the heap is full.
 */
final class LockViews {
    private static final Duration FOREVER = ChronoUnit.FOREVER.getDuration();

    private final Acquirer acquirer;
    private final Map<Thread, Map<String, Ownership>> owned = new ConcurrentHashMap<>();

    LockViews(Acquirer acquirer) {
        this.acquirer = acquirer;
    }

    Lock lock(Target target, Options options) {
        return new View(target, options);
    }

    ReadWriteLock readWriteLock(Target target, Options options) {
        if (!options.shareOf(target.name()).equals(Share.EXCLUSIVE)) {
            throw new IllegalArgumentException("asReadWriteLock does not support the shared and permits options");
        }
        return new Pair(lock(target, options.shared()), lock(target, options));
    }

    private record Pair(Lock readLock, Lock writeLock) implements ReadWriteLock {}

    /** {@code entries} has one item for each call that is not unlocked yet. */
    private record Ownership(Hold hold, Hold.Scope scope, Share share, List<Share> entries) {}

    private final class View implements Lock {
        private final Target target;
        private final Options options;
        private final Share share;

        View(Target target, Options options) {
            this.target = target;
            this.options = options;
            this.share = options.shareOf(target.name());
        }

        @Override
        public void lock() {
            enterUninterruptibly(FOREVER);
        }

        @Override
        public void lockInterruptibly() throws InterruptedException {
            enter(FOREVER);
        }

        @Override
        public boolean tryLock() {
            try {
                enterUninterruptibly(Duration.ZERO);
                return true;
            } catch (LockBusyException | DeadlockException e) {
                return false;
            }
        }

        @Override
        public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
            try {
                enter(Duration.ofNanos(unit.toNanos(time)));
                return true;
            } catch (LockBusyException | DeadlockException e) {
                return false;
            }
        }

        @Override
        public void unlock() {
            Ownership ownership = ownership();
            if (ownership == null || !ownership.entries().remove(share)) {
                throw new IllegalMonitorStateException("This thread does not hold the " + target
                        + ". To release in another thread, use Holdfast.lock.");
            }
            if (ownership.entries().isEmpty()) {
                try {
                    disown();
                    ownership.scope().close();
                } finally {
                    ownership.hold().close();
                }
            }
        }

        @Override
        public Condition newCondition() {
            throw new UnsupportedOperationException("A distributed lock does not support conditions");
        }

        @Override
        public String toString() {
            return "View of the " + target;
        }

        private void enter(Duration wait) throws InterruptedException {
            if (Thread.interrupted()) {
                throw new InterruptedException();
            }
            if (!reenter()) {
                acquirer.acquire(target, options.maxWait(wait), this::own);
            }
        }

        private void enterUninterruptibly(Duration wait) {
            if (!reenter()) {
                acquirer.acquireUninterruptibly(target, options.maxWait(wait), this::own);
            }
        }

        private boolean reenter() {
            Ownership ownership = ownership();
            if (ownership == null) {
                return false;
            }
            if (!ownership.share().equals(share) && !ownership.share().equals(Share.EXCLUSIVE)) {
                throw new DeadlockException(
                        target.names(),
                        "this thread holds a read lock or permits, which cannot be upgraded; unlock first");
            }
            ownership.hold().verify();
            ownership.entries().add(share);
            return true;
        }

        private Hold own(Lease lease) {
            var hold = new Hold(lease);
            try {
                var ownership = new Ownership(hold, hold.makeCurrent(), share, new ArrayList<>(List.of(share)));
                owned.computeIfAbsent(Thread.currentThread(), thread -> new HashMap<>())
                        .put(target.name(), ownership);
                return hold;
            } catch (Throwable e) {
                hold.markClosed();
                disown();
                throw e;
            }
        }

        private void disown() {
            Map<String, Ownership> byName = owned.get(Thread.currentThread());
            if (byName != null) {
                byName.remove(target.name());
                if (byName.isEmpty()) {
                    owned.remove(Thread.currentThread());
                }
            }
        }

        private @Nullable Ownership ownership() {
            Map<String, Ownership> byName = owned.get(Thread.currentThread());
            return byName == null ? null : byName.get(target.name());
        }
    }
}
