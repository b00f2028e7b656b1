package holdfast.client;

import static java.nio.charset.StandardCharsets.UTF_16;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.gson.Gson;
import holdfast.testbed.Nodes;
import holdfast.testbed.Sandbox;
import holdfast.testbed.SecuredNode;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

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

    @ParameterizedTest
    @CsvSource({
        "locks.test:7101, https://locks.test:7101",
        "10.0.0.1:7101, https://10.0.0.1:7101",
        "[fd00::1]:7101, https://[fd00::1]:7101",
        "127.0.0.1.test:7101, https://127.0.0.1.test:7101",
        "localhost.test:7101, https://localhost.test:7101",
        "localhost:7101@locks.test, https://locks.test",
        "LocalHost:7101, http://LocalHost:7101",
        "127.8.9.10:7101, http://127.8.9.10:7101",
        "[::1]:7101, http://[::1]:7101",
        "http://locks.test:7101, http://locks.test:7101"
    })
    void aKeyMakesAnEndpointUseTlsUnlessItIsLoopbackOrHasAScheme(String endpoint, String url) {
        String file = sandbox.write("key", "secret").toString();
        assertThat(urlOf(Nodes.builder(endpoint).apiKey("secret"))).isEqualTo(url);
        assertThat(urlOf(Nodes.builder(endpoint).environment(Map.of("HOLDFAST_API_KEY_FILE", file))))
                .isEqualTo(url);
        assertThat(urlOf(Nodes.builder(endpoint))).isEqualTo(url.replace("https:", "http:"));
    }

    /** Sends no request. */
    private static String urlOf(HoldfastBuilder builder) {
        try (var locks = builder.build()) {
            return locks.leases().cluster().current().toString();
        }
    }

    @Test
    void tlsToAPlainNodeSuggestsTheScheme() {
        try (var locks = Nodes.builder("https://" + Nodes.shared().address(0)).build()) {
            assertThatThrownBy(() -> locks.ping(ofSeconds(10))).hasMessageContaining("endpoint with http://");
        }
    }

    @Test
    void aKeyFileMustBeUtf8() throws Exception {
        Path file = Files.writeString(sandbox.path("key"), "secret", UTF_16);
        assertThatThrownBy(() -> Holdfast.builder().apiKeyFile(file))
                .hasMessage(file + " is not UTF-8; save it with the encoding UTF-8");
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
