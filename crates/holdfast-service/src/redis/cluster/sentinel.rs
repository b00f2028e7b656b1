//! Chooses the master that is reported to Sentinel clients, and announces failovers.
//!
//! Any node can run any command, but clients query several Sentinels and reconnect whenever they disagree. All nodes
//! therefore report the Raft leader as the master.

use std::convert::Infallible;
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use holdfast_redis::Reply;
use holdfast_replica::requests::CheckKind;
use tokio::time::{Instant, sleep, timeout_at};

use super::peers::{MemberPort, RedisAddresses};
use crate::redis::pubsub::channels::{Message, Subscriber, Topic};
use crate::redis::state::RedisService;

/// The names under which clients find the master. The second is the one in most examples.
pub const MASTER_NAMES: [&str; 2] = ["holdfast", "mymaster"];

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long after losing the leader a master lookup waits for the election.
const ELECTION_PATIENCE: Duration = Duration::from_secs(1);

impl RedisService {
    /// `HOST:PORT` of the master. None while this node knows no leader.
    pub async fn master(&self) -> Option<String> {
        self.update_master().await;
        let mut master = self.master.subscribe();
        let deadline = master.borrow().known_at + ELECTION_PATIENCE;
        let known = timeout_at(deadline, master.wait_for(|master| master.address.is_some())).await;
        known.ok()?.ok()?.address.clone()
    }

    /// Whether this node should receive client traffic. Waits briefly during an election, which would otherwise fail
    /// every node's health check at the same time.
    pub async fn is_serving(&self) -> bool {
        if self.service.is_closing() || self.master().await.is_none() {
            return false;
        }
        // A node that is short of disk space still serves releases.
        self.service
            .status()
            .checks
            .iter()
            .all(|check| check.failure.is_none() || check.kind == CheckKind::DiskFull)
    }

    /// The Sentinel ports of the other members, as last heard.
    pub fn other_sentinels(&self) -> Vec<MemberPort> {
        self.usable_ports(|addresses| addresses.sentinel.clone())
    }

    /// The Redis ports of all members but `master`, as last heard.
    pub fn replicas_of(&self, master: &str) -> Vec<MemberPort> {
        let own =
            |address| MemberPort { node_id: self.node_id(), address, is_up: !self.service.is_closing() };
        let mut ports = self.usable_ports(|addresses| addresses.redis.clone());
        ports.extend(self.addresses().redis.clone().map(own));
        ports.retain(|port| port.address != master);
        ports
    }

    /// The other members' ports that this node's clients can use. Unless its own port has a loopback address too, such an
    /// address would send them to a Redis on their own machine.
    fn usable_ports(&self, choose: fn(&RedisAddresses) -> Option<String>) -> Vec<MemberPort> {
        let is_loopback = |address: &str| is_local(host_and_port(address).0);
        let mut ports = self.peers.ports(choose);
        if !choose(self.addresses()).as_deref().is_some_and(is_loopback) {
            ports.retain(|port| !is_loopback(&port.address));
        }
        ports
    }

    /// Refreshes the members' addresses if any are unknown, for example after a restart.
    pub async fn find_members(&self) {
        if self.service.status().peers.keys().any(|node| self.peers.addresses_of(*node).is_none()) {
            self.peers.refresh().await;
        }
    }

    /// How often this node has seen the master change, or another member go down.
    pub fn failures(&self) -> u64 {
        *self.failures.borrow()
    }

    /// Resolves when [`Self::failures`] is above `known`.
    pub async fn failure_after(&self, known: u64) {
        let mut failures = self.failures.subscribe();
        failures.wait_for(|failures| *failures > known).await.expect("`self` owns the sender");
    }

    /// Subscribes to the Sentinel's events: `+switch-master`, `+slave` and `+sdown`.
    pub fn subscribe_to_sentinel(
        &self,
        subscriber: &mut Option<Subscriber>,
        topic: Topic,
        names: &[Bytes],
    ) -> Result<Vec<usize>, Reply> {
        subscriber.get_or_insert_with(|| self.sentinel_channels.subscriber()).subscribe(topic, names, 0)
    }

    /// Follows the leader, tells subscribers of each lost master, and counts the members that go down.
    pub(crate) async fn follow_master(&self) -> Infallible {
        let (mut members_up, mut was_lost) = (0, false);
        loop {
            self.update_master().await;
            let ports = self.peers.ports(|addresses| addresses.redis.clone());
            let up_now = ports.iter().filter(|port| port.is_up).count();
            if up_now < members_up {
                self.failures.send_modify(|failures| *failures += 1);
            }
            let last = self.master.borrow().announced.clone();
            let is_lost = self.master.borrow().known_at.elapsed() >= ELECTION_PATIENCE;
            if let Some(lost) = last.as_ref().filter(|_| is_lost && !was_lost) {
                let (host, port) = host_and_port(lost);
                self.announce("+sdown", |name| format!("master {name} {host} {port}"));
            }
            (members_up, was_lost) = (up_now, is_lost);
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn announce_switch(&self, old: &str, new: &str) {
        let ((old_host, old_port), (host, port)) = (host_and_port(old), host_and_port(new));
        self.announce("+switch-master", |name| format!("{name} {old_host} {old_port} {host} {port}"));
        if old != new {
            self.failures.send_modify(|failures| *failures += 1);
            // node-redis does not listen to `+switch-master`.
            self.announce("+slave", |name| {
                format!("slave {old} {old_host} {old_port} @ {name} {host} {port}")
            });
        }
    }

    /// Publishes an event once for each name of the master.
    fn announce(&self, channel: &'static str, payload: impl Fn(&str) -> String) {
        for name in MASTER_NAMES {
            let message = Message { revision: 1, channel: channel.into(), payload: payload(name).into() };
            self.sentinel_channels.deliver(&message);
        }
    }

    async fn update_master(&self) {
        let other_leader = self.serving_leader().filter(|leader| *leader != self.node_id());
        if other_leader.is_some_and(|leader| self.peers.addresses_of(leader).is_none()) {
            self.peers.refresh().await;
        }
        let address = self.serving_leader().and_then(|leader| self.redis_port_for(leader));
        self.master.send_modify(|master| {
            if let Some(new) = &address {
                master.known_at = Instant::now();
                // A client can be told of a master that fails before the next check of `follow_master`.
                if master.announced != address {
                    self.announce_switch(master.announced.as_ref().unwrap_or(new), new);
                    master.announced.clone_from(&address);
                }
            }
            master.address = address;
        });
    }

    /// The leader's Redis port or, if it has no usable one, the port of the member with the lowest id.
    fn redis_port_for(&self, leader: u64) -> Option<String> {
        let own = self.addresses().redis.clone().filter(|_| !self.service.is_closing());
        if leader == self.node_id() {
            return own;
        }
        let ports = self.usable_ports(|addresses| addresses.redis.clone());
        let lowest = || ports.iter().find(|port| port.is_up && port.node_id < self.node_id());
        let of_leader = ports.iter().find(|port| port.node_id == leader);
        of_leader.or_else(lowest).map(|port| port.address.clone()).or(own)
    }

    /// The leader, if this node is in touch with one that has a majority.
    pub(crate) fn serving_leader(&self) -> Option<u64> {
        let status = self.service.status();
        let mut failed = status.checks.iter().filter(|check| check.failure.is_some());
        let is_cut_off = failed.any(|check| {
            matches!(
                check.kind,
                CheckKind::Leader | CheckKind::Running | CheckKind::Membership | CheckKind::Diverged
            )
        });
        status.leader_id.filter(|_| !is_cut_off)
    }
}

/// Splits `HOST:PORT`. Redis writes an IPv6 address without brackets.
pub fn host_and_port(address: &str) -> (&str, &str) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, "0"));
    (host.trim_matches(['[', ']']), port)
}

/// Whether this host means the machine of whoever connects to it.
pub fn is_local(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>().map(|address| address.to_canonical());
    host.eq_ignore_ascii_case("localhost")
        || address.is_ok_and(|address| address.is_loopback() || address.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::NodeOptions;
    use crate::redis::state::RedisOptions;
    use crate::{AuditConfig, AuditLog, Service};

    #[tokio::test]
    async fn a_master_is_announced_as_soon_as_a_client_is_told_of_it() {
        let directory = tempfile::tempdir().unwrap();
        let peer_listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let options = NodeOptions::for_tests(1, directory.path().join("data"), peer_listener);
        let audit = AuditLog::open(1, &AuditConfig::default()).unwrap();
        let service = Service::open(options, audit).await.unwrap();
        service.ready().await;
        let addresses = RedisAddresses { redis: Some("node-1:6379".into()), sentinel: None };
        let options = RedisOptions { addresses, key_bytes_max: 1 << 20, allows_flush: false };
        // Nothing polls `follow_master`, as between two of its checks.
        let redis = RedisService::start(service.into(), options).unwrap();
        let mut subscriber = None;
        redis.subscribe_to_sentinel(&mut subscriber, Topic::Channel, &["+switch-master".into()]).unwrap();

        for _ in 0..2 {
            assert_eq!(redis.master().await.as_deref(), Some("node-1:6379"));
        }
        assert_eq!(subscriber.unwrap().take_messages(usize::MAX).len(), MASTER_NAMES.len());
    }
}
