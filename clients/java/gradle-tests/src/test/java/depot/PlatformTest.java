package depot;

import static org.assertj.core.api.Assertions.assertThat;

import holdfast.client.InMemoryCluster;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.web.server.LocalServerPort;
import org.springframework.context.annotation.Import;
import org.springframework.core.SpringVersion;

@SpringBootTest(
        webEnvironment = SpringBootTest.WebEnvironment.RANDOM_PORT,
        properties = {
            "server.address=127.0.0.1",
            "spring.autoconfigure.exclude=org.springframework.boot.autoconfigure.jdbc.DataSourceAutoConfiguration"
        })
@Import(InMemoryCluster.class)
class PlatformTest {
    @Test
    void theApplicationKeepsItsVersionsAndItsWebServer(@LocalServerPort int port, @Autowired Depot depot) {
        assertThat(SpringBootVersion.getVersion()).isEqualTo(System.getProperty("platform.version"));
        assertThat(SpringVersion.getVersion()).startsWith("6.");
        assertThat(port).isPositive();
        assertThat(depot.pack(7)).isEqualTo("parcel/7");
    }
}
