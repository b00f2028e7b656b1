package holdfast.spring;

import static org.assertj.core.api.Assertions.assertThat;

import holdfast.client.Hold;
import holdfast.client.InMemoryCluster;
import holdfast.spring.autoconfigure.HoldfastAutoConfiguration;
import holdfast.testbed.Sandbox;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.springframework.boot.SpringApplication;

class CommonPoolTest {
    /** With fewer than three processors, futures do not use the common pool. */
    @Test
    void aWaitingCallRunsNoOtherTaskOnItsStack() {
        try (var sandbox = new Sandbox()) {
            assertThat(sandbox.run(
                            Sandbox.quick(Sandbox.JAVA),
                            "-XX:ActiveProcessorCount=4",
                            "-cp",
                            Sandbox.CLASS_PATH,
                            Orders.class.getName()))
                    .contains("500 fences");
        }
    }

    static class Orders {
        @Locked(value = "orders", maxWait = "2m")
        public long add() {
            Hold.current().verify();
            return Hold.current().fence();
        }

        public static void main(String[] args) {
            try (var context = SpringApplication.run(
                    new Class<?>[] {Orders.class, InMemoryCluster.class, HoldfastAutoConfiguration.class}, args)) {
                Orders orders = context.getBean(Orders.class);
                var tasks = CompletableFuture.supplyAsync(
                        () -> Stream.generate(() -> CompletableFuture.supplyAsync(orders::add))
                                .limit(500)
                                .toList());
                System.out.println(tasks.join().stream()
                                .map(CompletableFuture::join)
                                .distinct()
                                .count() + " fences");
            }
        }
    }
}
