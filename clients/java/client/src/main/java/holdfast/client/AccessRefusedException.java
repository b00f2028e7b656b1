package holdfast.client;

/** Credentials or rights are lacking. The code is {@code unauthenticated}, {@code forbidden} or {@code certificate}. */
public final class AccessRefusedException extends RefusedException {
    private static final long serialVersionUID = 1;

    AccessRefusedException(String code, String message) {
        super(code, message);
    }
}
