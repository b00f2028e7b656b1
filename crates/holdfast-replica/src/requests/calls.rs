//! The face of a replica: what a server may ask of it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::{
    AttemptKey, ClusterVersion, Fence, Grant, HoldOptions, Item, LockList, LockName, Metadata, Owner,
    Rejection, SessionRef, Share, Ttl, VersionRange, Wait,
};

use crate::leader::versions::Upgrade;
use crate::network::{PeerCounters, PeerStats, PlainCaller};
use crate::requests::readiness::{Check, Warning};
use crate::runtime::env::NodeId;
use crate::runtime::metrics::MetricsSnapshot;

/// What came of an attempt that was ready to wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Acquired<G = Grant> {
    /// It holds the lock, or all of them.
    Granted(G),
    /// The wait was over; the attempt has left the queue.
    WaitTimeout,
    /// The attempt was ended while it waited: released by another call with its token, or by an operator.
    Ended(Rejection),
}

/// How fresh a read has to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// It sees every write that was answered before the read began.
    Linearizable,
    /// Whatever this node has.
    Stale,
}

/// The role of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It leads.
    Leader,
    /// It votes and follows.
    Follower,
    /// It follows and has no vote.
    Learner,
    /// It asks for votes.
    Candidate,
}

/// One member of the cluster, as this node knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its id.
    pub id: NodeId,
    /// Its role; None where it did not answer.
    pub role: Option<Role>,
    /// Whether it has a vote.
    pub voter: bool,
    /// `HOST:PORT` for peers.
    pub peer_addr: String,
    /// Base URL for clients; None where it did not answer.
    pub client_url: Option<String>,
    /// Version of its program; None where it did not answer.
    pub version: Option<String>,
    /// The cluster versions that its program speaks; None where it did not answer.
    pub speaks: Option<VersionRange>,
    /// The last log index that it has applied; None where it did not answer.
    pub applied_index: Option<u64>,
    /// How many log entries it has applied less than the leader; None where one of them did not answer.
    pub lag: Option<u64>,
    /// How long ago the leader has last heard from it, in milliseconds; None where that is not known.
    pub last_seen_ms: Option<u64>,
    /// Who connects to it without TLS although it has certificates.
    pub plain_callers: Vec<PlainCaller>,
}

/// How well the cluster can do its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HealthStatus {
    /// All members do their part.
    Ok,
    /// It serves, but something is wrong.
    Degraded,
    /// It does not serve, as far as this node knows.
    Down,
}

/// How the cluster is, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterHealth {
    /// In a word.
    pub status: HealthStatus,
    /// For people; empty if all is well.
    pub reasons: Vec<String>,
}

/// The cluster, as this node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterStatus {
    /// 32 hexadecimal digits; None before the cluster is born.
    pub cluster_id: Option<String>,
    /// This node.
    pub node_id: NodeId,
    /// The leader, if one is known.
    pub leader_id: Option<NodeId>,
    /// This node's term.
    pub term: u64,
    /// What the cluster is at, as far as this node has applied.
    pub version: ClusterVersion,
    /// The version that it will be raised to, if a member speaks a newer one.
    pub upgrade: Option<Upgrade>,
    /// All members, by id.
    pub members: Vec<Member>,
    /// How well it can do its work.
    pub health: ClusterHealth,
}

/// Numbers about this node for metrics and readiness. Cheap: no call to a peer.
#[derive(Clone, Debug, Default)]
pub struct NodeStatus {
    /// What this node needs in order to serve, and whether it has it.
    pub checks: Vec<Check>,
    /// What is wrong although the node may serve.
    pub warnings: Vec<Warning>,
    /// Why this node cannot serve; None if it can: it knows a leader that has a majority, has recovered, and has space.
    pub not_ready: Option<String>,
    /// What the cluster is at.
    pub cluster_version: ClusterVersion,
    /// Whether this node leads.
    pub is_leader: bool,
    /// The leader, if one is known.
    pub leader_id: Option<NodeId>,
    /// This node's term.
    pub term: u64,
    /// How long ago this node last knew of a leader with a majority, itself included; none if it never has.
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
    /// How long ago the newest snapshot was noted, by the cluster's time; none if there is none.
    pub snapshot_age: Option<Duration>,
    /// Bytes of the log on disk.
    pub log_bytes: u64,
    /// Bytes of the log behind the newest snapshot.
    pub log_bytes_since_snapshot: u64,
    /// Free bytes on the data folder's file system.
    pub free_bytes: u64,
    /// With fewer free bytes nothing new is taken.
    pub free_bytes_min: u64,
    /// Size of the data folder's file system in bytes.
    pub total_bytes: u64,
    /// Locks held.
    pub locks_held: u64,
    /// Attempts in queues.
    pub waiters: u64,
    /// Sessions that live.
    pub sessions: u64,
    /// Clients that wait at this node.
    pub local_waiters: u64,
    /// The last fence.
    pub last_fence: u64,
    /// Commands that were proposed at this node.
    pub commands_proposed: u64,
    /// Log entries (groups) that this node has proposed as leader.
    pub batches_proposed: u64,
    /// Commands waiting to be proposed.
    pub proposal_queue: u64,
    /// How holds have ended since this node started, by cause, counted as entries are applied.
    pub endings: BTreeMap<&'static str, u64>,
    /// Grants since this node started, counted as entries are applied.
    pub grants: u64,
    /// What was measured since the start.
    pub measured: MetricsSnapshot,
    /// Damaged stores of this node's own that were set aside.
    pub node_stores_set_aside: u64,
    /// Whether this node's own store has stopped taking anything, until the next start.
    pub node_store_stopped: bool,
    /// How much this node's clock on the wall is ahead of the leader's, in milliseconds; none if no leader has told.
    pub wall_clock_ahead_ms: Option<i64>,
    /// Lag of each follower in entries, if this node leads.
    pub follower_lag: BTreeMap<NodeId, u64>,
    /// How long ago each of the others has answered, if this node leads; for how long it has led if one has not yet.
    pub follower_silence: BTreeMap<NodeId, Duration>,
    /// What was counted of each of the other members.
    pub peers: BTreeMap<NodeId, Arc<PeerCounters>>,
    /// What was counted of the network between the nodes.
    pub peer_stats: Arc<PeerStats>,
}

/// One acquisition attempt, as a server hands it over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The lock.
    pub lock: LockName,
    /// Which attempt.
    pub key: AttemptKey,
    /// Public label.
    pub owner: Owner,
    /// Of the lease, if it is the hold's own.
    pub ttl: Ttl,
    /// The session that is to keep it, if one is.
    pub session: Option<SessionRef>,
    /// How long to wait.
    pub wait: Wait,
    /// The holder's own.
    pub metadata: Metadata,
    /// How much of the lock.
    pub share: Share,
    /// What it asks for beside the TTL.
    pub terms: HoldOptions,
}

/// An attempt that was released.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Released {
    /// Of its hold; none for a place in a queue.
    pub fence: Option<Fence>,
    /// When its least hold is over and others can have the lock, in milliseconds; 0: already.
    pub effective_in_ms: u64,
    /// Whether it counts as the run that was completed in its period.
    pub is_done: bool,
}

/// One attempt to acquire many locks, all or none, as a server hands it over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManyAttempt {
    /// Which attempt.
    pub key: AttemptKey,
    /// The locks.
    pub items: LockList<Item>,
    /// Public label.
    pub owner: Owner,
    /// Of the leases.
    pub ttl: Ttl,
    /// How long to wait.
    pub wait: Wait,
}
