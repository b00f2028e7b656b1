package holdfast.installed;

import static holdfast.testbed.Waiting.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import holdfast.client.Hold;
import holdfast.client.Holdfast;
import holdfast.testbed.Nodes;
import holdfast.testbed.Sandbox;
import java.nio.file.Files;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.quartz.CronExpression;

/** Runs the manual's Quartz job with real schedulers, each in a process of its own. */
class QuartzTest {
    private static final String IMPORTS = """
      import holdfast.client.Holdfast;
      import java.nio.file.*;
      import java.util.*;
      import org.quartz.*;
      import org.quartz.impl.StdSchedulerFactory;
      import org.quartz.listeners.JobListenerSupport;
      """;
    private static final String APPLICATION = """
      class Application extends JobListenerSupport {
          public static void main(String[] args) throws SchedulerException {
              Scheduler scheduler = StdSchedulerFactory.getDefaultScheduler();
              scheduler.getListenerManager().addJobListener(new Application());
              ReportJob.schedule(scheduler, Holdfast.connect());
              scheduler.start();
          }

          public String getName() {
              return "log";
          }

          public void jobWasExecuted(JobExecutionContext context, JobExecutionException failure) {
              System.out.println(failure == null ? "call returned" : "call failed");
          }
      }

      class Reports {
          static void write(long fence) {
              if (!Files.exists(Path.of("repaired"))) {
                  throw new IllegalStateException("the database is down");
              }
              System.out.println("report written");
          }
      }
      """;

    @AutoClose
    final Sandbox sandbox = new Sandbox();

    @AutoClose
    final Nodes nodes = new Nodes(1);

    final String section = first(
            "(?s)### Quartz\n(.*?)\n## ",
            Sandbox.unchecked(() -> Files.readString(Sandbox.REPOSITORY.resolve("docs/clients/java.md"))));

    @Test
    void aLaterTriggerRetriesAFailedRunAndACompleteRunIsNotRepeated() {
        String job = first("(?s)```java\n(.*?)```", section)
                .replace(constant("DUE"), "0 0 3 29 2 ?") // This period does not end during the test.
                .replace(constant("TRIGGER"), "* * * * * ?");
        sandbox.write("ReportJob.java", IMPORTS + job + APPLICATION);
        sandbox.run(
                Sandbox.quick(Sandbox.JAVA),
                "com.sun.tools.javac.Main",
                "-proc:none",
                "-cp",
                Sandbox.CLASS_PATH,
                "ReportJob.java");
        List<Sandbox.Child> schedulers = List.of(startScheduler(), startScheduler());

        // A scheduler makes one call for each trigger, so its second failure comes from a later trigger.
        eventually(() -> schedulers.stream().anyMatch(it -> it.count("call failed") >= 2));
        sandbox.write("repaired", "");
        eventually(() -> reportsOf(schedulers) > 0);
        for (Sandbox.Child scheduler : schedulers) {
            int calls = scheduler.count("call returned");
            eventually(() -> scheduler.count("call returned") >= calls + 3);
        }
        assertThat(reportsOf(schedulers)).isOne();
    }

    @Test
    void quartzAndHoldfastAcceptEveryExpressionOfTheSection() throws Exception {
        List<String> expressions = Pattern.compile("(?<=[\"`])0 0 [^\"`]+")
                .matcher(section)
                .results()
                .map(MatchResult::group)
                .toList();
        assertThat(expressions).contains(constant("DUE"), constant("TRIGGER")).hasSize(3);
        try (Holdfast locks = nodes.client()) {
            for (String expression : expressions) {
                CronExpression.validateExpression(expression);
                String name = "report/" + expressions.indexOf(expression);
                assertThat(locks.runOnce(name, expression + " " + constant("ZONE"), Hold::check))
                        .isTrue();
            }
        }
    }

    private Sandbox.Child startScheduler() {
        return sandbox.start(
                "env",
                "HOLDFAST_ENDPOINTS=" + nodes.endpoints(),
                Sandbox.quick(Sandbox.JAVA),
                "-cp",
                ".:" + Sandbox.CLASS_PATH,
                "Application");
    }

    private String constant(String name) {
        return first(name + " = \"(.*?)\"", section);
    }

    private static int reportsOf(List<Sandbox.Child> schedulers) {
        return schedulers.stream().mapToInt(it -> it.count("report written")).sum();
    }

    private static String first(String regex, String text) {
        return Pattern.compile(regex)
                .matcher(text)
                .results()
                .findFirst()
                .orElseThrow()
                .group(1);
    }
}
