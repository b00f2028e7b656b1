package holdfast.client;

import static org.assertj.core.api.Assertions.assertThat;

import holdfast.testbed.Sandbox;
import java.security.Provider;
import java.security.SecureRandomSpi;
import java.security.Security;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;

/** Processes that are clones of each other, or have the same label. */
class EntropyTest {
    @AutoClose
    final Sandbox sandbox = new Sandbox();

    @Test
    @EnabledOnOs(OS.LINUX)
    void eachProcessDrawsFromTheKernelWhateverItsDefaultGenerator() {
        String first = run();
        assertThat(first).containsPattern("NativePRNGNonBlocking pod/\\d{1,10}\\b");
        assertThat(run()).isNotEqualTo(first);
    }

    @Test
    void anotherGeneratorIsUsedWhereThatOneIsMissing() {
        assertThat(run("without-sun")).contains("Fallback pod/4294967295");
    }

    private String run(String... args) {
        return sandbox.run(
                Sandbox.quick(Sandbox.JAVA),
                List.of("-Djava.security.egd=file:/dev/./urandom", "-cp", Sandbox.CLASS_PATH),
                Application.class.getName(),
                List.of(args));
    }

    static final class Application {
        public static void main(String[] args) {
            if (args.length > 0) {
                Security.removeProvider("SUN");
                var provider = new Provider("Test", "1", "Has only another generator") {};
                provider.put("SecureRandom.Fallback", AllOnes.class.getName());
                Security.addProvider(provider);
            }
            System.out.println(Entropy.RANDOM.getAlgorithm() + " " + Owners.next("pod"));
        }
    }

    public static final class AllOnes extends SecureRandomSpi {
        private static final long serialVersionUID = 1;

        @Override
        protected void engineNextBytes(byte[] bytes) {
            Arrays.fill(bytes, (byte) -1);
        }

        @Override
        protected void engineSetSeed(byte[] seed) {}

        @Override
        protected byte[] engineGenerateSeed(int count) {
            return new byte[count];
        }
    }
}
