package holdfast.spring.aop;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import org.jspecify.annotations.Nullable;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.Assert;

/** The methods that a proxy cannot intercept, or whose work would go on after the release. */
final class Unprotectable {
    private static final Set<String> DEFERRED_TYPES = Set.of(
            "java.util.concurrent.Callable",
            "java.util.concurrent.Flow$Publisher",
            "java.util.stream.BaseStream",
            "kotlinx.coroutines.flow.Flow",
            "org.reactivestreams.Publisher",
            "org.springframework.web.context.request.async.DeferredResult",
            "org.springframework.web.context.request.async.WebAsyncTask",
            "org.springframework.web.servlet.mvc.method.annotation.ResponseBodyEmitter",
            "org.springframework.web.servlet.mvc.method.annotation.StreamingResponseBody");

    private Unprotectable() {}

    /** Throws {@link IllegalArgumentException} with the reason and what to do. */
    static void refuse(Class<?> type, Method method) {
        int obstacles = method.getModifiers() & (Modifier.PRIVATE | Modifier.STATIC | Modifier.FINAL);
        Assert.isTrue(
                obstacles == 0,
                () -> "the method is " + Modifier.toString(obstacles)
                        + ", so no proxy can intercept it; remove that modifier");
        Assert.isTrue(
                !Modifier.isFinal(type.getModifiers()) || type.getInterfaces().length > 0,
                "its class is final, so it gets no proxy; remove that modifier");
        Assert.isTrue(
                !isLifecycleCallback(method),
                "Spring calls lifecycle methods without the proxy; use Holdfast.withLock in it");
        Assert.isTrue(
                !isSuspending(method), "a suspending function returns before its work ends; use Holdfast.lock in it");
        Assert.isTrue(
                !defersWork(type, method),
                () -> "it returns " + method.getReturnType().getSimpleName()
                        + ", whose work would run after the release; return a CompletableFuture or a plain value");
    }

    private static boolean isLifecycleCallback(Method method) {
        return AnnotatedElementUtils.isAnnotated(method, "jakarta.annotation.PostConstruct")
                || AnnotatedElementUtils.isAnnotated(method, "jakarta.annotation.PreDestroy");
    }

    private static boolean isSuspending(Method method) {
        return Arrays.stream(method.getParameterTypes())
                .anyMatch(it -> it.getName().equals("kotlin.coroutines.Continuation"));
    }

    private static boolean defersWork(Class<?> type, Method method) {
        Class<?> result = method.getReturnType();
        if (result == CompletionStage.class || result == CompletableFuture.class) {
            return false;
        }
        if (result == Future.class) {
            return !AnnotatedElementUtils.hasAnnotation(method, Async.class)
                    && !AnnotatedElementUtils.hasAnnotation(type, Async.class);
        }
        return Future.class.isAssignableFrom(result)
                || CompletionStage.class.isAssignableFrom(result)
                || isDeferred(result)
                || ReactiveAdapterRegistry.getSharedInstance().getAdapter(result) != null;
    }

    private static boolean isDeferred(@Nullable Class<?> type) {
        return type != null
                && (DEFERRED_TYPES.contains(type.getName())
                        || isDeferred(type.getSuperclass())
                        || Arrays.stream(type.getInterfaces()).anyMatch(Unprotectable::isDeferred));
    }
}
