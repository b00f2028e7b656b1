//! This node's status for metrics and readiness. Needs no call to a peer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_core::{ClusterVersion, TableMemory};
use openraft::rt::WatchReceiver;

use crate::apply::lock_counters::PrefixMetrics;
use crate::apply::metric_prefixes::MetricPrefixes;
use crate::maintenance::comparison::ComparisonStatus;
use crate::network::{PeerCounters, PeerStats};
use crate::raft::leadership::elected;
use crate::raft::types::LogId;
use crate::requests::components::Components;
use crate::requests::readiness::{Check, Warning};
use crate::requests::replica::Replica;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::metrics::MetricsSnapshot;
use crate::storage::space::SPACE_BYTES_MIN;

/// This node's status for metrics and readiness. Needs no call to a peer.
#[derive(Clone, Debug, Default)]
pub struct NodeStatus {
    /// The readiness checks.
    pub checks: Vec<Check>,
    /// Problems that do not affect readiness.
    pub warnings: Vec<Warning>,
    /// The main reason why the node is not ready.
    pub not_ready: Option<String>,
    /// The cluster version that this node has applied.
    pub cluster_version: ClusterVersion,
    /// Whether this node leads.
    pub is_leader: bool,
    /// The leader, if one is known.
    pub leader_id: Option<NodeId>,
    /// This node's term.
    pub term: u64,
    /// How long ago this node last knew of a leader with a majority, itself included; `None` if it never has.
    pub leader_silence: Option<Duration>,
    /// Members with a vote, as this node knows them.
    pub voters: u64,
    /// Members without a vote, as this node knows them.
    pub learners: u64,
    /// Leader changes that this node has seen since it started.
    pub leader_changes: u64,
    /// Index of the last log entry.
    pub last_log_index: u64,
    /// Index of the last committed entry that this node knows of.
    pub committed_index: u64,
    /// Index of the last applied entry.
    pub applied_index: u64,
    /// Index that the newest snapshot reaches.
    pub snapshot_index: u64,
    /// Size of the newest snapshot in bytes.
    pub snapshot_bytes: u64,
    /// The age of the newest snapshot in cluster time.
    pub snapshot_age: Option<Duration>,
    /// Bytes of the log on disk.
    pub log_bytes: u64,
    /// Bytes of the log after the newest snapshot.
    pub log_bytes_since_snapshot: u64,
    /// Free bytes on the data directory's file system.
    pub free_bytes: u64,
    /// Acquires are refused below this many free bytes.
    pub free_bytes_min: u64,
    /// Size of the data directory's file system in bytes.
    pub total_bytes: u64,
    /// The estimated memory of the lock table.
    pub table_memory: TableMemory,
    /// The smallest memory budget of this node and the responding voters.
    pub table_bytes_max: Option<u64>,
    /// Locks held.
    pub locks_held: u64,
    /// Attempts in queues.
    pub waiters: u64,
    /// Open sessions.
    pub sessions: u64,
    /// Clients that wait at this node.
    pub local_waiters: u64,
    /// The last fence.
    pub last_fence: u64,
    /// Commands that were proposed at this node.
    pub commands_proposed: u64,
    /// Log entries that this node has proposed as leader.
    pub batches_proposed: u64,
    /// Commands waiting to be proposed.
    pub proposal_queue: u64,
    /// How holds have ended since this node started, by cause, counted as entries are applied.
    pub endings: BTreeMap<&'static str, u64>,
    /// Grants since this node started, counted as entries are applied.
    pub grants: u64,
    /// Latencies and counters since start.
    pub measured: MetricsSnapshot,
    /// Damaged node stores that were set aside.
    pub node_stores_set_aside: u64,
    /// Whether the node store has stopped until the next start.
    pub node_store_stopped: bool,
    /// The offset of this node's wall clock from the leader's, if known.
    pub wall_clock_ahead_ms: Option<i64>,
    /// The results of comparing this node's lock table with those of the other members.
    pub comparison: ComparisonStatus,
    /// Lag of each follower in entries, if this node leads.
    pub follower_lag: BTreeMap<NodeId, u64>,
    /// Leader only: the time since each follower's last reply, or since the election.
    pub follower_silence: BTreeMap<NodeId, Duration>,
    /// The network counters of each other member.
    pub peers: BTreeMap<NodeId, Arc<PeerCounters>>,
    /// The counters of the peer network.
    pub peer_stats: Arc<PeerStats>,
}

impl<R: Runtime> Components<R> {
    /// Members only, which bounds the metric labels.
    fn peer_counters(&self, members: &[NodeId]) -> BTreeMap<NodeId, Arc<PeerCounters>> {
        let others = members.iter().filter(|node| **node != self.node.id);
        others.map(|node| (*node, self.peer_stats.peer(*node))).collect()
    }

    /// The age of the newest snapshot in cluster time.
    fn snapshot_age(&self) -> Option<Duration> {
        let newest = self.storage.node_store.snapshots().into_iter().next()?;
        let now = self.consensus.leadership.estimated_now(&self.effects.progress.get());
        Some(Duration::from_millis(now.0.saturating_sub(newest.created_ms)))
    }
}

impl<R: Runtime> Replica<R> {
    /// The cluster's lock metrics by prefix.
    pub fn lock_metrics(&self) -> Vec<PrefixMetrics> {
        self.0.effects.counters.read()
    }

    /// The lock name prefixes for metrics.
    pub fn metric_prefixes(&self) -> &Arc<MetricPrefixes> {
        self.0.effects.counters.prefixes()
    }

    /// This node's status for metrics and readiness. Needs no call to a peer.
    pub fn status(&self) -> NodeStatus {
        let inner = &self.0;
        let checks = inner.checks();
        let warnings = inner.warnings();
        let not_ready =
            inner.node.divergence().or_else(|| checks.iter().find_map(|check| check.failure.clone()));
        let leader_silence = inner.consensus.leadership.silence();
        let (follower_silence, snapshot_age) = (inner.reports.follower_silence(), inner.snapshot_age());
        let wall_clock_ahead_ms = inner.clock.wall_clock_ahead_ms();
        let comparison = inner.comparison.status();
        let own_store = inner.storage.node_store.health();
        let (locks_held, waiters, sessions, last_fence) = inner.consensus.machine.read(|state| {
            let (held, waiting) = state.table.counts();
            (held, waiting, state.table.sessions_len(), state.table.last_fence())
        });
        let table_memory = inner.consensus.machine.read(|state| state.table.memory());
        let table_bytes_max = inner.memory_budget.usage().map(|usage| usage.budget.bytes);
        // A nested borrow would deadlock. See `Leadership::leader`.
        let metrics = inner.consensus.raft.metrics();
        let metrics = metrics.borrow_watched();
        let index = |log_id: &Option<LogId<R>>| log_id.as_ref().map_or(0, |log_id| log_id.index);
        let last_log_index = metrics.last_log_index.unwrap_or(0);
        let (snapshot_index, snapshot_bytes) = inner.consensus.snapshots.newest();
        let followers = metrics.replication.iter().flatten().filter(|(id, _)| **id != inner.node.id);
        let stats = &inner.proposals.stats;
        let membership = metrics.membership_config.membership();
        let voters: Vec<NodeId> = membership.voter_ids().collect();
        let members: Vec<NodeId> = membership.nodes().map(|(id, _)| *id).collect();
        NodeStatus {
            checks,
            warnings,
            not_ready,
            cluster_version: inner.effects.version.get(),
            leader_silence,
            voters: voters.len() as u64,
            learners: members.iter().filter(|id| !voters.contains(id)).count() as u64,
            is_leader: inner.consensus.leadership.leading().is_some() && !inner.node.is_refused(),
            leader_id: elected(metrics.current_leader),
            term: metrics.current_term,
            leader_changes: inner.clock.leader_changes.load(Ordering::Relaxed),
            last_log_index,
            committed_index: index(&metrics.local_committed),
            applied_index: index(&metrics.last_applied),
            snapshot_index,
            snapshot_bytes,
            snapshot_age,
            log_bytes: inner.storage.log.disk_bytes(),
            log_bytes_since_snapshot: inner.storage.log.bytes_since(snapshot_index),
            free_bytes: inner.storage.space.free_bytes(),
            free_bytes_min: SPACE_BYTES_MIN,
            total_bytes: inner.storage.space.total_bytes(),
            table_memory,
            table_bytes_max,
            locks_held,
            waiters,
            sessions,
            local_waiters: inner.effects.waiters.len() as u64,
            last_fence,
            commands_proposed: stats.commands.load(Ordering::Relaxed),
            batches_proposed: stats.batches.load(Ordering::Relaxed),
            proposal_queue: inner.proposals.waiting(),
            endings: inner.effects.counters.endings(),
            grants: inner.effects.counters.grants(),
            follower_lag: followers
                .map(|(id, stored)| (*id, last_log_index.saturating_sub(index(stored))))
                .collect(),
            measured: inner.metrics.read(inner.storage.log_disk_stats.sync_times()),
            node_stores_set_aside: own_store.set_aside,
            node_store_stopped: own_store.stopped,
            wall_clock_ahead_ms,
            comparison,
            follower_silence,
            peers: inner.peer_counters(&members),
            peer_stats: inner.peer_stats.clone(),
        }
    }
}
