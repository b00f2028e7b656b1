package holdfast.spring.aop;

import static java.util.Objects.requireNonNull;

import holdfast.client.LockOptions;
import holdfast.spring.Locked;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.AbstractBeanDefinition;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.core.annotation.MergedAnnotation;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.core.env.Environment;
import org.springframework.expression.ExpressionException;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;

/** Reads the annotations, and fails startup if one cannot protect its method. */
final class LockedMethods implements BeanPostProcessor, SmartInitializingSingleton {
    private static final Duration DEFAULT_MAX_WAIT = Duration.ofSeconds(30);

    private final ConfigurableListableBeanFactory beans;
    private final Environment environment;
    private final LockedTypes types;
    private final Set<Class<?>> checkedTypes = ConcurrentHashMap.newKeySet();
    private final Set<Class<?>> checkedRoots = ConcurrentHashMap.newKeySet();
    private final Map<Method, LockedMethod> methods = new ConcurrentHashMap<>();

    record LockedMethod(Locked annotation, NameTemplate name, LockOptions options, Duration maxWait) {}

    LockedMethods(ConfigurableListableBeanFactory beans, Environment environment, LockedTypes types) {
        this.types = types;
        this.beans = beans;
        this.environment = environment;
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String beanName) {
        check(beanName, AopUtils.getTargetClass(bean));
        if (!AopUtils.isAopProxy(bean) && !checkedRoots.contains(bean.getClass()) && types.needsLocks(bean)) {
            checkMembers(bean.getClass());
        }
        return bean;
    }

    /** Checks lazy and scoped beans, which do not exist yet. */
    @Override
    public void afterSingletonsInstantiated() {
        for (String name : beans.getBeanNamesForType(Object.class, true, false)) {
            Class<?> type = beans.getType(name, false);
            if (type != null && !TestBeans.isReplaced(beans, name)) {
                check(name, type);
                if (isConstructedAs(name, type)) {
                    checkMembers(type);
                }
            }
        }
    }

    LockedMethod get(Method method) {
        return methods.computeIfAbsent(method, this::read);
    }

    boolean canResolvePlaceholders(Object bean) {
        return types.methodsOf(AopUtils.getTargetClass(bean)).stream()
                .map(it -> annotationOf(it).synthesize())
                .flatMap(it -> Stream.of(it.value(), it.maxWait(), it.ttl(), it.maxHold()))
                .noneMatch(it -> environment.resolvePlaceholders(it).contains("${"));
    }

    /** Whether the bean will have exactly this class. A factory may return a subclass with more properties. */
    private boolean isConstructedAs(String name, Class<?> type) {
        return beans.containsBeanDefinition(name)
                && beans.getMergedBeanDefinition(name) instanceof AbstractBeanDefinition definition
                && definition.getFactoryMethodName() == null
                && definition.getInstanceSupplier() == null
                && type.getName().equals(definition.getBeanClassName());
    }

    private void checkMembers(Class<?> beanClass) {
        for (Method method : types.methodsOf(beanClass)) {
            Optional<String> problem = get(method).name().missingMember(beanClass);
            if (problem.isPresent()) {
                throw Unprotectable.error(method, problem.get());
            }
        }
        checkedRoots.add(beanClass);
    }

    private void check(String beanName, Class<?> beanType) {
        Class<?> type = ClassUtils.getUserClass(beanType);
        for (Method method : types.methodsOf(type)) {
            if (beans.containsBeanDefinition(beanName)
                    && beans.getMergedBeanDefinition(beanName) instanceof AbstractBeanDefinition definition
                    && Callbacks.isNamedBy(definition, type, method)) {
                throw Unprotectable.error(method, Unprotectable.CALLBACK);
            }
            if (!checkedTypes.contains(type)) {
                checkMethod(type, method);
            }
        }
        checkedTypes.add(type);
    }

    private void checkMethod(Class<?> type, Method method) {
        try {
            Unprotectable.refuse(type, method);
            methods.putIfAbsent(method, read(method));
        } catch (IllegalArgumentException | ExpressionException e) {
            IllegalStateException refusal = Unprotectable.error(method, e.getMessage());
            refusal.initCause(e);
            throw refusal;
        }
    }

    private static MergedAnnotation<Locked> annotationOf(Method method) {
        return MergedAnnotations.from(method, MergedAnnotations.SearchStrategy.TYPE_HIERARCHY)
                .get(Locked.class);
    }

    private LockedMethod read(Method method) {
        MergedAnnotation<Locked> found = annotationOf(method);
        Locked locked = found.synthesize();
        // An annotation on an interface uses the interface's parameter names.
        Method declaration = found.getSource() instanceof Method source ? source : method;
        String template = environment.resolveRequiredPlaceholders(locked.value());
        Assert.isTrue(
                template.equals(environment.resolveRequiredPlaceholders(locked.value())),
                "the lock name has a random placeholder, so each instance would get its own lock; use a fixed value");
        var name = new NameTemplate(template, declaration, beans);
        Duration maxWait = locked.maxWait().isEmpty() ? defaultMaxWait() : duration("maxWait", locked.maxWait());
        LockOptions options = LockOptions.defaults().pattern(locked.value()).maxWait(maxWait);
        if (!locked.ttl().isEmpty()) {
            options = options.withTtl(duration("ttl", locked.ttl()));
        }
        if (!locked.maxHold().isEmpty()) {
            options = options.maxHold(duration("maxHold", locked.maxHold()));
        }
        if (locked.shared()) {
            options = options.shared();
        }
        if (locked.limit() != 0) {
            options = options.permits(1, locked.limit());
        }
        if (locked.anyLimit()) {
            options = options.anyLimit();
        }
        return new LockedMethod(locked, name, options, maxWait);
    }

    /** Binds the property directly, because post-processors are created before the properties bean. */
    private Duration defaultMaxWait() {
        return requireNonNull(Binder.get(environment)
                .bind("holdfast.max-wait", Duration.class)
                .orElse(DEFAULT_MAX_WAIT));
    }

    private Duration duration(String attribute, String text) {
        String resolved = environment.resolveRequiredPlaceholders(text).strip();
        String advice = attribute + " must be a duration such as 500ms or 10s, not \"" + resolved + "\"";
        Assert.isTrue(!resolved.startsWith("-"), advice);
        try {
            return DurationStyle.detectAndParse(resolved);
        } catch (IllegalArgumentException e) {
            throw new IllegalArgumentException(advice, e);
        }
    }
}
