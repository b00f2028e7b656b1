package holdfast.installed;

import static holdfast.testbed.Waiting.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import holdfast.spring.shedlock.HoldfastLockProvider;
import holdfast.testbed.Nodes;
import holdfast.testbed.Postgres;
import holdfast.testbed.Sandbox;
import java.nio.file.Files;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.regex.Pattern;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.junit.jupiter.api.Test;

/** Compiles and runs the Java blocks of the manual. Each is a program, members of a bean, or statements. */
class ManualTest {
    private static final String FRAME = """
      import holdfast.client.*;
      import holdfast.spring.Locked;
      import java.time.Duration;
      import java.util.*;
      import java.util.concurrent.locks.*;
      import net.javacrumbs.shedlock.spring.annotation.*;
      import org.springframework.boot.SpringApplication;
      import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
      import org.springframework.integration.support.locks.LockRegistry;
      import org.springframework.jdbc.core.JdbcTemplate;
      import org.springframework.scheduling.annotation.Scheduled;
      import org.springframework.transaction.annotation.Transactional;
      import org.springframework.transaction.support.TransactionTemplate;

      @EnableAutoConfiguration
      @EnableSchedulerLock(defaultLockAtMostFor = "1h")
      public class Manual {
          static Holdfast locks;
          static JdbcTemplate jdbc;
          static TransactionTemplate transactions;

          METHODS

          public static void main(String[] args) throws Exception {
              Invoices.main(args);
              try (var context = SpringApplication.run(Manual.class, args)) {
                  locks = context.getBean(Holdfast.class);
                  jdbc = context.getBean(JdbcTemplate.class);
                  transactions = context.getBean(TransactionTemplate.class);
                  context.getBean(Manual.class).invoices();
                  context.getBean(Manual.class).ship(7);
                  context.getBean(Manual.class).purgeOrders();
                  STATEMENTS
              }
          }
      }
      """;

    @Test
    void theExamplesRunAndPrintWhatTheirCommentsSay() throws Exception {
        String page = Files.readString(Sandbox.REPOSITORY.resolve("docs/clients/java.md"));
        try (var sandbox = new Sandbox();
                var nodes = new Nodes(1);
                var postgres = new Postgres()) {
            var methods = new StringBuilder();
            var statements = new StringBuilder();
            for (String block : matches("(?s)```java\n(.*?)```", page)) {
                if (block.contains("JobExecutionContext")) {
                    continue; // QuartzTest runs it.
                }
                if (block.startsWith("import")) {
                    sandbox.write("Invoices.java", block);
                } else if (block.startsWith("@") || block.startsWith("static")) {
                    methods.append(block);
                } else {
                    statements.append("{\n").append(block).append("}\n");
                }
            }
            sandbox.write("Manual.java", FRAME.replace("METHODS", methods).replace("STATEMENTS", statements));
            sandbox.run(
                    Sandbox.quick(Sandbox.JAVA),
                    "com.sun.tools.javac.Main",
                    "-proc:none",
                    "-parameters",
                    "-cp",
                    Sandbox.CLASS_PATH,
                    "Manual.java",
                    "Invoices.java");

            String output = sandbox.run(
                    "env",
                    "HOLDFAST_ENDPOINTS=" + nodes.endpoints(),
                    Sandbox.quick(Sandbox.JAVA),
                    "-cp",
                    ".:" + Sandbox.CLASS_PATH,
                    "Manual",
                    "--spring.datasource.url=" + postgres.url());

            assertThat(output).contains(matches("// Prints: ([^…\n]+)", page));
            assertThat(postgres.sql().queryForList("SELECT lock_name FROM holdfast_fences", String.class))
                    .containsExactly("order/7");
        }
    }

    /** The ShedLock steps delete {@code KeepAliveLockProvider}, which extended a short {@code lockAtMostFor}. */
    @Test
    void aShedLockJobRunsAloneOnlyIfLockAtMostForOutlastsIt() {
        Duration tooShort = Duration.ofSeconds(3);
        Duration raised = Duration.ofHours(1);
        try (var secondClient = Nodes.shared().client()) {
            var second = new HoldfastLockProvider(secondClient);
            try (var firstClient = Nodes.shared().client()) {
                var first = new HoldfastLockProvider(firstClient);
                assertThat(startJob(first, raised)).isPresent();
                assertThat(startJob(first, tooShort)).isPresent();

                eventually(() -> startJob(second, tooShort).isPresent());
                assertThat(startJob(second, raised)).isEmpty();
            }
            assertThat(startJob(second, raised))
                    .as("after a deploy has stopped the job's instance")
                    .isEmpty();
        }
    }

    private static Optional<SimpleLock> startJob(LockProvider instance, Duration lockAtMostFor) {
        return instance.lock(
                new LockConfiguration(Instant.now(), "manual/" + lockAtMostFor, lockAtMostFor, Duration.ZERO));
    }

    private static List<String> matches(String regex, String text) {
        return Pattern.compile(regex)
                .matcher(text)
                .results()
                .map(it -> it.group(1))
                .toList();
    }
}
