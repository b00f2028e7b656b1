package holdfast.client.internal.http;

import static holdfast.testbed.Waiting.eventually;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import holdfast.testbed.Sandbox;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class ResolverTest {
    @AutoClose
    final Sandbox sandbox = new Sandbox();

    /** Over TLS, only a request by name has the Host header that an ingress needs. */
    @Test
    void aRenewalConnectsByNameOnceASlowLookupHasSucceeded() {
        sandbox.run("mkfifo", "hosts");
        sandbox.run(
                Sandbox.quick(Sandbox.JAVA),
                "-Djdk.net.hosts.file=hosts",
                "-cp",
                Sandbox.CLASS_PATH,
                Program.class.getName());
    }

    /** Its lookup hangs until it writes to the pipe "hosts". */
    static final class Program {
        public static void main(String[] args) throws Exception {
            var endpoint = new Endpoint("https://locks.test", null);
            var resolver = new Resolver(List.of(endpoint), gone -> {});
            var read = Request.get("/");
            var renewal = new Request(Lane.RENEWAL, "/", Map.of());
            assertThatThrownBy(() -> resolver.resolve(endpoint, renewal)).hasMessageContaining("has not finished");

            Files.writeString(Path.of("hosts"), "127.0.0.1 locks.test\n");
            eventually(() -> catchThrowable(() -> resolver.resolve(endpoint, read)) == null);
            assertThat(resolver.resolve(endpoint, renewal)).isEqualTo(Resolver.Choice.BY_NAME);
        }
    }
}
