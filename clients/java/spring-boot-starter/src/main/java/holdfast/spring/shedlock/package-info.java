/** Holdfast as ShedLock's store. */
@NullMarked
package holdfast.spring.shedlock;

import org.jspecify.annotations.NullMarked;
