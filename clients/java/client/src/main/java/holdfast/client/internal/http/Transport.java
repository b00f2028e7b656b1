package holdfast.client.internal.http;

import java.io.IOException;
import java.util.OptionalLong;

/** Sends requests. A call blocks until its answer has ended, and an interrupt hangs up. */
public interface Transport {
    Response send(Endpoint endpoint, Request request) throws IOException, InterruptedException;

    /** Passes a stream of server-sent events to the sink. Any other answer is only returned. */
    Response stream(Endpoint endpoint, Request request, EventSink sink) throws IOException, InterruptedException;

    default void close() {}

    /** A status with its body. */
    record Response(int status, Json body) {}

    /** Receives a stream. Its methods must not block. */
    interface EventSink {
        /** The stream begins after the event {@code seq}. */
        void opened(OptionalLong seq);

        void line(String line);
    }
}
