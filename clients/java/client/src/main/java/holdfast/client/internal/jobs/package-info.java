/** What the starter needs for ShedLock's jobs. Not part of the API. */
@NullMarked
package holdfast.client.internal.jobs;

import org.jspecify.annotations.NullMarked;
