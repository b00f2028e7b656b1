/** The clock, timers and queues. Not part of the API. */
@NullMarked
package holdfast.client.internal.concurrent;

import org.jspecify.annotations.NullMarked;
