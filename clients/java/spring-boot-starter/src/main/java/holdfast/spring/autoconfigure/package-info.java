/** The beans and the {@code holdfast.*} properties. */
@NullMarked
package holdfast.spring.autoconfigure;

import org.jspecify.annotations.NullMarked;
