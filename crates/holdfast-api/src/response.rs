//! Responses about locks, the cluster and a node's health. Durations are whole milliseconds.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::redis::{PlainKey, RedisWaiter};
use crate::token::Token;
use crate::upstream::RedisStore;

/// The response to a successful acquire or renewal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Grant {
    /// The lock.
    pub name: String,
    /// Public label of the holder.
    pub owner: String,
    /// The secret token of the attempt.
    #[cfg_attr(feature = "openapi", schema(value_type = String, min_length = 16, max_length = 128, pattern = "^[A-Za-z0-9_-]+$"))]
    pub token: Token,
    /// The fencing token. Send it with every write that the lock protects.
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 9_007_199_254_740_991_u64))]
    pub fence: u64,
    /// The length of the lease.
    pub ttl_ms: u64,
    /// The time left on the lease, by the cluster leader's clock.
    pub expires_in_ms: u64,
    /// The holder's metadata: an object, or any JSON if the lock was taken as an election.
    #[cfg_attr(feature = "openapi", schema(value_type = Value))]
    pub metadata: Value,
    /// With `max_hold_ms`: the time left until that limit is reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub max_left_ms: Option<u64>,
    /// The slot numbers of its permits, ascending from 0. Omitted without permits, or with more than 10000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<u32>,
}

/// The response to a release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Released {
    /// The lock.
    pub name: String,
    /// The fence of the hold; null for an attempt that was only queued.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub fence: Option<u64>,
    /// Always true.
    pub released: bool,
    /// The time until the release takes effect, if `min_hold_ms` has not elapsed yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub effective_in_ms: Option<u64>,
    /// True if the release completed the run of the current period.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub done: bool,
}

/// A lock and its fencing token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Fenced {
    /// The lock.
    pub name: String,
    /// The fencing token of the hold.
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 9_007_199_254_740_991_u64))]
    pub fence: u64,
}

/// The response to an acquire or renewal of many locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GrantMany {
    /// The secret token of the attempt.
    #[cfg_attr(feature = "openapi", schema(value_type = String, min_length = 16, max_length = 128, pattern = "^[A-Za-z0-9_-]+$"))]
    pub token: Token,
    /// The shortest TTL of the leases.
    pub ttl_ms: u64,
    /// The time left on the lease that expires first, by the cluster leader's clock.
    pub expires_in_ms: u64,
    /// The locks, in the order of the request.
    pub grants: Vec<GrantedLock>,
}

/// One of many granted locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GrantedLock {
    /// The lock.
    pub name: String,
    /// The fencing token of the hold.
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 9_007_199_254_740_991_u64))]
    pub fence: u64,
    /// The slot numbers of its permits, ascending from 0. Omitted without permits, or with more than 10000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<u32>,
}

/// One released lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReleasedLock {
    /// The lock.
    pub name: String,
    /// The fence of the hold; null for one that was only waited for.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub fence: Option<u64>,
}

/// The response to a release of many locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReleasedMany {
    /// Always true.
    pub released: bool,
    /// The released locks. Empty if all were already released and the request listed none.
    pub locks: Vec<ReleasedLock>,
}

/// The lock mode: `exclusive` or `shared`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// One holder at a time or, with a limit, as many as the permits allow.
    #[default]
    Exclusive,
    /// Held together with other shared holders.
    Shared,
}

/// A lock's new permit limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LimitSet {
    /// The lock.
    pub name: String,
    /// The total number of permits.
    pub limit: u32,
}

/// Whether the lock is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum LockState {
    /// The lock has a holder.
    Held,
    /// The lock has no holder.
    Free,
}

/// The public view of a holder.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Holder {
    /// Public label.
    pub owner: String,
    /// The caller's name, if authenticated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// The fencing token of the hold.
    pub fence: u64,
    /// The length of the lease.
    pub ttl_ms: u64,
    /// The time left on the lease.
    pub expires_in_ms: u64,
    /// The time since the grant.
    pub held_ms: u64,
    /// The lock mode: `exclusive` or `shared`.
    #[serde(default)]
    pub mode: Mode,
    /// How many permits it holds, where the lock has a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub permits: Option<u32>,
    /// The slot numbers of its permits, ascending from 0. Omitted without permits, or with more than 1000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<u32>,
    /// The id of the session that the hold belongs to, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub session: Option<String>,
    /// The holder's metadata: an object, or any JSON if the lock was taken as an election.
    #[cfg_attr(feature = "openapi", schema(value_type = Value))]
    pub metadata: Value,
    /// With `max_hold_ms`: the time left until that limit is reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub max_left_ms: Option<u64>,
    /// True if the holder has released the lock, but `min_hold_ms` has not elapsed yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub releasing: bool,
}

/// The public view of a waiter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Waiter {
    /// Public label.
    pub owner: String,
    /// The caller's name, if authenticated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// The time since it joined the queue.
    pub waiting_ms: u64,
}

/// The public view of a lock.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Lock {
    /// Its name.
    pub name: String,
    /// Whether the lock is held.
    pub state: LockState,
    /// The holders.
    pub holders: Vec<Holder>,
    /// The total number of permits, while any are held or waited for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub limit: Option<u32>,
    /// How many permits are held, where there is a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub permits_out: Option<u64>,
    /// The first 100 waiters.
    pub queue: Vec<Waiter>,
    /// The number of waiters in the queue.
    pub queue_length: u64,
    /// The first 100 waiting Redis clients. They are not in the queue.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub redis_waiters: Vec<RedisWaiter>,
    /// The number of waiting Redis clients. Omitted if 0.
    #[serde(default, skip_serializing_if = "crate::body::is_default")]
    pub redis_waiting: u64,
    /// The Redis key that blocks the lock without holding it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub plain_key: Option<PlainKey>,
    /// The number of the last event that this response reflects.
    pub seq: u64,
    /// True for a stale read, which may be out of date.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
    /// The remaining delay after a lost hold, during which the lock is not granted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub delay_ms: Option<u64>,
}

/// One page of locks, in the order of their names (byte by byte).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockList {
    /// Locks that are held, waited for or delayed.
    pub locks: Vec<Lock>,
    /// Pass this as `after` to get the next page; null on the last one.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub next: Option<String>,
    /// With `order=waiting` or `order=held`: how many locks were ranked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub total: Option<u64>,
    /// The number of the last event that this response reflects.
    pub seq: u64,
    /// True for a stale read, which may be out of date.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

/// The holder that blocks an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HeldBy {
    /// Public label.
    pub owner: String,
    /// The caller's name, if authenticated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// The fencing token of the hold.
    pub fence: u64,
    /// The time left on the lease.
    pub expires_in_ms: u64,
}

/// One member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Member {
    /// The node's id.
    pub id: u64,
    /// `leader`, `follower`, `learner` or `candidate`; `unknown` if it did not respond.
    pub role: String,
    /// Whether it has a vote.
    pub voter: bool,
    /// `HOST:PORT` for peers.
    pub peer_addr: String,
    /// Base URL for clients; null if it did not respond.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub client_url: Option<String>,
    /// Its Holdfast version; null if it did not respond.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub version: Option<String>,
    /// The cluster versions that it supports; null if it did not respond.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required))]
    pub speaks: Option<VersionRange>,
    /// The last log index that it has applied; null if it did not respond.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub applied_index: Option<u64>,
    /// How many applied log entries it is behind the leader; null if either did not respond, or if it has diverged.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required))]
    pub lag: Option<u64>,
    /// The time since the leader last heard from it; null if unknown.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required))]
    pub last_seen_ms: Option<u64>,
}

/// Where clients reach a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberUrl {
    /// The node's id.
    pub id: u64,
    /// Base URL for clients.
    pub client_url: String,
}

/// The inclusive range of cluster versions that a binary supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct VersionRange {
    /// The lowest.
    pub oldest: u16,
    /// The highest.
    pub newest: u16,
}

/// A pending upgrade of the cluster version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Upgrade {
    /// The newest that a member supports.
    pub to: u16,
    /// Human-readable reasons for the wait; empty if the upgrade is imminent.
    pub waits_for: Vec<String>,
}

/// The cluster, as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Cluster {
    /// The cluster's random id; null until the cluster has formed.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub cluster_id: Option<String>,
    /// The responding node.
    pub node_id: u64,
    /// The leader; null if none is known.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub leader_id: Option<u64>,
    /// An operator's transfer chose the leader, so priorities do not move it. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leader_is_pinned: bool,
    /// The leader priorities other than 0 of the members that responded, by id. Omitted if there is none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub leader_priorities: BTreeMap<String, i32>,
    /// The responding node's term.
    pub term: u64,
    /// The cluster version in effect; see [`Member::speaks`].
    #[serde(default)]
    pub cluster_version: u16,
    /// The version that it will be raised to; null unless a member supports a newer one.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required))]
    pub upgrade: Option<Upgrade>,
    /// The estimated memory of the lock table, in bytes. Nodes older than 0.9.0 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub table_bytes: Option<u64>,
    /// The memory budget that the responding node enforces, in bytes. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub table_bytes_max: Option<u64>,
    /// All members, by id.
    pub members: Vec<Member>,
    /// The last known URLs of the members that this node cannot reach. Try them if this node is partitioned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_known_urls: Vec<MemberUrl>,
    /// The health of the cluster.
    #[serde(default)]
    pub health: ClusterHealth,
    /// Human-readable notices that do not affect the health status. Omitted if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hints: Vec<String>,
    /// The health reasons that make a rolling restart unsafe.
    #[serde(default)]
    pub restart_blockers: Vec<String>,
    /// Whether the responding node's lock table matched each other member's at their last comparison, by id. It lists only
    /// the members that the node has compared since it started. Nodes older than 0.9.0 omit the field.
    #[serde(default)]
    pub replica_matches: BTreeMap<String, bool>,
    /// The members that are unreachable or not ready. Omitted if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unready_ids: Vec<u64>,
    /// Callers that connected without TLS in the last day to members with `tls = "both"`. Omitted if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub plain_callers: Vec<PlainCaller>,
    /// Which store serves Redis commands. Omitted if the cluster has never forwarded to an old Redis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redis_store: Option<RedisStore>,
}

/// A client or peer that `tls = "only"` would reject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PlainCaller {
    /// The member that it called.
    pub node_id: u64,
    /// Its IP address.
    pub address: String,
    /// The name authenticated by its API key, or `node N` for a peer; null without credentials.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub caller: Option<String>,
    /// The time since it was last seen.
    pub last_seen_ms: u64,
}

/// The health of a cluster, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterHealth {
    /// `ok`, `degraded` (available, but with problems) or `down` (unavailable, as far as this node knows).
    pub status: String,
    /// Human-readable descriptions of the problems.
    pub reasons: Vec<String>,
}

/// The response of `/livez` and `/readyz`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Health {
    /// `alive` or `ready`.
    pub status: String,
    /// With `verbose`: the results of the readiness checks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub checks: Option<Vec<ReadyCheck>>,
    /// With `verbose`: problems that do not affect readiness.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub warnings: Option<Vec<ReadyWarning>>,
}

/// The result of one readiness check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReadyCheck {
    /// `running`, `membership`, `log`, `disk`, `leader`, `recovery`, `diverged`; more may be added.
    pub name: String,
    /// Whether the check passed.
    pub ok: bool,
    /// Human-readable details; may be empty.
    pub detail: String,
}

/// A problem that does not stop a node from serving.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReadyWarning {
    /// `syncs`, `disk`, `lag`, `own_store`, `wall_clock`, `descriptors`; more may be added.
    pub name: String,
    /// What is wrong and what to do.
    pub detail: String,
}

/// A hash of the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Digest {
    /// The last log index that the hash covers.
    pub applied_index: u64,
    /// 16 hexadecimal digits: equal on every node at the same index.
    pub digest: String,
}
