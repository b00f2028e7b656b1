//! Status reports that nodes ask of each other.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use openraft::rt::WatchReceiver;
use openraft_rt::Instant as _;

use crate::apply::effects::Effects;
use crate::leader::stalled_followers::{FollowerProgress, STALLED_AFTER};
use crate::network::PeerStats;
use crate::network::messages::{DiskHealth, NodeReport, Stalled, Vitals};
use crate::raft::consensus::Consensus;
use crate::runtime::env::{CallKind, NodeId, PeerAddress, PeerLane, Runtime, Transport};
use crate::runtime::local_node::LocalNode;
use crate::storage::stores::Storage;

/// A slower member counts as unreachable.
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);

/// Builds this node's report and fetches those of its peers.
pub(crate) struct Reports<R: Runtime> {
    pub(crate) node: Arc<LocalNode>,
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) storage: Arc<Storage>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) peer_stats: Arc<PeerStats>,
    pub(crate) followers: FollowerProgress<R>,
    pub(crate) vitals: Mutex<Option<Vitals>>,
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
            disk_health: Some(self.disk_health()),
            stalled: self.followers.stalled(),
            plain_callers: self.peer_stats.plain_callers.list(),
            vitals: self.vitals.lock().expect("no holder panics").clone(),
        }
    }

    /// Fetches a member's report. `None` if it does not answer.
    pub(crate) async fn of(&self, peer: &PeerAddress) -> Option<NodeReport> {
        if peer.node == self.node.id {
            return Some(self.own());
        }
        let (lane, kind) = (PeerLane::Forward, CallKind::Status);
        let answer = self.transport.call(peer, lane, kind, Bytes::new(), REPORT_TIMEOUT).await;
        NodeReport::decode(&answer.ok()?)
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
            is_stuck: self.storage.log_disk_stats.stuck().is_some(),
            sync_us: u64::try_from(sync.as_micros()).unwrap_or(u64::MAX),
        }
    }
}
