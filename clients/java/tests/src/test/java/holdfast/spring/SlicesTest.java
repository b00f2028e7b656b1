package holdfast.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.Hold;
import holdfast.client.Holdfast;
import holdfast.client.InMemoryCluster;
import holdfast.spring.aop.LockedConfiguration;
import holdfast.testbed.Nodes;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.test.autoconfigure.json.JsonTest;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.TestContextManager;
import org.springframework.test.context.bean.override.mockito.MockitoBean;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;

/** Test contexts that leave out the auto-configuration. */
class SlicesTest {
    static class Reports {
        @Locked("slices")
        public String write() {
            return Hold.current().name();
        }
    }

    static class OwnClient {
        @Bean
        Holdfast client() {
            return Nodes.shared().client();
        }
    }

    @JsonTest
    @ContextConfiguration(classes = Reports.class)
    @Import(InMemoryCluster.class)
    static class Slice {}

    @SpringJUnitConfig({Reports.class, InMemoryCluster.class})
    static class WithoutBoot {}

    @JsonTest
    @ContextConfiguration(classes = {Reports.class, OwnClient.class})
    static class WithOwnClient {}

    @SpringJUnitConfig({Reports.class, InMemoryCluster.class, LockedConfiguration.class})
    static class WithAdvice {}

    @JsonTest
    @ContextConfiguration(classes = Reports.class)
    static class WithoutClient {}

    @SpringJUnitConfig(InMemoryCluster.class)
    static class WithMock {
        @MockitoBean
        Reports reports;
    }

    private static String write(Class<?> test) {
        try (var context = (ConfigurableApplicationContext)
                new TestContextManager(test).getTestContext().getApplicationContext()) {
            return context.getBean(Reports.class).write();
        }
    }

    @ParameterizedTest
    @ValueSource(classes = {Slice.class, WithoutBoot.class, WithOwnClient.class, WithAdvice.class})
    void aContextWithAStandInOrAClientTakesItsLocks(Class<?> test) {
        assertThat(write(test)).isEqualTo("slices");
    }

    @Test
    void aContextWithNeitherSaysWhatToImport() {
        assertThatThrownBy(() -> write(WithoutClient.class))
                .rootCause()
                .hasMessageContainingAll("Reports.write", "@Import(InMemoryCluster.class)");
    }

    @Test
    void aMockNeedsNoProxy() {
        assertThat(write(WithMock.class)).isNull();
    }
}
