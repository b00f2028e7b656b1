package holdfast.spring.autoconfigure;

import holdfast.client.Holdfast;
import holdfast.client.HoldfastException;
import java.time.Duration;
import java.util.Map;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnExpression;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** The health indicator, whose types have different packages in Spring Boot 3 and 4. */
final class HealthConfigurations {
    private static final Duration TIMEOUT = Duration.ofSeconds(3);
    private static final String ENABLED =
            "${management.health.holdfast.enabled:${management.health.defaults.enabled:true}}";

    private HealthConfigurations() {}

    private record Report(String status, Map<String, String> details) {
        static Report of(Holdfast client) {
            try {
                return new Report("UP", Map.of("node", client.ping(TIMEOUT)));
            } catch (HoldfastException | IllegalStateException e) {
                return new Report("DOWN", Map.of("error", String.valueOf(e.getMessage())));
            }
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(HealthIndicator.class)
    @ConditionalOnExpression(ENABLED)
    static class Boot4 {
        @Bean
        @ConditionalOnMissingBean(name = "holdfastHealthIndicator")
        HealthIndicator holdfastHealthIndicator(Holdfast client) {
            return () -> {
                Report report = Report.of(client);
                return Health.status(report.status())
                        .withDetails(report.details())
                        .build();
            };
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(org.springframework.boot.actuate.health.HealthIndicator.class)
    @ConditionalOnExpression(ENABLED)
    static class Boot3 {
        @Bean
        @ConditionalOnMissingBean(name = "holdfastHealthIndicator")
        org.springframework.boot.actuate.health.HealthIndicator holdfastHealthIndicator(Holdfast client) {
            return () -> {
                Report report = Report.of(client);
                return org.springframework.boot.actuate.health.Health.status(report.status())
                        .withDetails(report.details())
                        .build();
            };
        }
    }
}
