//! What the Redis port needs to shut down without cutting a client off between its take and its release.

use holdfast_replica::requests::Consistency;

use crate::redis::connection::caller::RedisCaller;
use crate::redis::connection::liveness::ClientLiveness;
use crate::redis::state::RedisService;

impl RedisService {
    /// Makes Sentinels and health checks send clients to other nodes. Commands are still served.
    pub async fn announce_shutdown(&self) {
        self.service.announce_shutdown().await;
    }

    /// Whether one of the connection's latest takes still holds. False without a leader, as no release would work.
    pub async fn awaits_release(&self, caller: &RedisCaller, liveness: &ClientLiveness) -> bool {
        let keys = liveness.latest_takes();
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
