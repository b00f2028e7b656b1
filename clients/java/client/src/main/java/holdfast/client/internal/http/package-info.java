/** One request to one node. Not part of the API. */
@NullMarked
package holdfast.client.internal.http;

import org.jspecify.annotations.NullMarked;
