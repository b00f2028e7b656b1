package depot;

import static org.assertj.core.api.Assertions.assertThat;

import holdfast.client.InMemoryCluster;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.autoconfigure.orm.jpa.DataJpaTest;
import org.springframework.context.annotation.Import;

@DataJpaTest
@Import(InMemoryCluster.class)
class JpaSliceTest {
    @Test
    void theSliceTakesItsLocks(@Autowired Depot depot) {
        assertThat(depot.pack(7)).isEqualTo("parcel/7");
    }
}
