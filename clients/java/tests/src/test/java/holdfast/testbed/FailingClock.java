package holdfast.testbed;

import static holdfast.testbed.Waiting.eventually;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import java.util.concurrent.Callable;
import java.util.function.LongSupplier;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;

/** Injects an error into each step of a client's call, since nearly all of them read the clock. */
public final class FailingClock implements LongSupplier {
    private volatile Thread caller;
    private volatile boolean failsAllReads;
    private int readsLeft;

    @Override
    public long getAsLong() {
        if (failsAllReads || (Thread.currentThread().equals(caller) && --readsLeft == 0)) {
            throw new Injected();
        }
        return System.nanoTime();
    }

    /** Starts or ends a failure of every read, on all threads. */
    public void failAllReads(boolean fails) {
        failsAllReads = fails;
    }

    /** Runs the call with an error in its first read, then in its second, and so on. Each run must end cleanly. */
    public void failEachRead(ThrowingCallable call, Callable<Boolean> isClean) {
        caller = Thread.currentThread();
        boolean hasFailed = true;
        for (int read = 1; hasFailed; read++) {
            readsLeft = read;
            Throwable error = catchThrowable(call);
            hasFailed = readsLeft <= 0;
            readsLeft = 0;
            assertThat(hasFailed || read > 1).as("the call reads the clock").isTrue();
            if (error != null) {
                assertThat(error).isInstanceOf(Injected.class);
            }
            eventually(isClean);
        }
    }

    private static final class Injected extends OutOfMemoryError {}
}
