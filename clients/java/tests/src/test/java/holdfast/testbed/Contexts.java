package holdfast.testbed;

import holdfast.spring.autoconfigure.HoldfastAutoConfiguration;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;

/** Spring contexts with the starter, on the shared node. */
public final class Contexts {
    private Contexts() {}

    public static ApplicationContextRunner runner() {
        return new ApplicationContextRunner()
                .withConfiguration(AutoConfigurations.of(HoldfastAutoConfiguration.class))
                .withPropertyValues(
                        "holdfast.endpoints=" + Nodes.shared().endpoints(), "holdfast.timeout=1m", "holdfast.ttl=1m");
    }
}
