package holdfast.client.internal.credentials;

import java.nio.file.Path;
import java.util.List;
import java.util.function.Supplier;

/** An API key or an identity token. */
public final class ApiKey {
    private ApiKey() {}

    public static Supplier<String> of(String text) {
        String key = parse(text, "The API key");
        return () -> key;
    }

    public static Supplier<String> fromFile(Path file) {
        return new Reloading<>(List.of(file), () -> parse(CredentialFile.text(file), file.toString()));
    }

    private static String parse(String text, String source) {
        String key = text.replace("\uFEFF", "").strip();
        if (!key.matches("[!-~]+")) {
            throw new IllegalArgumentException(source + " must consist of printable ASCII characters without spaces");
        }
        return key;
    }
}
