module holdfast.client {
    requires transitive java.net.http;
    // The shaded Gson uses it if it is present.
    requires static java.sql;

    exports holdfast.client;
    exports holdfast.client.internal.concurrent to
            holdfast.spring;
    exports holdfast.client.internal.jobs to
            holdfast.spring;
}
