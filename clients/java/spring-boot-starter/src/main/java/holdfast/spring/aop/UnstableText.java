package holdfast.spring.aop;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.EnumMap;
import java.util.EnumSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.Spliterator;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Finds the parts of a lock's name that would differ between two instances for equal arguments. */
final class UnstableText {
    static final String NO_TO_STRING = "has no toString, so each object would get its own lock; use its id";

    private static final Pattern HASH = Pattern.compile("@[0-9a-f]{3}");
    private static final int OBJECTS_MAX = 1000;
    private static final int DEPTH_MAX = 4;

    private UnstableText() {}

    /** Whether no value of this type has a text of its own. */
    static boolean lacksToString(Class<?> type) {
        return !type.isPrimitive()
                && Modifier.isFinal(type.getModifiers())
                && ClassUtils.getMethod(type, "toString").getDeclaringClass() == Object.class;
    }

    /** Returns what is wrong with the text of an expression's value. */
    static Optional<String> problem(String expression, Object value, String text, @Nullable Object[] arguments) {
        if (text.equals(value.getClass().getName() + "@" + Integer.toHexString(value.hashCode()))) {
            return Optional.of(NO_TO_STRING);
        }
        if (showsUnorderedItems(value, text, 0)) {
            return Optional.of(
                    "has a set or map without a fixed order, so equal ones could get different locks; sort it");
        }
        boolean callsHashCode = expression.contains("hashCode");
        if (!callsHashCode && !HASH.matcher(text).find()) {
            return Optional.empty();
        }
        for (Object part : reachableFrom(value, arguments)) {
            String type = part.getClass().getName();
            int identity = System.identityHashCode(part);
            if (text.contains(type + "@" + Integer.toHexString(identity))) {
                return Optional.of("contains a " + part.getClass().getSimpleName() + ", which " + NO_TO_STRING);
            }
            if (callsHashCode && text.equals(Integer.toString(identity))) {
                return Optional.of("is a hash code that differs in each instance; use an id or a name");
            }
        }
        return Optional.empty();
    }

    private static boolean showsUnorderedItems(Object value, String text, int depth) {
        if (depth > DEPTH_MAX || !text.contains(", ")) {
            return false;
        }
        Object items = value instanceof Map<?, ?> map ? map.keySet() : value;
        if (items instanceof Set<?> set && isOfJdk(value) && isUnordered(set)) {
            return text.contains(value.toString());
        }
        return (isOfJdk(value) || value instanceof Record)
                && partsOf(value).anyMatch(it -> showsUnorderedItems(it, text, depth + 1));
    }

    private static boolean isUnordered(Set<?> set) {
        boolean hasEnumOrder = set instanceof EnumSet || set.getClass().getEnclosingClass() == EnumMap.class;
        return set.size() > 1 && !hasEnumOrder && !set.spliterator().hasCharacteristics(Spliterator.ORDERED);
    }

    private static Set<Object> reachableFrom(Object value, @Nullable Object[] arguments) {
        Set<Object> found = Collections.newSetFromMap(new IdentityHashMap<>());
        var queue = new ArrayDeque<>(List.<Object>of(value, arguments));
        while (!queue.isEmpty() && found.size() < OBJECTS_MAX) {
            Object next = queue.remove();
            if (found.add(next)) {
                partsOf(next).forEach(queue::add);
            }
        }
        return found;
    }

    /** Reads fields instead of getters, so that an entity loads nothing. */
    private static Stream<?> partsOf(Object value) {
        try {
            return (isOfJdk(value) ? itemsOf(value) : fieldsOf(value))
                    .limit(OBJECTS_MAX).filter(Objects::nonNull).toList().stream();
        } catch (RuntimeException e) {
            return Stream.empty(); // Another thread changes this collection, so the name does not come from it.
        }
    }

    private static Stream<?> itemsOf(Object value) {
        if (value instanceof Object[] array) {
            return Arrays.stream(array);
        }
        if (value instanceof Map<?, ?> map) {
            return Stream.concat(map.keySet().stream(), map.values().stream());
        }
        if (value instanceof Optional<?> optional) {
            return optional.stream();
        }
        return value instanceof Collection<?> items ? items.stream() : Stream.empty();
    }

    private static Stream<?> fieldsOf(Object value) {
        var fields = new ArrayList<Field>();
        ReflectionUtils.doWithFields(value.getClass(), fields::add, it -> !Modifier.isStatic(it.getModifiers()));
        return fields.stream().filter(Field::trySetAccessible).map(it -> ReflectionUtils.getField(it, value));
    }

    private static boolean isOfJdk(Object value) {
        return value.getClass().isArray() || value.getClass().getName().startsWith("java.");
    }
}
