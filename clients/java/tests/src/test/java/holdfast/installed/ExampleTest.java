package holdfast.installed;

import static holdfast.testbed.Waiting.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import holdfast.testbed.Nodes;
import holdfast.testbed.Postgres;
import holdfast.testbed.Sandbox;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.springframework.jdbc.core.JdbcTemplate;

/** Two instances of the example, which is built from the installed artifacts. */
class ExampleTest {
    @AutoClose
    final Sandbox sandbox = new Sandbox();

    final Map<String, Sandbox.Child> instances = new HashMap<>();
    JdbcTemplate sql;

    @Test
    void theJobRunsOnceAPausedWriteIsRefusedAndAKilledInstanceFreesItsLocks() throws Exception {
        try (var postgres = new Postgres();
                var nodes = new Nodes(1)) {
            sql = postgres.sql();
            for (String owner : List.of("a", "b")) {
                instances.put(
                        owner,
                        sandbox.start(
                                Sandbox.quick(Sandbox.JAVA),
                                "-jar",
                                Sandbox.REPOSITORY.resolve("clients/java/example/target/shop.jar"),
                                "--holdfast.endpoints=" + nodes.endpoints(),
                                "--holdfast.owner=" + owner,
                                "--spring.datasource.url=" + postgres.url(),
                                "--shop.invoice-cron=* * * * * *"));
            }
            instances.values().forEach(it -> it.awaitOutput("Started ShopApplication"));
            assertOneInvoiceRunPerSecond();

            String paused = failDuringOrder(1, "STOP");
            instances.get(paused).signal("CONT");
            instances.get(paused).awaitOutput("stale fence");
            assertThat(shipperOf(1)).doesNotStartWith(paused);

            String killed = failDuringOrder(2, "KILL");
            assertThat(shipperOf(2)).doesNotStartWith(killed);
        }
    }

    /** If both instances ran the job, eight runs would span 4 s. A late run can shorten the usual 7 s by about 2 s. */
    private void assertOneInvoiceRunPerSecond() {
        sql.update("DELETE FROM invoice_runs");
        eventually(() -> sql.queryForList("SELECT owner FROM invoice_runs").size() >= 8);
        String span = "SELECT extract(epoch FROM max(ran_at) - min(ran_at)) FROM invoice_runs";
        assertThat(sql.queryForObject(span, Double.class)).isGreaterThan(4.5);
    }

    /** Signals the instance that works on a new order, and returns its name once the order is shipped. */
    private String failDuringOrder(int id, String signal) {
        sql.update("INSERT INTO orders (id) VALUES (?)", id);
        eventually(() -> workerOn(id).isPresent());
        String victim = workerOn(id).orElseThrow();
        instances.get(victim).signal(signal);
        sql.update("UPDATE orders SET packed = true");
        eventually(() -> shipperOf(id) != null);
        return victim;
    }

    private Optional<String> workerOn(int id) {
        return instances.keySet().stream()
                .filter(it -> instances.get(it).output().contains("parcel of order " + id))
                .findAny();
    }

    private String shipperOf(int id) {
        return sql.queryForObject("SELECT shipped_by FROM orders WHERE id = ?", String.class, id);
    }
}
