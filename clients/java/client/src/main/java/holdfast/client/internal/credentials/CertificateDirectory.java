package holdfast.client.internal.credentials;

import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.util.List;
import java.util.function.Supplier;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;

/** A directory with ca.crt, and optionally tls.crt, tls.key and revoked.crl. */
public final class CertificateDirectory {
    private CertificateDirectory() {}

    public static Supplier<SSLContext> open(Path directory) {
        Path authorities = directory.resolve("ca.crt");
        Path chain = directory.resolve("tls.crt");
        Path key = directory.resolve("tls.key");
        Path revoked = directory.resolve("revoked.crl");
        return new Reloading<>(List.of(authorities, chain, key, revoked), () -> {
            try {
                TrustManager[] trust = {new NodeTrust(authorities, revoked)};
                KeyManager[] identity = Files.exists(chain) || Files.exists(key)
                        ? new KeyManager[] {ClientIdentity.read(chain, key)}
                        : new KeyManager[0];
                var context = SSLContext.getInstance("TLS");
                context.init(identity, trust, null);
                return context;
            } catch (GeneralSecurityException e) {
                throw new IllegalArgumentException("The certificates in " + directory + " are unusable: " + e, e);
            }
        });
    }
}
