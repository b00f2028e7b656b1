package holdfast.client;

import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.gson.Gson;
import holdfast.testbed.Nodes;
import holdfast.testbed.Sandbox;
import holdfast.testbed.SecuredNode;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

class CredentialsTest {
    private static final Path KIT = Sandbox.REPOSITORY.resolve("clients/conformance");

    @AutoClose
    final Sandbox sandbox = new Sandbox();

    record Directory(String name, String certs, String endpoint, String refusal) {}

    @TestFactory
    Stream<DynamicTest> theKitsCertificateDirectoriesAreAcceptedOrRefused() {
        Directory[] directories = new Gson()
                .fromJson(
                        sandbox.start("python3", KIT.resolve("certificates/serve.py"))
                                .awaitOutput("]\n"),
                        Directory[].class);
        assertThat(directories).hasSizeGreaterThan(50);
        return Stream.of(directories)
                .map(directory -> DynamicTest.dynamicTest(directory.name(), () -> {
                    if (directory.refusal() == null) {
                        assertThat(list(directory)).isEmpty();
                    } else {
                        assertThatThrownBy(() -> list(directory), "%s", directory.name())
                                .isInstanceOfAny(IllegalArgumentException.class, AccessRefusedException.class)
                                .hasMessageFindingMatch("(?i)" + directory.refusal());
                    }
                }));
    }

    private static List<LockState> list(Directory directory) {
        try (var locks = Nodes.builder(directory.endpoint())
                .certs(Path.of(directory.certs()))
                .build()) {
            return locks.list("");
        }
    }

    @Test
    void changedCertificatesCountOnceTheyAreWhole() throws Exception {
        var node = SecuredNode.start(sandbox);
        try (var locks = node.builder("olga").build()) {
            Hold held = locks.lock("job");
            sandbox.write("olga/tls.key", "-----BEGIN PRIVATE");
            assertThat(locks.state("job").isHeld()).isTrue();
            node.holdfast("certs operator otto");
            Stream.of("/tls.key", "/tls.crt")
                    .forEach(file -> sandbox.write("olga" + file, sandbox.read("otto" + file)));
            held.renew(ofMinutes(1));
            held.close();
            node.holdfast("certs revoke n1");
            sandbox.write("olga/revoked.crl", sandbox.read("revoked.crl"));
            assertThatThrownBy(() -> locks.state("job")).hasMessageContaining("is revoked");
        }
    }

    @Test
    void aHolderKeepsItsLockWhenATokenReplacesItsKeyInTheFile() throws Exception {
        var node = SecuredNode.start(sandbox);
        sandbox.write("trust/ca.crt", sandbox.read("ca.crt"));
        String[] key = sandbox.run("sh", "-c", "\"$0\" access key billing 2>/dev/null", Nodes.PROGRAM)
                .split("\\s+", -1);
        node.applyPolicy("[billing]\nkeys = ['%s']\nhold = ['invoices/*']".formatted(key[1]));
        Path file = sandbox.write("key", "\uFEFF" + key[0] + "\r\n");
        try (var locks = node.builder("trust").apiKeyFile(file).build();
                var stale = node.builder("trust")
                        .environment(Map.of("HOLDFAST_API_KEY", key[0]))
                        .build()) {
            Hold held = locks.lock("invoices/7", LockOptions.ttl(ofHours(1)));
            assertThatThrownBy(() -> stale.lock("payroll")).hasMessageContaining("forbidden");

            String[] issuer = sandbox.start("python3", KIT.resolve("issuer.py"), "pod")
                    .awaitOutput("\n")
                    .split("\\s+", -1);
            node.applyPolicy(
                    "[billing]\ntokens = [{ issuer = '%s', audience = 'holdfast', claims.sub = 'pod' }]\nhold = ['*']"
                            .formatted(issuer[0]));
            sandbox.write("key", issuer[1]);
            held.renew(ofHours(1));
            assertThatThrownBy(() -> stale.ping(ofMinutes(1))).isInstanceOf(AccessRefusedException.class);
        }
    }
}
