package holdfast.spring.aop;

import static java.util.Objects.requireNonNull;

import holdfast.client.Hold;
import holdfast.client.Holdfast;
import holdfast.client.LockOptions;
import holdfast.spring.Locked;
import holdfast.spring.aop.LockedMethods.LockedMethod;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Deque;
import java.util.Objects;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.util.Assert;

/** Holds the lock for the duration of a method call. */
final class LockedInterceptor implements MethodInterceptor, SmartInitializingSingleton {
    private final LockedMethods methods;
    private final ObjectProvider<Holdfast> clients;
    private volatile @Nullable Holdfast client;

    LockedInterceptor(LockedMethods methods, ObjectProvider<Holdfast> clients) {
        this.methods = methods;
        this.clients = clients;
    }

    /** Resolves the client early, because the first call may come during shutdown, when bean lookups fail. */
    @Override
    public void afterSingletonsInstantiated() {
        client = clients.getIfUnique();
    }

    @Override
    public @Nullable Object invoke(MethodInvocation call) throws Throwable {
        Object target = requireNonNull(call.getThis());
        LockedMethod method = methods.get(annotatedMethod(call.getMethod(), target));
        CountedHold counted;
        try {
            counted = acquire(method.name().evaluate(target, call.getArguments()), method);
        } catch (InterruptedException e) {
            throw interruption(call.getMethod(), e);
        }

        Object result;
        try {
            result = proceed(call, counted, method.annotation());
            Unprotectable.refuseResult(call.getMethod(), result);
        } catch (Throwable error) {
            releaseAfter(error, counted);
            throw error;
        }
        // An error from here on must not release the lock, because the result's work has already started.
        if (result instanceof CompletionStage<?> stage
                && call.getMethod().getReturnType().isAssignableFrom(CompletableFuture.class)) {
            return releaseWhenComplete(counted.track(stage, method.annotation()), counted);
        }
        counted.release();
        return result;
    }

    private static Method annotatedMethod(Method called, Object target) {
        Method specific = AopUtils.getMostSpecificMethod(called, AopProxyUtils.ultimateTargetClass(target));
        return AnnotatedElementUtils.hasAnnotation(specific, Locked.class) ? specific : called;
    }

    private CountedHold acquire(String name, LockedMethod method) throws InterruptedException {
        Holdfast locks = Objects.requireNonNullElseGet(client, clients::getObject);
        ThreadHolds thread = ThreadHolds.current();
        CountedHold counted = thread.find(locks, name);
        if (counted != null) {
            Assert.state(
                    counted.covers(method.annotation()),
                    () -> "This call or its transaction shares the lock \"" + name
                            + "\" with others, and cannot upgrade it; acquire the exclusive lock first");
            if (!thread.running().contains(counted)) {
                counted.awaitEarlierCalls(method.annotation(), method.maxWait());
            }
            counted.hold().check();
            return counted;
        }
        // The locks of a transaction have one owner, so that the cluster finds deadlocks between transactions.
        LockOptions options = thread.owner(locks).map(method.options()::owner).orElse(method.options());
        Hold hold = locks.lock(name, options);
        try {
            return new CountedHold(locks, hold, method.annotation());
        } catch (Throwable e) {
            hold.closeAsync();
            throw e;
        }
    }

    private static @Nullable Object proceed(MethodInvocation call, CountedHold counted, Locked annotation)
            throws Throwable {
        Deque<CountedHold> running = counted.ofThread().running();
        counted.enter();
        running.push(counted);
        try (var current = counted.hold().makeCurrent();
                Hold.Scope interrupts =
                        annotation.interruptOnLoss() ? counted.hold().interruptOnLoss() : () -> {}) {
            CommitGuard.joinTransaction(counted);
            return call.proceed();
        } finally {
            running.pop();
            counted.leaveThread();
        }
    }

    private static void releaseAfter(Throwable error, CountedHold counted) {
        try {
            counted.release();
        } catch (Throwable releaseError) {
            if (!releaseError.equals(error)) { // The JVM reuses instances of OutOfMemoryError.
                error.addSuppressed(releaseError);
            }
        }
    }

    /** Cancelling the returned future does not release the lock, because it does not stop the work. */
    @SuppressWarnings("FutureReturnValueIgnored")
    private static CompletableFuture<Object> releaseWhenComplete(CompletionStage<?> work, CountedHold counted) {
        var result = new CompletableFuture<Object>();
        work.whenComplete((value, error) -> counted.releaseAsync().whenComplete((released, lost) -> {
            if (error != null || lost != null) {
                result.completeExceptionally(error != null ? error : lost);
            } else {
                result.complete(value);
            }
        }));
        return result;
    }

    private static Exception interruption(Method method, InterruptedException cause) {
        if (Arrays.stream(method.getExceptionTypes()).anyMatch(it -> it.isInstance(cause))) {
            return cause;
        }
        Thread.currentThread().interrupt();
        var cancelled = new CancellationException("The wait for the lock of " + method.getName() + " was interrupted");
        cancelled.initCause(cause);
        return cancelled;
    }
}
