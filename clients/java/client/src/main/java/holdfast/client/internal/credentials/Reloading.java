package holdfast.client.internal.credentials;

import holdfast.client.internal.concurrent.Log;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.BasicFileAttributes;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/**
 * A value that is read again when its files change. While they are unusable, the last good value stays. A failed read
 * is retried, because its cause may lie outside the files, such as a shortage of file descriptors.
 */
public final class Reloading<T> implements Supplier<T> {
    private static final long RETRY_AFTER_NANOS = TimeUnit.SECONDS.toNanos(1);

    private final List<Path> files;
    private final Supplier<T> reader;
    private List<Object> versions;
    private T value;
    private boolean hasFailed;
    private long failedNanos;

    /** The reader throws {@link IllegalArgumentException} for unusable files. */
    Reloading(List<Path> files, Supplier<T> reader) {
        this.files = files;
        this.reader = reader;
        this.versions = versions(files);
        this.value = reader.get();
    }

    @Override
    public T get() {
        return update(versions(files));
    }

    private synchronized T update(List<Object> current) {
        boolean hasChanged = !current.equals(versions);
        if (hasChanged || (hasFailed && System.nanoTime() - failedNanos >= RETRY_AFTER_NANOS)) {
            versions = current;
            try {
                value = reader.get();
                hasFailed = false;
            } catch (RuntimeException | Error e) {
                hasFailed = true;
                failedNanos = System.nanoTime();
                if (hasChanged) {
                    String cause = e instanceof IllegalArgumentException
                            ? e.getMessage()
                            : "Reading " + files + " failed: " + e;
                    Log.warn(cause + ". The last good credentials stay in use.");
                }
            }
        }
        return value;
    }

    private static List<Object> versions(List<Path> files) {
        return files.stream().map(Reloading::version).toList();
    }

    private static Object version(Path file) {
        if (!file.toFile().canRead()) {
            return "unreadable";
        }
        try {
            var attributes = Files.readAttributes(file, BasicFileAttributes.class);
            return Arrays.asList(attributes.fileKey(), attributes.lastModifiedTime(), attributes.size());
        } catch (IOException e) {
            return "unreadable";
        }
    }
}
