package holdfast.client;

import holdfast.client.internal.http.Json;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * A change to a lock. A field that an event does not have is empty or 0.
 *
 * @param kind {@code queued}, {@code left}, {@code acquired}, {@code released}, {@code expired}, {@code forced},
 *     {@code handed_over} or {@code changed}. After {@code reset}, events are missing: read the state again
 * @param seq the event's sequence number in the cluster
 * @param cause why a hold or a wait ended
 * @param metadata the holder's metadata, or the leader's value
 * @param done whether a {@linkplain LockOptions#onSchedule scheduled run} was completed, in the event that ends its
 *     hold. It is null in other events, and below cluster version 9
 */
public record LockEvent(
        String kind,
        long seq,
        String name,
        String owner,
        long fence,
        String cause,
        List<Integer> slots,
        @Nullable Object metadata,
        @Nullable Boolean done) {
    static LockEvent of(Json event) {
        return new LockEvent(
                event.text("event"),
                event.number("seq"),
                event.text("name"),
                event.text("owner"),
                event.number("fence"),
                event.text("cause"),
                event.integers("slots"),
                event.get("metadata"),
                event.has("done") ? event.isTrue("done") : null);
    }
}
