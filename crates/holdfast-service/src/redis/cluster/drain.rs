//! Graceful shutdown, which gives Redis clients time to release their locks.

use holdfast_replica::requests::Consistency;

use crate::redis::connection::caller::RedisCaller;
use crate::redis::connection::liveness::ClientLiveness;
use crate::redis::state::RedisService;

impl RedisService {
    /// Makes Sentinels and health checks send clients to other nodes. Commands are still served.
    pub async fn announce_shutdown(&self) {
        self.service.announce_shutdown().await;
    }

    /// Whether the connection still holds a recently acquired lock. False without a leader, because a release would
    /// fail anyway.
    pub async fn awaits_release(&self, caller: &RedisCaller, liveness: &ClientLiveness) -> bool {
        let keys = liveness.latest_acquires();
        if keys.is_empty() || self.serving_leader().is_none() {
            return false;
        }
        let replica = &self.service.replica;
        let own = replica.taker_connection(caller.connection);
        let is_held = replica.read(Consistency::Linearizable, |table, now| {
            let draft = table.draft(now, self.options.key_bytes_max);
            keys.iter().filter_map(|key| draft.taker(key)).any(|(_, connection, _)| connection == own)
        });
        is_held.await.unwrap_or(false)
    }
}
