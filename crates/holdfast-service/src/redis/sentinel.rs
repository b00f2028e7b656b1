//! Which Redis port Sentinel clients are sent to.
//!
//! Any node would do, but clients ask several Sentinels and reconnect whenever these differ. So all name the leader.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use holdfast_redis::Reply;
use holdfast_replica::requests::CheckKind;
use tokio::time::{sleep, timeout};

use super::channels::{Message, Subscriber, Topic};
use super::peers::OtherSentinel;
use super::state::RedisService;

/// The names under which clients find the master. The second is the one in most examples.
pub const MASTER_NAMES: [&str; 2] = ["holdfast", "mymaster"];

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long a question for the master waits for an election.
const ELECTION_PATIENCE: Duration = Duration::from_secs(1);

impl RedisService {
    /// `HOST:PORT` of the master. None while this node knows no leader.
    pub async fn master(&self) -> Option<String> {
        self.update_master().await;
        let mut master = self.master.subscribe();
        let known = timeout(ELECTION_PATIENCE, master.wait_for(Option::is_some)).await;
        known.ok()?.ok()?.clone()
    }

    /// The Sentinel ports of the other members, as last heard.
    pub fn other_sentinels(&self) -> Vec<OtherSentinel> {
        self.peers.sentinels()
    }

    /// Like [`Self::other_sentinels`]. It asks the members if some have not been heard, as after a start.
    pub async fn find_other_sentinels(&self) -> Vec<OtherSentinel> {
        if self.service.status().peers.keys().any(|node| self.peers.addresses_of(*node).is_none()) {
            self.peers.refresh().await;
        }
        self.peers.sentinels()
    }

    /// Subscribes to the Sentinel's events. Only `+switch-master` has any.
    pub fn subscribe_to_sentinel(
        &self,
        subscriber: &mut Option<Subscriber>,
        topic: Topic,
        names: &[Bytes],
    ) -> Result<Vec<usize>, Reply> {
        subscriber.get_or_insert_with(|| self.sentinel_channels.subscriber()).subscribe(topic, names, 0)
    }

    /// Follows the leader, and tells subscribers of each new master.
    pub(super) async fn follow_master(&self) -> Infallible {
        let mut last: Option<String> = None;
        loop {
            self.update_master().await;
            let current = self.master.borrow().clone();
            if let Some(new) = current.filter(|new| last.as_ref() != Some(new)) {
                self.announce_switch(last.as_ref().unwrap_or(&new), &new);
                last = Some(new);
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn announce_switch(&self, old: &str, new: &str) {
        let ((old_host, old_port), (host, port)) = (host_and_port(old), host_and_port(new));
        for name in MASTER_NAMES {
            let payload = format!("{name} {old_host} {old_port} {host} {port}").into();
            self.sentinel_channels.deliver(&Message {
                revision: 1,
                channel: "+switch-master".into(),
                payload,
            });
        }
    }

    async fn update_master(&self) {
        let other_leader = self.serving_leader().filter(|leader| *leader != self.node_id());
        if other_leader.is_some_and(|leader| self.peers.addresses_of(leader).is_none()) {
            self.peers.refresh().await;
        }
        self.master.send_replace(self.serving_leader().and_then(|leader| self.redis_port_for(leader)));
    }

    /// The leader's Redis port. If it has none, that of the lowest member.
    fn redis_port_for(&self, leader: u64) -> Option<String> {
        let own = self.addresses().redis.clone();
        if leader == self.node_id() {
            return own;
        }
        let lowest = || self.peers.first_redis_port().filter(|(node, _)| *node < self.node_id());
        let of_leader = self.peers.addresses_of(leader).and_then(|addresses| addresses.redis);
        of_leader.or_else(|| lowest().map(|(_, address)| address)).or(own)
    }

    /// The leader, if this node is in touch with one that has a majority.
    pub(super) fn serving_leader(&self) -> Option<u64> {
        let status = self.service.status();
        let mut failed = status.checks.iter().filter(|check| check.failure.is_some());
        let is_cut_off = failed.any(|check| {
            matches!(check.kind, CheckKind::Leader | CheckKind::Running | CheckKind::Membership)
        });
        status.leader_id.filter(|_| !is_cut_off)
    }
}

/// Splits `HOST:PORT`. Redis writes an IPv6 address without brackets.
pub fn host_and_port(address: &str) -> (&str, &str) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, "0"));
    (host.trim_matches(['[', ']']), port)
}
