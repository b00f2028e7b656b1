/** The cluster in memory. Not part of the API. */
@NullMarked
package holdfast.client.internal.memory;

import org.jspecify.annotations.NullMarked;
