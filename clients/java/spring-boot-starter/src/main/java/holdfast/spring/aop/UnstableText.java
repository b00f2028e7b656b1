package holdfast.spring.aop;

import java.io.File;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.net.URI;
import java.nio.charset.Charset;
import java.nio.file.FileSystems;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.MonthDay;
import java.time.OffsetDateTime;
import java.time.OffsetTime;
import java.time.Period;
import java.time.Year;
import java.time.YearMonth;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.time.chrono.ChronoLocalDate;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.Collection;
import java.util.Collections;
import java.util.EnumMap;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;
import java.util.Spliterator;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Finds the parts of a lock's name that would differ between two instances for equal arguments. */
final class UnstableText {
    static final String NO_TO_STRING = "has no toString, so each object would get its own lock; use its id";
    static final String HASH_ORDER =
            "contains a HashSet or HashMap, whose order depends on its capacity and insertion order, "
                    + "so equal collections can get different locks. Use a sorted collection, but do not switch during a "
                    + "rolling deploy, because sorting changes the lock name";

    /**
     * Classes whose hash code and text depend only on the value. Enums, {@code Currency} and {@code AtomicLong} are
     * hashed by identity, the hash of a {@code Locale} differs between Java versions, and the text of a {@code Date}
     * depends on the time zone.
     */
    private static final Set<Class<?>> HASHED_BY_VALUE = Set.of(
            String.class,
            Character.class,
            Boolean.class,
            Byte.class,
            Short.class,
            Integer.class,
            Long.class,
            Float.class,
            Double.class,
            BigInteger.class,
            BigDecimal.class,
            UUID.class,
            URI.class,
            File.class,
            FileTime.class,
            BitSet.class,
            OptionalInt.class,
            OptionalLong.class,
            OptionalDouble.class,
            Instant.class,
            Duration.class,
            Period.class,
            LocalTime.class,
            LocalDateTime.class,
            OffsetTime.class,
            OffsetDateTime.class,
            ZonedDateTime.class,
            Year.class,
            YearMonth.class,
            MonthDay.class);

    private static final Pattern HASH = Pattern.compile("@[0-9a-f]{3}");
    private static final int OBJECTS_MAX = 1000;
    private static final int DEPTH_MAX = 4;

    private UnstableText() {}

    /** Whether every value of this type uses {@code Object.toString}. */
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
        if (!unorderedSets(value, text, 0).allMatch(UnstableText::hasRepeatableOrder)) {
            return Optional.of(
                    "has a set or map without a fixed order, so equal collections could get different locks; sort it");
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
                return Optional.of("is a hash code that differs between JVMs; use an id or a name");
            }
        }
        return Optional.empty();
    }

    /** Whether the text lists the items of a set or map that has no defined order. */
    static boolean dependsOnHashOrder(Object value, String text) {
        return unorderedSets(value, text, 0).findAny().isPresent();
    }

    /** Returns the unordered sets, and the keys of the unordered maps, that appear in the text. */
    private static Stream<Set<?>> unorderedSets(Object value, String text, int depth) {
        if (depth > DEPTH_MAX || !text.contains(", ") || !(isOfJdk(value) || value instanceof Record)) {
            return Stream.empty();
        }
        Stream<Set<?>> nested = partsOf(value).flatMap(it -> unorderedSets(it, text, depth + 1));
        Object items = value instanceof Map<?, ?> map ? map.keySet() : value;
        if (items instanceof Set<?> set && isOfJdk(value) && isUnordered(set)) {
            return text.contains(value.toString()) ? Stream.concat(Stream.of(set), nested) : Stream.empty();
        }
        return nested;
    }

    /**
     * Whether the same insertions produce the same order in every JVM. The spliterator reveals the hash table behind a
     * view or an unmodifiable wrapper.
     */
    private static boolean hasRepeatableOrder(Set<?> set) {
        Class<?> table = set.spliterator().getClass().getEnclosingClass();
        return (table == HashMap.class || table == ConcurrentHashMap.class)
                && set.stream().allMatch(UnstableText::isHashedByValue);
    }

    private static boolean isHashedByValue(@Nullable Object value) {
        if (value == null || HASHED_BY_VALUE.contains(value.getClass())) {
            return true;
        }
        if (!isOfJdk(value)) {
            return value instanceof Charset
                    || (value instanceof Path path && path.getFileSystem().equals(FileSystems.getDefault()));
        }
        if (value instanceof Map.Entry<?, ?> entry) {
            return isHashedByValue(entry.getKey()) && isHashedByValue(entry.getValue());
        }
        // The order within a nested set or map is checked separately.
        if (value instanceof List || value instanceof Set || value instanceof Map || value instanceof Optional) {
            return !(value instanceof IdentityHashMap) && itemsOf(value).allMatch(UnstableText::isHashedByValue);
        }
        return value instanceof ChronoLocalDate || value instanceof ZoneId;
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

    /** Reads fields instead of getters, so that entities do not trigger lazy loading. */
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
