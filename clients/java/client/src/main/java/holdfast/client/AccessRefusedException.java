package holdfast.client;

/** Credentials or rights are lacking. The code is {@code unauthenticated}, {@code forbidden} or {@code certificate}. */
public final class AccessRefusedException extends RefusedException {
    private static final long serialVersionUID = 1;

    /** Makes the exception, as for a mock in a test. */
    public AccessRefusedException(String code, String message) {
        super(code, message);
    }
}
