//! Status reports that nodes request from each other.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use openraft::rt::WatchReceiver;
use openraft_rt::Instant as _;

use crate::apply::effects::Effects;
use crate::leader::peer_contacts::{Direction, PeerContacts};
use crate::leader::stalled_followers::{FollowerProgress, STALLED_AFTER};
use crate::network::PeerStats;
use crate::network::messages::{
    self, Candidacy, DiskHealth, NodeReport, RaftState, Stalled, TableSize, Vitals,
};
use crate::raft::consensus::Consensus;
use crate::runtime::env::{CallKind, NodeId, PeerAddress, PeerLane, Runtime, Transport};
use crate::runtime::local_node::LocalNode;
use crate::runtime::settings::CALL_TIMEOUT;
use crate::storage::client_urls::ClientUrls;
use crate::storage::stores::Storage;

/// A slower member counts as unreachable.
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);
pub(crate) const RAFT_STATE_TIMEOUT: Duration = Duration::from_secs(1);

/// Builds this node's report and fetches those of its peers.
pub(crate) struct Reports<R: Runtime> {
    pub(crate) node: Arc<LocalNode>,
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) storage: Arc<Storage>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) peer_stats: Arc<PeerStats>,
    pub(crate) followers: FollowerProgress<R>,
    pub(crate) contacts: PeerContacts<R>,
    pub(crate) vitals: Mutex<Option<Vitals>>,
    /// The leader priority in each peer's last report.
    pub(crate) priorities: Mutex<BTreeMap<NodeId, i32>>,
    /// When an operator last chose this node as the leader.
    pub(crate) pinned_at: Mutex<Option<R::Instant>>,
}

impl<R: Runtime> Reports<R> {
    pub(crate) fn own(&self) -> NodeReport {
        NodeReport {
            client_url: self.node.client_url.clone(),
            version: self.node.version.clone(),
            applied_index: self.effects.progress.get().position.index,
            leads: self.consensus.raft.is_leader(),
            is_draining: self.node.is_leaving.get(),
            storage: self.node.storage,
            heard_ms: self.heard_ms(),
            supported_versions: self.node.supported_versions,
            max_cluster_version: self.node.max_cluster_version,
            disk_health: Some(self.disk_health()),
            stalled: self.followers.stalled(),
            plain_callers: self.peer_stats.plain_callers.list(),
            vitals: self.vitals.lock().expect("the mutex is not poisoned").clone(),
            table: Some(TableSize {
                bytes: self.effects.table_bytes.load(Ordering::Relaxed),
                bytes_max: self.node.table_bytes_max.get(),
            }),
            candidacy: Some(Candidacy {
                priority: self.node.leader_priority,
                boot: self.node.boot,
                declines: self.storage.space.is_short() || self.is_cut_off_from_majority(),
                is_pinned: self.is_pinned(),
            }),
        }
    }

    /// Fetches a member's report. `None` if it does not respond.
    pub(crate) async fn of(&self, peer: &PeerAddress) -> Option<NodeReport> {
        if peer.node == self.node.id {
            return Some(self.own());
        }
        let (lane, kind) = (PeerLane::Forward, CallKind::Status);
        let asked = R::Instant::now();
        let response = self.transport.call(peer, lane, kind, Bytes::new(), REPORT_TIMEOUT).await;
        let report = NodeReport::decode(&response.ok()?)?;
        self.priorities
            .lock()
            .expect("the mutex is not poisoned")
            .insert(peer.node, report.leader_priority());
        self.contacts.note(peer.node, Direction::Outgoing);
        self.contacts.note_round_trip(peer.node, asked.elapsed());
        self.note_client_url(peer.node, &report.client_url);
        Some(report)
    }

    fn note_client_url(&self, node: NodeId, url: &String) {
        self.storage.client_urls.change(|urls| {
            let is_new = urls.get(&node) != Some(url);
            if is_new {
                urls.insert(node, url.clone());
            }
            is_new
        });
    }

    /// The last known client URL of each current member, including this node.
    pub(crate) fn client_urls(&self) -> ClientUrls {
        let (mut urls, membership) = (self.storage.client_urls.get(), self.consensus.membership());
        urls.insert(self.node.id, self.node.client_url.clone());
        urls.retain(|node, _| membership.addr(*node).is_some());
        urls
    }

    /// Whether enough voters have a broken link with this node that they would replace it as the leader.
    fn is_cut_off_from_majority(&self) -> bool {
        let membership = self.consensus.membership();
        let mut voters = membership.voters();
        voters.retain(|voter| *voter != self.node.id && self.contacts.is_broken(*voter));
        membership.is_quorum(&voters)
    }

    /// Fetches a peer's Raft state. `None` if the peer does not respond, or is too old for the request.
    pub(crate) async fn raft_state_of(&self, peer: &PeerAddress, lane: PeerLane) -> Option<RaftState> {
        let response = self.transport.call(peer, lane, CallKind::RaftState, Bytes::new(), RAFT_STATE_TIMEOUT);
        messages::decode(&response.await.ok()?)
    }

    /// A member's last known leader priority.
    pub(crate) fn priority_of(&self, node: NodeId) -> i32 {
        if node == self.node.id {
            return self.node.leader_priority;
        }
        self.priorities.lock().expect("the mutex is not poisoned").get(&node).copied().unwrap_or_default()
    }

    pub(crate) async fn refresh_priorities(&self) {
        let others = self.consensus.others();
        join_all(others.iter().map(|peer| self.of(peer))).await;
    }

    /// Records that an operator chose this node as the leader. This applies to its current or imminent term as leader.
    pub(crate) fn pin(&self) {
        *self.pinned_at.lock().expect("the mutex is not poisoned") = Some(R::Instant::now());
    }

    /// Whether an operator chose this node as the leader, which overrides priorities.
    pub(crate) fn is_pinned(&self) -> bool {
        let Some(pinned_at) = *self.pinned_at.lock().expect("the mutex is not poisoned") else {
            return false;
        };
        let leadership = &self.consensus.leadership;
        let age = R::Instant::now() - pinned_at;
        leadership.leading().is_some_and(|leading| age < leading.span() + CALL_TIMEOUT)
    }

    /// Leader only: milliseconds since each follower's last reply.
    fn heard_ms(&self) -> Vec<(NodeId, Option<u64>)> {
        let metrics = self.consensus.raft.metrics();
        let metrics = metrics.borrow_watched();
        let now = R::Instant::now();
        let ago =
            |at: R::Instant| u64::try_from(now.saturating_duration_since(at).as_millis()).unwrap_or(u64::MAX);
        let others = metrics.heartbeat.iter().flatten().filter(|(node, _)| **node != self.node.id);
        others.map(|(node, at)| (*node, at.as_ref().map(|at| ago(**at)))).collect()
    }

    /// Leader only: the time since each follower's last reply, or since the election.
    pub(crate) fn follower_silence(&self) -> BTreeMap<NodeId, Duration> {
        let Some(leading) = self.consensus.leadership.leading() else { return BTreeMap::new() };
        let heard = self.heard_ms().into_iter();
        heard.map(|(node, ms)| (node, ms.map_or_else(|| leading.span(), Duration::from_millis))).collect()
    }

    /// Leader only: a sentence for each follower that makes no progress.
    pub(crate) fn describe_stalled(&self) -> Vec<String> {
        let silence = self.follower_silence();
        let is_silent = |node| silence.get(&node).is_some_and(|silence| *silence >= STALLED_AFTER / 2);
        let describe = |it: &Stalled| if is_silent(it.node) { it.describe_silence() } else { it.describe() };
        self.followers.stalled().iter().map(describe).collect()
    }

    pub(crate) fn disk_health(&self) -> DiskHealth {
        let sync = self.storage.log_disk_stats.recent_sync_time();
        DiskHealth {
            is_stuck: self.storage.log_disk_stats.is_blocked() || self.node.is_refused(),
            sync_us: u64::try_from(sync.as_micros()).unwrap_or(u64::MAX),
        }
    }
}
