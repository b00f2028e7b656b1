/** The annotation {@link holdfast.spring.Locked}. */
@NullMarked
package holdfast.spring;

import org.jspecify.annotations.NullMarked;
