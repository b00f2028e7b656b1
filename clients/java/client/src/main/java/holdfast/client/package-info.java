/** Distributed locks that renew themselves and have a fence. Start with {@link holdfast.client.Holdfast}. */
@NullMarked
package holdfast.client;

import org.jspecify.annotations.NullMarked;
