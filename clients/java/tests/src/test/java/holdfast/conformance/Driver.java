package holdfast.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import holdfast.client.AlreadyDoneException;
import holdfast.client.DeadlockException;
import holdfast.client.Hold;
import holdfast.client.Holder;
import holdfast.client.Holdfast;
import holdfast.client.Leadership;
import holdfast.client.LockBusyException;
import holdfast.client.LockEvent;
import holdfast.client.LockListener;
import holdfast.client.LockLostException;
import holdfast.client.LockOptions;
import holdfast.client.RefusedException;
import holdfast.client.Session;
import holdfast.client.UnreachableException;
import holdfast.client.Watch;
import holdfast.client.internal.http.Json;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicLong;

/** The conformance kit's driver. */
public final class Driver {
    private final AtomicLong offsetNanos = new AtomicLong();
    private volatile Exception lastMiss;
    private final Holdfast client = Holdfast.builder()
            .nanoClock(() -> System.nanoTime() + offsetNanos.get())
            .listener(new LockListener() {
                @Override
                public void onNotAcquired(String pattern, Duration waited, Exception cause) {
                    lastMiss = cause;
                }
            })
            .build();
    private final BlockingQueue<Json> finish = new LinkedBlockingQueue<>();
    private volatile Hold hold;
    private volatile Session session;
    private Thread pending;

    private interface Step {
        void run() throws InterruptedException;
    }

    public static void main(String[] args) {
        var driver = new Driver();
        new BufferedReader(new InputStreamReader(System.in, UTF_8))
                .lines()
                .map(Json::parse)
                .forEach(driver::dispatch);
    }

    private void dispatch(Json command) {
        switch (command.text("command")) {
            case "advance" -> {
                offsetNanos.addAndGet(command.duration("ms").toNanos());
                emit("advanced", Map.of());
            }
            case "status" -> emit("status", status());
            case "cancel" -> pending.interrupt();
            case "finish" -> finish.add(command);
            default -> pending = start("failed", () -> call(command));
        }
    }

    private void call(Json command) throws InterruptedException {
        String name = command.text("name");
        switch (command.text("command")) {
            case "acquire" -> {
                if (command.has("names")) {
                    acquired(client.lockAll(command.texts("names"), options(command)));
                } else if ((command.has("once_ms") || command.has("schedule")) && !command.has("wait_ms")) {
                    runOnce(name, command);
                } else {
                    acquired(client.lock(name, options(command)));
                }
            }
            case "campaign" ->
                acquired(client.campaign(name, command.get("value"), LockOptions.ttl(command.duration("ttl_ms"))));
            case "work" ->
                client.withLock(name, options(command), held -> {
                    work(command, held);
                    return null;
                });
            case "release" -> {
                if (command.isTrue("done")) {
                    hold.complete();
                }
                hold.close();
                emit("released", Map.of());
            }
            case "hand_over" -> {
                ((Leadership) hold).handOver(command.text("to"));
                emit("released", Map.of());
            }
            case "open_session" -> {
                session = client.openSession(command.duration("ttl_ms"));
                emit("opened", Map.of());
            }
            case "close" -> {
                client.close(command.duration("timeout_ms"));
                emit("closed", Map.of());
            }
            case "burst" -> burst(command);
            case "crowd" -> crowd(command);
            case "watch" -> watch(client.watch(command.text("prefix")));
            default -> throw new IllegalArgumentException("Unknown command: " + command);
        }
    }

    /** Only {@code runOnce} waits for a crashed holder. Its job never ends, so that later commands can use the hold. */
    private void runOnce(String name, Json command) throws InterruptedException {
        client.runOnce(name, optionsWithoutWait(command), held -> {
            acquired(held);
            new CountDownLatch(1).await();
        });
        throw (RuntimeException) lastMiss;
    }

    private void work(Json command, Hold held) throws InterruptedException {
        if (command.isTrue("deaf")) {
            emit("acquired", Map.of("fence", held.fence()));
        } else {
            acquired(held);
        }
        if (finish.take().isTrue("done")) {
            held.complete();
        }
    }

    private void burst(Json command) throws InterruptedException {
        var workers = new ArrayList<Thread>();
        for (long i = 0; i < command.number("count"); i++) {
            String name = command.text("name") + "/" + i;
            workers.add(start("burst_failed", () -> {
                Hold held = client.lock(name, options(command));
                Thread.sleep(command.number("hold_ms"));
                held.close();
            }));
        }
        for (Thread worker : workers) {
            worker.join();
        }
        emit("burst", Map.of());
    }

    private void crowd(Json command) {
        for (long i = 0; i < command.number("count"); i++) {
            String name = "crowd/" + i % command.number("locks");
            start("crowd_failed", () -> client.lock(name, options(command)));
        }
        emit("crowded", Map.of());
    }

    private static void watch(Watch watch) throws InterruptedException {
        while (true) {
            LockEvent event = watch.take();
            emit("watched", Map.of("kind", event.kind(), "seq", event.seq()));
        }
    }

    private LockOptions options(Json command) {
        return optionsWithoutWait(command).maxWait(command.duration("wait_ms"));
    }

    private LockOptions optionsWithoutWait(Json command) {
        LockOptions options = command.isTrue("session")
                ? LockOptions.defaults().session(session)
                : LockOptions.ttl(command.duration("ttl_ms"));
        if (command.isTrue("shared")) {
            options = options.shared();
        }
        if (command.has("limit")) {
            options = options.permits((int) command.number("permits"), (int) command.number("limit"));
        }
        if (command.has("max_hold_ms")) {
            options = options.maxHold(command.duration("max_hold_ms"));
        }
        if (command.has("once_ms")) {
            Duration interval = command.duration("once_ms");
            options = command.isTrue("strict") ? options.strictlyOncePer(interval) : options.oncePer(interval);
        }
        if (command.has("schedule")) {
            options = options.onSchedule(command.text("schedule"));
        }
        return options;
    }

    private void acquired(Hold held) {
        hold = held;
        emit("acquired", Map.of("fence", held.fence(), "slots", held.slots()));
        held.whenLost().thenRun(() -> emit("lost", Map.of()));
    }

    private Map<String, Object> status() {
        try {
            hold.check();
            return Map.of("state", "held", "time_left_ms", hold.timeLeft().toMillis());
        } catch (LockLostException e) {
            return Map.of("state", "lost", "reason", e.reason().name().toLowerCase(Locale.ROOT));
        } catch (IllegalStateException e) {
            return Map.of("state", "released");
        }
    }

    private static Thread start(String failure, Step step) {
        var thread = new Thread(() -> {
            try {
                step.run();
            } catch (LockBusyException e) {
                emit(
                        failure,
                        Map.of(
                                "error",
                                e.waited().isZero() ? "busy" : "wait_timeout",
                                "holder",
                                e.holder().map(Holder::owner).orElse("")));
            } catch (DeadlockException e) {
                emit(failure, Map.of("error", "deadlock", "cycle", e.cycle()));
            } catch (AlreadyDoneException e) {
                emit(failure, Map.of("error", "already_done"));
            } catch (LockLostException e) {
                emit(failure, Map.of("error", "lost"));
            } catch (RefusedException e) {
                emit(failure, Map.of("error", "refused", "code", e.code()));
            } catch (UnreachableException e) {
                emit(failure, Map.of("error", "unreachable"));
            } catch (InterruptedException e) {
                emit(failure, Map.of("error", "cancelled"));
            } catch (RuntimeException e) {
                emit(failure, Map.of("error", e.toString()));
            }
        });
        thread.start();
        return thread;
    }

    private static void emit(String event, Map<String, ?> fields) {
        var line = new HashMap<String, Object>(fields);
        line.put("event", event);
        System.out.println(Json.write(line));
    }
}
