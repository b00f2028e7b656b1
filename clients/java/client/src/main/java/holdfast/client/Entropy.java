package holdfast.client;

import java.security.NoSuchAlgorithmException;
import java.security.SecureRandom;

/**
 * The source of tokens and default owners. It reads from the kernel if it can, because the default generator may keep
 * its state in the process, and two clones of a virtual machine would then draw the same token.
 */
final class Entropy {
    static final SecureRandom RANDOM = open();

    private Entropy() {}

    private static SecureRandom open() {
        try {
            return SecureRandom.getInstance("NativePRNGNonBlocking");
        } catch (NoSuchAlgorithmException e) {
            return new SecureRandom();
        }
    }
}
