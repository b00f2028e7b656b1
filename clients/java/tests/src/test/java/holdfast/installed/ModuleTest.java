package holdfast.installed;

import static org.assertj.core.api.Assertions.assertThat;

import holdfast.client.Holdfast;
import holdfast.testbed.Nodes;
import holdfast.testbed.Sandbox;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Test;

class ModuleTest {
    @Test
    void aModuleThatRequiresOnlyTheClientTakesALock() throws Exception {
        Path jar = Path.of(Holdfast.class
                .getProtectionDomain()
                .getCodeSource()
                .getLocation()
                .toURI());
        try (var sandbox = new Sandbox()) {
            sandbox.write("module-info.java", "module app { requires holdfast.client; }");
            sandbox.write("Main.java", """
    package app;
    public class Main {
        public static void main(String[] args) throws Exception {
            var builder = holdfast.client.Holdfast.builder().timeout(java.time.Duration.ofMinutes(1));
            try (var locks = builder.endpoints(args).build(); var held = locks.lock("module")) {
                System.out.println("held: " + held.isHeld());
            }
        }
    }
    """);
            sandbox.run(
                    Sandbox.quick(Sandbox.JAVA),
                    "com.sun.tools.javac.Main",
                    List.of("-p", jar, "-d", "out", "module-info.java", "Main.java"));
            assertThat(sandbox.run(
                            Sandbox.quick(Sandbox.JAVA),
                            List.of("-p", "out:" + jar, "-m", "app/app.Main"),
                            Nodes.shared().endpoints()))
                    .contains("held: true");
        }
    }
}
