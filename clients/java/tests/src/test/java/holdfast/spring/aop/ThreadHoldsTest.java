package holdfast.spring.aop;

import static holdfast.testbed.Waiting.eventually;

import java.lang.ref.WeakReference;
import org.junit.jupiter.api.Test;

class ThreadHoldsTest {
    /** A container's threads outlive the application, and would keep its class loader. */
    @Test
    void aThreadWithoutHoldsKeepsNoObjectOfTheStarter() {
        var holds = new WeakReference<>(ThreadHolds.current());
        eventually(() -> {
            System.gc();
            return holds.refersTo(null);
        });
    }
}
