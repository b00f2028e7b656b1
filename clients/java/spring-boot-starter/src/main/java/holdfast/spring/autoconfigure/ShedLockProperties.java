package holdfast.spring.autoconfigure;

import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * What happens to a ShedLock job whose instance cannot reach the cluster.
 *
 * @param keepUntilLockAtMostFor Whether an unresponsive or killed instance keeps its lock until lockAtMostFor, up to 24
 *     h. If false, it loses the lock after holdfast.ttl, even if its job is still running.
 * @param interruptOnLoss Whether losing the lock interrupts the job's thread.
 */
@ConfigurationProperties("holdfast.shedlock")
record ShedLockProperties(@DefaultValue("true") boolean keepUntilLockAtMostFor, boolean interruptOnLoss) {}
