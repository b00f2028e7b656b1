package holdfast.client.internal.credentials;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509CRL;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Reads credential files. Every error includes the file's path.
 *
 * <p>PEM is parsed here because the JDK's reader fails on a byte order mark, and on files that were joined without a
 * newline. A reader that skipped such a block instead could hide a revocation list.
 */
final class CredentialFile {
    private static final Pattern MARKER = Pattern.compile("-----(BEGIN|END) ([A-Z0-9 ]+)-----");

    private CredentialFile() {}

    static String text(Path file) {
        try {
            return UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes(file))).toString();
        } catch (CharacterCodingException e) {
            throw new IllegalArgumentException(file + " is not UTF-8; save it with the encoding UTF-8", e);
        }
    }

    private static byte[] bytes(Path file) {
        try {
            return Files.readAllBytes(file);
        } catch (NoSuchFileException e) {
            throw new IllegalArgumentException(file + " does not exist", e);
        } catch (IOException e) {
            throw new IllegalArgumentException(file + " cannot be read: " + e, e);
        }
    }

    private static byte[] pemBytes(Path file) {
        byte[] bytes = bytes(file);
        if (bytes.length > 0 && Byte.toUnsignedInt(bytes[0]) >= 0xFE) {
            throw new IllegalArgumentException(file + " is saved as UTF-16; save it as UTF-8");
        }
        return bytes;
    }

    static List<X509Certificate> certificates(Path file) {
        var certificates = new ArrayList<X509Certificate>();
        for (byte[] der : pemBlocks(file, "CERTIFICATE")) {
            try {
                certificates.add((X509Certificate) x509().generateCertificate(new ByteArrayInputStream(der)));
            } catch (CertificateException e) {
                throw new IllegalArgumentException(file + " has a damaged certificate; copy the file again", e);
            }
        }
        return certificates;
    }

    static List<X509CRL> revocationLists(Path file) {
        byte[] bytes = pemBytes(file);
        boolean isDer = bytes.length > 0
                && !MARKER.matcher(new String(bytes, ISO_8859_1)).find();
        var lists = new ArrayList<X509CRL>();
        for (byte[] der : isDer ? List.of(bytes) : pemBlocks(file, "X509 CRL")) {
            try {
                var input = new ByteArrayInputStream(der);
                do {
                    lists.add((X509CRL) x509().generateCRL(input));
                } while (input.available() > 0);
            } catch (GeneralSecurityException e) {
                throw new IllegalArgumentException(file + " has a damaged revocation list; copy the file again", e);
            }
        }
        return lists;
    }

    /** Returns the blocks whose label ends in {@code kind}, and throws if there are none. */
    static List<byte[]> pemBlocks(Path file, String kind) {
        String text = new String(pemBytes(file), ISO_8859_1);
        var blocks = new ArrayList<byte[]>();
        Matcher marker = MARKER.matcher(text);
        while (marker.find()) {
            String label = marker.group(2);
            int start = marker.end();
            boolean isWhole = marker.group(1).equals("BEGIN")
                    && marker.find()
                    && marker.group().equals("-----END " + label + "-----");
            if (!isWhole) {
                throw new IllegalArgumentException(file + " has a PEM block that is cut off; copy the file again");
            }
            if (label.endsWith(kind)) {
                blocks.add(decode(file, label, text.substring(start, marker.start())));
            }
        }
        if (blocks.isEmpty()) {
            throw new IllegalArgumentException(file + " has no PEM block of type " + kind);
        }
        return blocks;
    }

    private static byte[] decode(Path file, String label, String body) {
        if (label.startsWith("ENCRYPTED") || body.contains("4,ENCRYPTED")) {
            throw new IllegalArgumentException(file + " is encrypted; save it without a password");
        }
        try {
            return Base64.getDecoder().decode(body.replaceAll("\\s", ""));
        } catch (IllegalArgumentException e) {
            throw new IllegalArgumentException(file + " has a damaged PEM block; copy the file again", e);
        }
    }

    private static CertificateFactory x509() throws CertificateException {
        return CertificateFactory.getInstance("X.509");
    }
}
