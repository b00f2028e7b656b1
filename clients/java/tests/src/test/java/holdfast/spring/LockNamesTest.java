package holdfast.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.Hold;
import holdfast.testbed.Contexts;
import holdfast.testbed.ThreadLog;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import java.time.DayOfWeek;
import java.time.Duration;
import java.time.LocalDate;
import java.time.YearMonth;
import java.time.ZonedDateTime;
import java.util.BitSet;
import java.util.Collections;
import java.util.Currency;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;

/** The expressions and collections that a lock name may contain. */
@Isolated("Captures the log")
class LockNamesTest {
    public record Seat(long id) {}

    public static class Seats {
        public final long row = 7;

        public long getHall() {
            return 7;
        }

        @Locked("seats/#{${expression}}")
        public String book(long id, Seat seat, Object any) {
            return Hold.current().name();
        }
    }

    public static class NumberedSeats extends Seats {
        public long getId() {
            return 8;
        }
    }

    private static ApplicationContextRunner seats(String expression) {
        return Contexts.runner().withPropertyValues("expression=" + expression).withBean(Seats.class);
    }

    @ParameterizedTest
    @ValueSource(
            strings = {
                "id",
                "seat.id",
                "'a' + id",
                "id ?: 1",
                "#id > 0 ? id : seat",
                "T(Math).abs(id)",
                "#root.id",
                "#seat.idd",
                "absent()"
            })
    void anExpressionThatCanNeverWorkFailsAtStartup(String expression) {
        seats(expression)
                .run(context ->
                        assertThat(context.getStartupFailure()).hasMessageContainingAll("Seats.book", "has no public"));
    }

    @ParameterizedTest
    @ValueSource(
            strings = {
                "row",
                "hall",
                "getHall()",
                "#seat.id",
                "#any.id",
                "#id ?: id",
                "#id > 0 ? #id : id",
                "true or id ? 7 : 0",
                "{#seat}.![id][0]",
                "{id: 7}[id]",
                "T(Math).abs(row)"
            })
    void anExpressionThatCanWorkIsAccepted(String expression) {
        seats(expression)
                .run(context -> assertThat(context.getBean(Seats.class).book(7, new Seat(7), new Seat(7)))
                        .isEqualTo("seats/7"));
    }

    @Test
    void safeNavigationCanSkipAMissingProperty() {
        seats("#seat?.absent ?: 7")
                .run(context -> assertThat(context.getBean(Seats.class).book(7, null, null))
                        .isEqualTo("seats/7"));
    }

    @Test
    void aLazyBeanMayGetThePropertyFromASubclass() {
        Contexts.runner()
                .withPropertyValues("expression=id")
                .withBean(Seats.class, NumberedSeats::new, it -> it.setLazyInit(true))
                .run(context -> assertThat(context.getBean(Seats.class).book(7, null, null))
                        .isEqualTo("seats/8"));
    }

    @Test
    void aHashSetOrHashMapKeepsItsUnsortedNameAndLogsOneWarning() {
        seats("#any").run(context -> {
            Seats bean = context.getBean(Seats.class);
            var ids = new HashSet<>(List.of(2L, 17L));
            try (var log = new ThreadLog()) {
                assertThat(bean.book(0, null, List.of(2, 17))).isEqualTo("seats/[2, 17]");
                assertThat(log.messages()).isEmpty();
                assertThat(bean.book(0, null, ids)).isEqualTo("seats/[17, 2]");
                assertThat(bean.book(0, null, Collections.unmodifiableSet(ids))).isEqualTo("seats/[17, 2]");
                assertThat(bean.book(0, null, new HashMap<>(Map.of("b", 1, "q", 2))))
                        .isEqualTo("seats/{q=2, b=1}");
                assertThat(log.messages()).singleElement().asString().contains("#any", "HashSet");
            }
        });
    }

    @Test
    void aHashSetOfDatesOrOtherValuesOfTheJdkKeepsItsName() {
        var time = ZonedDateTime.parse("2026-03-04T05:06:07+01:00[Europe/Paris]");
        seats("#any").run(context -> {
            for (Object item : List.of(
                    time,
                    time.toLocalDate(),
                    time.toLocalTime(),
                    time.toLocalDateTime(),
                    time.toOffsetDateTime(),
                    time.toInstant(),
                    time.getZone(),
                    time.getOffset(),
                    YearMonth.from(time),
                    Duration.ofHours(1),
                    URI.create("urn:seat:7"),
                    Path.of("seats"),
                    StandardCharsets.UTF_8,
                    Optional.of(7),
                    List.of(time, 7),
                    new HashSet<>(List.of(time, 7)),
                    new TreeSet<>(List.of(3, 7)),
                    Map.of("row", 7),
                    FileTime.from(time.toInstant()),
                    BitSet.valueOf(new long[] {6}),
                    Map.entry("row", 7))) {
                var items = new HashSet<>(List.of(item, LocalDate.of(2026, 1, 2)));
                assertThat(context.getBean(Seats.class).book(0, null, items)).isEqualTo("seats/" + items);
            }
        });
    }

    @Test
    void anOrderThatDiffersBetweenJvmsIsRejected() {
        seats("#any").run(context -> {
            for (Object items : List.of(
                    new HashSet<>(List.of(TimeUnit.DAYS, TimeUnit.HOURS)),
                    new HashSet<>(List.of(new AtomicLong(1), new AtomicLong(2))),
                    new HashSet<>(List.of(DayOfWeek.MONDAY, DayOfWeek.FRIDAY)),
                    new HashSet<>(List.of(Currency.getInstance("EUR"), Currency.getInstance("USD"))),
                    new HashSet<>(List.of(Locale.GERMANY, Locale.FRANCE)),
                    new HashSet<>(List.of(List.of(TimeUnit.DAYS), Optional.of(7))),
                    new HashSet<>(List.of(Set.of(1, 2), Set.of(3))),
                    new HashSet<>(List.of(Map.of("unit", TimeUnit.DAYS), 7)),
                    new HashMap<>(Map.of("a", Set.of(1, 2), "b", Set.of(3))),
                    Collections.unmodifiableSet(Set.of(1, 2)))) {
                assertThatThrownBy(() -> context.getBean(Seats.class).book(0, null, items))
                        .hasMessageContaining("fixed order");
            }
        });
    }
}
