package holdfast.testbed;

import static holdfast.testbed.Waiting.eventually;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.springframework.util.FileSystemUtils;
import org.springframework.util.StringUtils;

/** A temporary directory with child processes. Both are cleaned up on close, or when the JVM exits. */
public final class Sandbox implements AutoCloseable {
    public static final Path REPOSITORY = Path.of("../../..").toAbsolutePath().normalize();
    public static final String JAVA = System.getProperty("java.home") + "/bin/java";
    public static final String CLASS_PATH = System.getProperty("java.class.path");

    private final Path directory = unchecked(() -> Files.createTempDirectory("holdfast-java"));
    private final List<Process> processes = new CopyOnWriteArrayList<>();

    public Sandbox() {
        Runtime.getRuntime().addShutdownHook(new Thread(this::close));
    }

    /** Returns a free port on a random loopback address, so that other tests do not take it. */
    public static String freeAddress() {
        String host = "127"
                + ThreadLocalRandom.current()
                        .ints(3, 1, 255)
                        .mapToObj(it -> "." + it)
                        .collect(Collectors.joining());
        return unchecked(() -> {
            try (var socket = new ServerSocket()) {
                socket.bind(new InetSocketAddress(host, 0));
                return host + ":" + socket.getLocalPort();
            }
        });
    }

    public static String variable(String name) {
        return requireNonNull(System.getenv(name), name + " is not set; run clients/java/check");
    }

    public static <T> T unchecked(Callable<T> call) {
        try {
            return call.call();
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
    }

    public Path path(String name) {
        return directory.resolve(name);
    }

    public String read(String name) {
        return unchecked(() -> new String(Files.readAllBytes(path(name)), UTF_8));
    }

    public Path write(String name, String text) {
        return unchecked(() -> {
            Files.createDirectories(path(name).getParent());
            return Files.writeString(path(name), text);
        });
    }

    /** An argument that is a list is expanded into its items. */
    public Child start(Object... command) {
        String log = UUID.randomUUID() + ".log";
        var words = Stream.of(command).flatMap(it -> it instanceof List<?> list ? list.stream() : Stream.of(it));
        var builder = new ProcessBuilder(words.map(Object::toString).toList());
        builder.directory(directory.toFile())
                .redirectErrorStream(true)
                .redirectOutput(path(log).toFile());
        builder.environment().keySet().removeIf(it -> it.startsWith("HOLDFAST_"));
        builder.environment().put("TMPDIR", directory.toString());
        Process process = unchecked(builder::start);
        processes.add(process);
        return new Child(process, log);
    }

    /** Returns the command for a JVM that starts with little processor time. */
    public static List<String> quick(String java) {
        return List.of(java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC");
    }

    public String run(Object... command) {
        return start(command).finish();
    }

    @Override
    public void close() {
        for (Process process : processes) {
            if (process.isAlive()) {
                List<ProcessHandle> descendants = process.descendants().toList();
                process.destroyForcibly().onExit().join();
                descendants.forEach(ProcessHandle::destroyForcibly);
            }
        }
        FileSystemUtils.deleteRecursively(directory.toFile());
    }

    public final class Child {
        private final Process process;
        private final String log;

        private Child(Process process, String log) {
            this.process = process;
            this.log = log;
        }

        public String output() {
            return read(log);
        }

        /** Returns how often the process has printed this text. */
        public int count(String text) {
            return StringUtils.countOccurrencesOf(output(), text);
        }

        public String awaitOutput(String text) {
            eventually(() -> !process.isAlive() || output().contains(text));
            assertThat(output()).contains(text);
            return output();
        }

        public void signal(String signal) {
            run("sh", "-c", "kill -" + signal + " " + process.pid());
        }

        public void closeInput() throws IOException {
            process.getOutputStream().close();
        }

        public int awaitStatus() {
            return unchecked(process::waitFor);
        }

        public String finish() {
            assertThat(awaitStatus()).as(this::output).isZero();
            return output();
        }
    }
}
