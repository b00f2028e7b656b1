package holdfast.client;

import static holdfast.testbed.Waiting.eventually;
import static holdfast.testbed.Waiting.inThread;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.testbed.Nodes;
import holdfast.testbed.Sandbox;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.Lock;
import java.util.logging.Logger;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;

/** Applications that run out of memory or threads, and then recover. */
class ShortageTest {
    @AutoClose
    final Sandbox sandbox = new Sandbox();

    @Test
    void aClientOutlivesAFullHeap() {
        sandbox.run(
                Sandbox.quick(Sandbox.JAVA),
                List.of("-Xmx16m", "-XX:-UseTLAB", "-cp", Sandbox.CLASS_PATH),
                FullHeap.class.getName(),
                Nodes.shared().endpoints());
    }

    /** Large stacks exhaust the address space. A limit on the number of threads would not apply to root. */
    @Test
    @EnabledOnOs(OS.LINUX)
    void aClientOutlivesThreadsThatFailToStart() {
        sandbox.run(
                List.of("sh", "-c", "ulimit -v 50000000 && exec \"$@\"", "sh"),
                Sandbox.quick(Sandbox.JAVA),
                List.of("-Xmx64m", "-Xss512m", "-cp", Sandbox.CLASS_PATH),
                NoThreads.class.getName(),
                Nodes.shared().endpoints());
    }

    /** Its leases last for hours, and its clock jumps, so that a slow machine does not change the result. */
    static class Application {
        private static final Logger LOG = Logger.getLogger("holdfast");
        private static final long JUMP_NANOS = ofHours(1).toNanos();
        private static final long SHORTAGE_MS = 1000;

        final String prefix = UUID.randomUUID() + "/";
        final Holdfast locks;
        final Session session;
        final List<Hold> surviving;
        final CompletableFuture<LossReason> loss = new CompletableFuture<>();
        private volatile long skippedNanos;

        Application(String endpoint) throws InterruptedException {
            LOG.setFilter(entry -> {
                throw new NoClassDefFoundError("the logger is broken");
            });
            locks = builder(endpoint)
                    .nanoClock(() -> System.nanoTime() + skippedNanos)
                    .build();
            session = locks.openSession(ofHours(2));
            surviving = IntStream.range(0, 40) // These are more than a lane has tickets.
                    .mapToObj(i -> locks.tryLock(prefix + "kept/" + i).orElseThrow())
                    .toList();
            locks.lock(prefix + "lost", LockOptions.ttl(ofMinutes(30)))
                    .whenLost()
                    .thenAccept(it -> loss.complete(it.reason()));
            Thread.sleep(0); // The first call may allocate.
        }

        static HoldfastBuilder builder(String endpoint) {
            return Holdfast.builder().endpoints(endpoint).ttl(ofHours(2)).timeout(ofMinutes(1));
        }

        /** Makes all renewals due, and passes the deadline of the shortest lease. */
        void endure() throws InterruptedException {
            skippedNanos = JUMP_NANOS;
            Thread.sleep(SHORTAGE_MS);
        }

        void assertRecovery() throws InterruptedException {
            assertThat(loss).succeedsWithin(ofMinutes(1)).isEqualTo(LossReason.DEADLINE);
            Hold member = locks.lock(prefix + "member", LockOptions.defaults().session(session));
            eventually(() -> isRenewed(member) && surviving.stream().allMatch(Application::isRenewed));

            Hold later = locks.lock(prefix + "later");
            skippedNanos = 2 * JUMP_NANOS;
            eventually(() -> isRenewed(later));
        }

        private static boolean isRenewed(Hold hold) {
            return hold.timeLeft().compareTo(ofMinutes(90)) > 0;
        }
    }

    static final class FullHeap {
        private static Object[] ballast;

        public static void main(String[] args) throws Exception {
            var application = new Application(args[0]);
            String closed = application.prefix + "closed/";
            var isReady = new Semaphore(0);
            var isFull = new Semaphore(0);
            var holder = inThread(() -> closeOnceFull(application, closed, isReady, isFull));
            isReady.acquire();
            eventually(isFull::hasQueuedThreads);

            fill();
            isFull.release();
            application.endure();
            ballast = null;

            holder.get();
            eventually(() -> application.locks.list(closed).isEmpty());
            application.assertRecovery();
        }

        private static boolean closeOnceFull(
                Application application, String prefix, Semaphore isReady, Semaphore isFull) throws Exception {
            Holdfast locks = application.locks;
            var inSession = LockOptions.defaults().session(application.session);
            Lock view = locks.asLock(prefix + "view");
            view.lock();
            AutoCloseable[] holds = {
                view::unlock, locks.lock(prefix + "plain"), locks.lock(prefix + "member", inSession)
            };
            isReady.release();
            isFull.acquire();
            for (AutoCloseable hold : holds) {
                try {
                    hold.close();
                } catch (Error expected) {
                    // The release continues in the background.
                }
            }
            return true;
        }

        /** Near the limit, each allocation costs a full collection, so the size adapts in both directions. */
        private static void fill() {
            int size = 1;
            while (size > 0) {
                try {
                    Object[] link = new Object[size];
                    link[0] = ballast;
                    ballast = link;
                    size *= 2;
                } catch (Error full) {
                    size /= 4;
                }
            }
        }
    }

    static final class NoThreads {
        private static final long SMALL_STACK_BYTES = 128 << 20;

        public static void main(String[] args) throws Exception {
            var application = new Application(args[0]);
            Holdfast unused = Application.builder(args[0]).build();
            var recovery = new CountDownLatch(1);
            occupyWorkers(application.locks, recovery);
            List<Thread> hogs = exhaustAddressSpace();

            assertThatThrownBy(() -> unused.tryLock(application.prefix + "first"))
                    .isInstanceOf(OutOfMemoryError.class);
            application.endure();
            assertThatThrownBy(() -> application.locks.ping(Duration.ofMillis(100)))
                    .isInstanceOf(UnreachableException.class);
            assertThat(application.loss).isNotDone();
            hogs.forEach(Thread::interrupt);

            application.assertRecovery();
            eventually(() -> unused.tryLock(application.prefix + "first").isPresent());
            recovery.countDown();
        }

        /** An idle worker would hide that no thread starts. */
        private static void occupyWorkers(Holdfast locks, CountDownLatch until) throws InterruptedException {
            var occupied = new Semaphore(0);
            for (int count = 0; count < workerCount(); count++) {
                locks.leases().scheduler().execute(() -> {
                    occupied.release();
                    awaitQuietly(until);
                });
                occupied.acquire();
            }
        }

        private static long workerCount() {
            return Thread.getAllStackTraces().keySet().stream()
                    .filter(it -> it.getName().equals("holdfast-worker"))
                    .count();
        }

        /** Leaves room for the JVM's own allocations, but not for a whole stack. */
        private static List<Thread> exhaustAddressSpace() throws InterruptedException {
            var hogs = new ArrayList<Thread>();
            assertThatThrownBy(() -> {
                        while (true) {
                            var hog =
                                    new Thread(null, () -> awaitQuietly(new CountDownLatch(1)), "", SMALL_STACK_BYTES);
                            hog.setDaemon(true);
                            hog.start();
                            hogs.add(hog);
                        }
                    })
                    .isInstanceOf(OutOfMemoryError.class);
            for (Thread hog : hogs.subList(0, 2)) { // The C library keeps the last stack for reuse.
                hog.interrupt();
                hog.join();
            }
            return hogs;
        }

        private static void awaitQuietly(CountDownLatch latch) {
            try {
                latch.await();
            } catch (InterruptedException expected) {
                // The thread ends.
            }
        }
    }
}
