package holdfast.spring.aop;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Stream;
import org.springframework.beans.factory.Aware;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.support.AbstractBeanDefinition;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.util.ClassUtils;

/** The methods that Spring calls on a bean itself, and not on its proxy. */
final class Callbacks {
    private static final List<String> ANNOTATIONS = List.of(
            "jakarta.annotation.PostConstruct",
            "jakarta.annotation.PreDestroy",
            "jakarta.annotation.Resource",
            "jakarta.inject.Inject",
            "javax.annotation.PostConstruct",
            "javax.annotation.PreDestroy",
            "org.springframework.beans.factory.annotation.Autowired",
            "org.springframework.beans.factory.annotation.Value");

    private Callbacks() {}

    /** Whether an annotation or an interface makes the method a callback. */
    static boolean isDeclaredBy(Class<?> type, Method method) {
        return ANNOTATIONS.stream().anyMatch(it -> AnnotatedElementUtils.isAnnotated(method, it))
                || ClassUtils.getAllInterfacesForClassAsSet(type).stream().anyMatch(it -> declaresCallback(it, method));
    }

    /** Whether it is the bean's init or destroy method. */
    static boolean isNamedBy(AbstractBeanDefinition definition, Class<?> type, Method method) {
        if (method.getParameterCount() > 0) {
            return false;
        }
        String[] initMethods = definition.getInitMethodNames();
        return (initMethods != null && List.of(initMethods).contains(method.getName()))
                || (!definition.isPrototype()
                        && destroyMethods(definition, type).contains(method.getName()));
    }

    /** Returns the destroy methods that the definition names, or that Spring infers. */
    static List<String> destroyMethods(AbstractBeanDefinition definition, Class<?> type) {
        String[] names = definition.getDestroyMethodNames();
        if (names != null && !List.of(names).contains(AbstractBeanDefinition.INFER_METHOD)) {
            return List.of(names);
        }
        if (DisposableBean.class.isAssignableFrom(type)
                || (names == null && !AutoCloseable.class.isAssignableFrom(type))) {
            return List.of();
        }
        return Stream.of("close", "shutdown")
                .filter(it -> ClassUtils.hasMethod(type, it))
                .limit(1)
                .toList();
    }

    private static boolean declaresCallback(Class<?> contract, Method method) {
        boolean isAware = List.of(contract.getInterfaces()).contains(Aware.class)
                && contract.getName().startsWith("org.springframework.");
        if (isAware || contract == InitializingBean.class || contract == DisposableBean.class) {
            return ClassUtils.hasMethod(contract, method.getName(), method.getParameterTypes());
        }
        return Arrays.stream(contract.getInterfaces()).anyMatch(it -> declaresCallback(it, method));
    }
}
