package holdfast.installed;

import static java.time.Duration.ofHours;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;

import holdfast.client.AccessRefusedException;
import holdfast.client.AlreadyDoneException;
import holdfast.client.DeadlockException;
import holdfast.client.Holder;
import holdfast.client.LockBusyException;
import holdfast.client.LockLostException;
import holdfast.client.LossReason;
import holdfast.client.RefusedException;
import holdfast.client.UnreachableException;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

class ExceptionsTest {
    @Test
    void aTestInAnotherPackageCanMakeEachException() {
        var bob = new Holder("bob", 7, ofSeconds(1), List.of(), Map.of());
        assertThat(new LockBusyException("job")).hasMessageContaining("is busy");
        assertThat(new LockBusyException("job", bob, 2, ofSeconds(3))).hasMessageContainingAll("bob", "fence 7", "3s");
        assertThat(new LockLostException("job", LossReason.FORCED)).hasMessageContainingAll("job", "by force");
        assertThat(new AlreadyDoneException("job", "bob", ofHours(1))).hasMessageContainingAll("bob", "1h");
        assertThat(new DeadlockException(List.of("job"), "wait").cycle()).containsExactly("job");
        assertThat(new UnreachableException("down", true).mayHaveHappened()).isTrue();
        assertThat(new RefusedException("limit_conflict", "no").code()).isEqualTo("limit_conflict");
        assertThat(new AccessRefusedException("forbidden", "no").code()).isEqualTo("forbidden");
    }
}
