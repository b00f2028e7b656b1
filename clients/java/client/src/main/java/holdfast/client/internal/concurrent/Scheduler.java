package holdfast.client.internal.concurrent;

import java.util.Arrays;
import java.util.Comparator;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.LongSupplier;
import org.jspecify.annotations.Nullable;

/**
 * Runs tasks on the client's own platform threads, which a busy application cannot occupy.
 *
 * <p>Times are milliseconds on a clock that can jump forward, which the JDK's schedulers would not notice.
 *
 * <p>The application may run out of memory or threads at any point, and recover. A task that throws, or whose worker
 * cannot start, is therefore run again after a pause, so every task must be safe to repeat. The timer and the queue of
 * these retries work without allocating.
 */
public final class Scheduler implements Executor {
    /** A time that never comes. A few of them can be added without an overflow. */
    public static final long NEVER = Long.MAX_VALUE / 8;

    private static final long TICK_MS = 100;
    private static final long NANOS_PER_MS = 1_000_000;

    /** How long an idle thread stays, and how long a retired scheduler still repeats tasks. */
    private static final long LINGER_NANOS = TimeUnit.SECONDS.toNanos(30);

    private final LongSupplier nanoClock;
    private final long originNanos;
    private final ThreadPoolExecutor workers = new ThreadPoolExecutor(
            0,
            Integer.MAX_VALUE,
            LINGER_NANOS,
            TimeUnit.NANOSECONDS,
            new SynchronousQueue<>(),
            task -> daemon("holdfast-worker", task));
    private final TreeSet<Alarm> alarms =
            new TreeSet<>(Comparator.<Alarm>comparingLong(it -> it.time).thenComparingLong(it -> it.number));
    private long alarmCount;
    private @Nullable Thread timer;
    private long timerNeededNanos;
    private boolean isRetired;
    private long retiredNanos;
    private @Nullable Step firstRetry;
    private @Nullable Step lastRetry;

    private final Step warning = new Step(this::warn, workers);
    private volatile @Nullable Throwable lastError;

    public Scheduler(LongSupplier nanoClock) {
        this.nanoClock = nanoClock;
        this.originNanos = nanoClock.getAsLong();
    }

    public long now() {
        return TimeUnit.NANOSECONDS.toMillis(nanoClock.getAsLong() - originNanos);
    }

    /** Runs a task on a worker, as soon as one can start. */
    @Override
    public void execute(Runnable task) {
        new Step(task, workers).start();
    }

    /** Schedules a task, which must not block. If this throws, nothing is scheduled. */
    public synchronized Alarm at(long time, Runnable task) {
        boolean isSoon = time < now() + TICK_MS;
        var alarm = new Alarm(time, alarmCount++, new Step(task, null));
        startTimer();
        alarms.add(alarm);
        if (isSoon) {
            LockSupport.unpark(timer);
        }
        return alarm;
    }

    /** Runs a task, which must not block, when the future completes normally or exceptionally. */
    public void always(CompletableFuture<?> future, Runnable task) {
        Futures.always(future, new Step(task, null));
    }

    /** Returns a future that completes normally at the deadline, or as soon as one of the events has ended. */
    public CompletableFuture<Boolean> firstOf(long deadline, CompletableFuture<?>... events) {
        var timeout = new CompletableFuture<Boolean>();
        CompletableFuture<?>[] all = Arrays.copyOf(events, events.length + 1);
        all[events.length] = timeout;
        CompletableFuture<Boolean> first = CompletableFuture.anyOf(all).handle((value, error) -> true);
        Alarm alarm = at(deadline, () -> timeout.complete(true));
        try {
            Futures.always(first, alarm::cancel);
        } catch (Throwable e) {
            alarm.cancel();
            throw e;
        }
        return first;
    }

    /** Lets each thread end as soon as it is idle. */
    public synchronized void retire() {
        isRetired = true;
        retiredNanos = System.nanoTime();
        workers.setKeepAliveTime(1, TimeUnit.MILLISECONDS);
    }

    private synchronized void startTimer() {
        timerNeededNanos = System.nanoTime();
        if (timer == null) {
            Thread thread = daemon("holdfast-timer", this::runTimer);
            thread.start();
            timer = thread;
            LockSupport.unpark(thread); // The timer cannot load this class while the heap is full.
        }
    }

    private void runTimer() {
        while (keepsTimer()) {
            long pauseMs = TICK_MS;
            try {
                pauseMs = startDueStep();
            } catch (Throwable ignored) {
                // The clock has failed, and is read again after the pause.
            }
            var _ = Thread.interrupted(); // An interrupt would end every pause immediately.
            LockSupport.parkNanos(pauseMs * NANOS_PER_MS);
        }
    }

    /** An idle timer lingers, because a task that fails on another thread may be unable to start a new timer. */
    private synchronized boolean keepsTimer() {
        if (!alarms.isEmpty() || firstRetry != null) {
            timerNeededNanos = System.nanoTime();
        } else if (isRetired || System.nanoTime() - timerNeededNanos > LINGER_NANOS) {
            timer = null;
        }
        return timer != null;
    }

    /** Returns how long the timer may pause. Alarms come first, so that no deadline waits behind the retries. */
    private long startDueStep() {
        Step step;
        synchronized (this) {
            long leftMs = alarms.isEmpty() ? TICK_MS : alarms.first().time - now();
            if (leftMs <= 0) {
                step = alarms.first().step;
                alarms.remove(alarms.first());
            } else if (firstRetry != null && System.nanoTime() - firstRetry.retryNanos >= 0) {
                step = firstRetry;
                firstRetry = step.next;
                lastRetry = firstRetry == null ? null : lastRetry;
                step.next = null;
            } else {
                return Math.min(leftMs, TICK_MS);
            }
        }
        step.start();
        return 0;
    }

    private synchronized void retryLater(Step step, Throwable error) {
        if (isRetired && System.nanoTime() - retiredNanos > LINGER_NANOS) {
            return;
        }
        enqueue(step);
        if (!step.hasFailed && step != warning) {
            step.hasFailed = true;
            lastError = error;
            enqueue(warning);
        }
        try {
            startTimer();
        } catch (Throwable ignored) {
            // The next alarm starts it.
        }
    }

    private synchronized void enqueue(Step step) {
        if (step.next != null || step == lastRetry) {
            return;
        }
        step.retryNanos = System.nanoTime() + TICK_MS * NANOS_PER_MS;
        if (lastRetry == null) {
            firstRetry = step;
        } else {
            lastRetry.next = step;
        }
        lastRetry = step;
    }

    private void warn() {
        Log.warn("A background task failed, and is being retried", lastError);
    }

    private static Thread daemon(String name, Runnable task) {
        var thread = new Thread(null, task, name, 0, false);
        thread.setDaemon(true);
        return thread;
    }

    /** A task that is repeated until it returns normally. It is its own link in the queue of retries. */
    private final class Step implements Runnable {
        private final Runnable task;
        private final @Nullable Executor executor;
        private volatile boolean isCancelled;
        private boolean hasFailed;
        private long retryNanos;
        private @Nullable Step next;

        /** Without an executor, the task runs on the thread that starts it. */
        Step(Runnable task, @Nullable Executor executor) {
            this.task = task;
            this.executor = executor;
        }

        void start() {
            if (executor == null) {
                run();
                return;
            }
            try {
                executor.execute(this);
            } catch (Throwable e) {
                retryLater(this, e);
            }
        }

        @Override
        public void run() {
            try {
                if (!isCancelled) {
                    task.run();
                }
            } catch (Throwable e) {
                retryLater(this, e);
            }
        }
    }

    /** A scheduled task. */
    public final class Alarm {
        private final long time;
        private final long number;
        private final Step step;

        private Alarm(long time, long number, Step step) {
            this.time = time;
            this.number = number;
            this.step = step;
        }

        public void cancel() {
            step.isCancelled = true;
            synchronized (Scheduler.this) {
                alarms.remove(this);
            }
        }
    }
}
