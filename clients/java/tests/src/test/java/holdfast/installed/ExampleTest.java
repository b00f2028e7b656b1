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
            sql.execute("ALTER TABLE invoice_runs ADD CONSTRAINT broken CHECK (false)");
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
                                "--shop.invoice-due=0 0 3 29 2 *", // This period does not end during the test.
                                "--shop.invoice-trigger=* * * * * *"));
            }
            instances.values().forEach(it -> it.awaitOutput("Started ShopApplication"));
            assertThatTheInvoiceJobIsRetriedUntilOneRunIsComplete();

            String paused = failDuringOrder(1, "STOP");
            instances.get(paused).signal("CONT");
            instances.get(paused).awaitOutput("stale fence");
            assertThat(shipperOf(1)).doesNotStartWith(paused);

            String killed = failDuringOrder(2, "KILL");
            assertThat(shipperOf(2)).doesNotStartWith(killed);
        }
    }

    private void assertThatTheInvoiceJobIsRetriedUntilOneRunIsComplete() {
        // An instance's calls do not overlap, so its second failure comes from a later trigger.
        eventually(() -> instances.values().stream().anyMatch(it -> it.count("Unexpected error occurred") >= 2));
        sql.execute("ALTER TABLE invoice_runs DROP CONSTRAINT broken");
        eventually(() -> instances.values().stream().anyMatch(it -> it.count("Ran the invoice job") > 0));
        for (Sandbox.Child instance : instances.values()) {
            int calls = instance.count("the invoice job");
            eventually(() -> instance.count("the invoice job") >= calls + 2);
        }
        assertThat(sql.queryForList("SELECT owner FROM invoice_runs")).hasSize(1);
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
