package holdfast.spring.autoconfigure;

import holdfast.client.HoldfastBuilder;

/** A bean that adjusts the client after the properties are applied. */
@FunctionalInterface
public interface HoldfastCustomizer {
    /** Changes the settings. */
    void customize(HoldfastBuilder builder);
}
