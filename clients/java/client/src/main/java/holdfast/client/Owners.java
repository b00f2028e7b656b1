package holdfast.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.UUID;

/** Default owners. Each attempt gets its own, because the cluster treats an owner as one party in a deadlock. */
final class Owners {
    private static final int PREFIX_BYTES_MAX = Limits.OWNER_BYTES_MAX - ("/" + Long.MAX_VALUE).length();

    private Owners() {}

    /** The number is random, because other processes may have the same prefix. */
    static String next(String prefix) {
        return prefix + "/" + Integer.toUnsignedString(Entropy.RANDOM.nextInt());
    }

    /** Shortens a label so that a number can be appended. */
    static String prefix(String label) {
        String prefix = label;
        while (prefix.getBytes(UTF_8).length > PREFIX_BYTES_MAX) {
            prefix = prefix.substring(0, prefix.offsetByCodePoints(prefix.length(), -1));
        }
        return prefix;
    }

    static String ofProcess() {
        return hostName() + ":" + ProcessHandle.current().pid();
    }

    private static String hostName() {
        try {
            // The portable API performs a DNS lookup, which can take seconds.
            Path linux = Path.of("/proc/sys/kernel/hostname");
            return Files.isReadable(linux)
                    ? Files.readAllLines(linux).get(0)
                    : InetAddress.getLocalHost().getHostName();
        } catch (IOException e) {
            return "host-" + UUID.randomUUID();
        }
    }
}
