/** Holdfast as Spring Integration's lock registry. */
@NullMarked
package holdfast.spring.integration;

import org.jspecify.annotations.NullMarked;
