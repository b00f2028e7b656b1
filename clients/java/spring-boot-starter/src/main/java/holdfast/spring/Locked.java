package holdfast.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Runs a bean's method under a distributed lock.
 *
 * <pre>
 * &#64;Locked("order/#{#id}")
 * &#64;Transactional
 * public void ship(long id) { orders.ship(id, Hold.current().fence()); }
 * </pre>
 *
 * <p>The lock is acquired before the method's transaction and released after it. Inside a caller's transaction, it is
 * kept until that transaction ends. A lost lock prevents the commit. If the method returns a
 * {@link java.util.concurrent.CompletionStage}, the lock is kept until the stage completes.
 *
 * <p>A nested call for the same lock shares the hold. So does a later call in the same transaction, which first waits
 * for the stages of earlier calls. As with {@code @Transactional}, a call on {@code this} bypasses the annotation. All
 * string attributes support {@code ${placeholders}}.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
public @interface Locked {
    /** The lock's name. Each {@code #{...}} is an expression over the parameters and beans, and must not be null. */
    String value();

    /**
     * How long to wait before a {@link holdfast.client.LockBusyException}, such as {@code 5s} or {@code 0}. Default:
     * {@code holdfast.max-wait}.
     */
    String maxWait() default "";

    /** How long the lock outlives a crashed instance. It does not limit the method. Default: {@code holdfast.ttl}. */
    String ttl() default "";

    /** How long after its grant the cluster revokes the lock, even if the method hangs. Default: no limit. */
    String maxHold() default "";

    /** Whether to hold the lock together with other readers. */
    boolean shared() default false;

    /**
     * How many calls may run at a time, each with one {@linkplain holdfast.client.Hold#slots slot}. Default: the lock
     * is not a semaphore.
     */
    int limit() default 0;

    /** Whether to accept the semaphore's current limit if that differs from {@link #limit}. */
    boolean anyLimit() default false;

    /** Whether to interrupt the method's thread if the lock is lost. */
    boolean interruptOnLoss() default false;
}
