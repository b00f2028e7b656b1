package holdfast.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import holdfast.client.Hold;
import holdfast.client.Holdfast;
import holdfast.client.InMemoryCluster;
import holdfast.client.LockLostException;
import holdfast.spring.aop.LockedConfiguration;
import holdfast.testbed.Contexts;
import holdfast.testbed.Nodes;
import holdfast.testbed.ThreadLog;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.mockito.Mockito;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.test.autoconfigure.json.JsonTest;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.TestContextManager;
import org.springframework.test.context.bean.override.convention.TestBean;
import org.springframework.test.context.bean.override.mockito.MockitoBean;
import org.springframework.test.context.bean.override.mockito.MockitoSpyBean;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;

/** Test contexts that leave out the auto-configuration. */
@Isolated("Starting a Spring Boot application reconfigures logging")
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

    static class Exports extends Reports implements Supplier<String> {
        @Locked("slices")
        @Override
        public String get() {
            return write();
        }
    }

    static class InterfaceOnly {
        @Bean
        Supplier<String> exports() {
            return new Exports();
        }
    }

    @SpringJUnitConfig(InterfaceOnly.class)
    static class BehindInterface {}

    static class Circular extends Reports {
        @Autowired
        Reports self;
    }

    @SpringJUnitConfig(Circular.class)
    static class WithCycle {}

    static class Configurable extends Reports {
        @Locked(value = "${unset.name}/#{@absent.id}", ttl = "${unset.ttl}")
        public void neverCalled() {}
    }

    @SpringJUnitConfig(Configurable.class)
    static class WithoutProperties {}

    @SpringJUnitConfig(Reports.class)
    static class WithSpy {
        @MockitoSpyBean
        Reports reports;
    }

    @SpringJUnitConfig(Reports.class)
    static class WithMockClient {
        @MockitoBean
        Holdfast client;
    }

    @SpringJUnitConfig(Reports.class)
    static class OnlyMock {
        @MockitoBean
        Reports reports;
    }

    static final class FakeReports extends Reports {
        @Override
        public String write() {
            return "fake";
        }
    }

    @SpringJUnitConfig(Reports.class)
    static class OnlyFake {
        @TestBean
        Reports reports;

        static Reports reports() {
            return new FakeReports();
        }
    }

    @SpringJUnitConfig(InMemoryCluster.class)
    static class WithFake extends OnlyFake {}

    @SpringJUnitConfig({RefusalsTest.Plain.class, RefusalsTest.Early.class, InMemoryCluster.class})
    static class TooEarly {}

    static class Ledger {
        @Locked("ledger")
        @Transactional
        public void post(Runnable work) {
            work.run();
        }
    }

    @EnableTransactionManagement
    static class Transactions {
        @Bean
        Connection connection() {
            return Mockito.mock(Connection.class);
        }

        @Bean
        DataSourceTransactionManager manager(Connection connection) {
            return new DataSourceTransactionManager(new SingleConnectionDataSource(connection, false));
        }
    }

    @SpringJUnitConfig({Transactions.class, Ledger.class})
    static class WithTransactions {}

    private static ConfigurableApplicationContext start(Class<?> test) {
        return (ConfigurableApplicationContext)
                new TestContextManager(test).getTestContext().getApplicationContext();
    }

    private static String write(Class<?> test) {
        try (var context = start(test)) {
            return context.getBean(Reports.class).write();
        }
    }

    @ParameterizedTest
    @ValueSource(classes = {Slice.class, WithoutBoot.class, WithOwnClient.class, WithAdvice.class})
    void aContextWithAStandInOrAClientTakesItsLocks(Class<?> test) {
        assertThat(write(test)).isEqualTo("slices");
    }

    @ParameterizedTest
    @ValueSource(
            classes = {
                WithoutClient.class,
                BehindInterface.class,
                WithCycle.class,
                WithoutProperties.class,
                WithSpy.class,
                WithMockClient.class
            })
    void aTestWithoutAClientLocksInMemoryAndLogsThat(Class<?> test) {
        try (var log = new ThreadLog()) {
            assertThat(write(test)).isEqualTo("slices");
            assertThat(log.messages()).singleElement().asString().contains("in-memory cluster");
        }
    }

    @Test
    void aLostInMemoryLockPreventsTheCommit() throws SQLException {
        try (var context = start(WithTransactions.class)) {
            InMemoryCluster cluster = context.getBean(InMemoryCluster.class);
            assertThatThrownBy(() -> context.getBean(Ledger.class).post(() -> cluster.lose("ledger")))
                    .isInstanceOf(LockLostException.class);
            Mockito.verify(context.getBean(Connection.class)).rollback();
        }
    }

    @ParameterizedTest
    @ValueSource(classes = {OnlyMock.class, OnlyFake.class})
    void aTestThatNeedsNoLocksGetsNoCluster(Class<?> test) {
        try (var context = start(test)) {
            assertThat(context.getBeanNamesForType(InMemoryCluster.class)).isEmpty();
        }
    }

    @Test
    void aTestBeanNeedsNoProxy() {
        assertThat(write(WithFake.class)).isEqualTo("fake");
    }

    @Test
    void aBeanThatIsCreatedTooEarlyForAProxyAlsoFailsInATest() {
        assertThatThrownBy(() -> start(TooEarly.class)).rootCause().hasMessageContaining("did not create a proxy");
    }

    @Test
    void anApplicationWithoutAClientFailsToStart() {
        assertThatThrownBy(() -> SpringApplication.run(Reports.class))
                .rootCause()
                .hasMessageContainingAll("Reports.write", "@Import(InMemoryCluster.class)");
    }

    @Test
    void aMockedClientCanReturnAHoldWithoutAName() throws InterruptedException {
        Holdfast client = Mockito.mock(Holdfast.class);
        Hold hold = Mockito.mock(Hold.class);
        Mockito.when(client.lock(Mockito.eq("ledger"), Mockito.any())).thenReturn(hold);
        Runnable work = Mockito.mock(Runnable.class);
        Contexts.runner()
                .withBean(Holdfast.class, () -> client)
                .withBean(Ledger.class)
                .run(context -> context.getBean(Ledger.class).post(work));
        Mockito.verify(work).run();
    }

    @Test
    void aMockNeedsNoProxy() {
        assertThat(write(WithMock.class)).isNull();
    }
}
