open module holdfast.spring {
    requires transitive holdfast.client;
    // Spring's jars are automatic modules, so this one brings all the others.
    requires transitive spring.boot;
    requires static micrometer.core;
    requires static net.javacrumbs.shedlock.core;

    exports holdfast.spring;
    exports holdfast.spring.aop;
    exports holdfast.spring.autoconfigure;
    exports holdfast.spring.integration;
    exports holdfast.spring.shedlock;
}
