/** The advice behind {@code @Locked}. */
@NullMarked
package holdfast.spring.aop;

import org.jspecify.annotations.NullMarked;
