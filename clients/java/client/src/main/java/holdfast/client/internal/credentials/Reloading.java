package holdfast.client.internal.credentials;

import static java.lang.System.Logger.Level.WARNING;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.BasicFileAttributes;
import java.util.Arrays;
import java.util.List;
import java.util.function.Supplier;

/** A value that is read again when its files change. While they are unusable, the last good value stays. */
public final class Reloading<T> implements Supplier<T> {
    private final List<Path> files;
    private final Supplier<T> reader;
    private List<Object> versions;
    private T value;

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
        if (!current.equals(versions)) {
            versions = current;
            try {
                value = reader.get();
            } catch (IllegalArgumentException e) {
                System.getLogger("holdfast").log(WARNING, e.getMessage() + ". The last good credentials stay in use.");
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
