//! Answers about locks, the cluster and a node's health. Durations are whole milliseconds.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::redis::{PlainKey, RedisWaiter};
use crate::token::Token;
use crate::upstream::RedisStore;

/// The answer to a successful acquire or renewal.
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
    /// What is left of the lease, as the leader counts.
    pub expires_in_ms: u64,
    /// The holder's metadata: an object, or any JSON if the lock was taken as an election.
    #[cfg_attr(feature = "openapi", schema(value_type = Value))]
    pub metadata: Value,
    /// With `max_hold_ms`: the time until the hold ends at the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub max_left_ms: Option<u64>,
    /// The numbers of its permits, ascending from 0. Left out without permits, or with more than 10000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<u32>,
}

/// The answer to a release.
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
    /// With `min_hold_ms`, while that lasts: when the release takes effect.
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

/// The answer to an acquire or renewal of many locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GrantMany {
    /// The secret token of the attempt.
    #[cfg_attr(feature = "openapi", schema(value_type = String, min_length = 16, max_length = 128, pattern = "^[A-Za-z0-9_-]+$"))]
    pub token: Token,
    /// The shortest TTL of the leases.
    pub ttl_ms: u64,
    /// What is left of the lease that is over first, as the leader counts.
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
    /// The numbers of its permits, ascending from 0. Left out without permits, or with more than 10000.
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

/// The answer to a release of many locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReleasedMany {
    /// Always true.
    pub released: bool,
    /// The locks; none where all had been released before and the request names none.
    pub locks: Vec<ReleasedLock>,
}

/// Whether a lock is taken alone or beside others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// Nobody else holds it; with a limit: as many as there are permits.
    #[default]
    Exclusive,
    /// Beside others that share it.
    Shared,
}

/// The limit of a lock, as it is from now on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LimitSet {
    /// The lock.
    pub name: String,
    /// How many permits there are.
    pub limit: u32,
}

/// Whether anybody holds a lock.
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
    /// The name of the caller, if a certificate or a key proved one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// The fencing token of the hold.
    pub fence: u64,
    /// The length of the lease.
    pub ttl_ms: u64,
    /// What is left of the lease.
    pub expires_in_ms: u64,
    /// The time since the grant.
    pub held_ms: u64,
    /// Whether others may hold the lock beside it.
    #[serde(default)]
    pub mode: Mode,
    /// How many permits it holds, where the lock has a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub permits: Option<u32>,
    /// The numbers of its permits, ascending from 0. Left out without permits, or with more than 1000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<u32>,
    /// The id of the session that keeps it, where one does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub session: Option<String>,
    /// The holder's metadata: an object, or any JSON if the lock was taken as an election.
    #[cfg_attr(feature = "openapi", schema(value_type = Value))]
    pub metadata: Value,
    /// With `max_hold_ms`: the time until the hold ends at the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub max_left_ms: Option<u64>,
    /// True if it was released before `min_hold_ms` was over. The hold ends then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub releasing: bool,
}

/// The public view of a waiter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Waiter {
    /// Public label.
    pub owner: String,
    /// The name of the caller, if a certificate or a key proved one.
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
    /// Whether anybody holds it.
    pub state: LockState,
    /// The holders.
    pub holders: Vec<Holder>,
    /// How many permits there are, while anybody holds some or waits for some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub limit: Option<u32>,
    /// How many permits are held, where there is a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub permits_out: Option<u64>,
    /// The first 100 waiters.
    pub queue: Vec<Waiter>,
    /// How many wait in the queue.
    pub queue_length: u64,
    /// The first 100 clients that wait at the Redis ports. They have no place in the queue.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub redis_waiters: Vec<RedisWaiter>,
    /// How many clients wait at the Redis ports. Left out if none does.
    #[serde(default, skip_serializing_if = "crate::body::is_default")]
    pub redis_waiting: u64,
    /// The Redis key that blocks the lock although nobody holds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub plain_key: Option<PlainKey>,
    /// The number of the last event that this answer reflects.
    pub seq: u64,
    /// True if a stale answer was asked for.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
    /// After a holder was lost that had asked for a delay: for how long nobody is granted the lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub delay_ms: Option<u64>,
}

/// One page of locks, in the order of their names (byte by byte).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockList {
    /// Locks that somebody holds or waits for, or that are in a delay.
    pub locks: Vec<Lock>,
    /// Give this as `after` to get the next page; null on the last one.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub next: Option<String>,
    /// With `order=waiting` or `order=held`: how many locks were ranked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub total: Option<u64>,
    /// The number of the last event that this answer reflects.
    pub seq: u64,
    /// True if a stale answer was asked for.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

/// The holder that blocks an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HeldBy {
    /// Public label.
    pub owner: String,
    /// The name of the caller, if a certificate or a key proved one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// The fencing token of the hold.
    pub fence: u64,
    /// What is left of the lease.
    pub expires_in_ms: u64,
}

/// One member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Member {
    /// The node's id.
    pub id: u64,
    /// `leader`, `follower`, `learner` or `candidate`; `unknown` if it did not answer.
    pub role: String,
    /// Whether it has a vote.
    pub voter: bool,
    /// `HOST:PORT` for peers.
    pub peer_addr: String,
    /// Base URL for clients; null if it did not answer.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub client_url: Option<String>,
    /// Version of its program; null if it did not answer.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub version: Option<String>,
    /// The cluster versions that its program supports; null if it did not answer.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required))]
    pub speaks: Option<VersionRange>,
    /// The last log index that it has applied; null if it did not answer.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub applied_index: Option<u64>,
    /// How many log entries it has applied less than the leader; null if one of them did not answer.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required))]
    pub lag: Option<u64>,
    /// How long ago the leader has last heard from it; null if that is not known.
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

/// Cluster versions that a program supports: all from the oldest to the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct VersionRange {
    /// The lowest.
    pub oldest: u16,
    /// The highest.
    pub newest: u16,
}

/// A newer version that the cluster is to be raised to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Upgrade {
    /// The newest that a member supports.
    pub to: u16,
    /// What it still waits for, for people; empty if it is raised any moment.
    pub waits_for: Vec<String>,
}

/// The cluster, as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Cluster {
    /// The cluster's random id; null until the cluster has formed.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub cluster_id: Option<String>,
    /// The node that answers.
    pub node_id: u64,
    /// The leader; null if none is known.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub leader_id: Option<u64>,
    /// An operator's transfer chose the leader, so priorities do not move it. Left out if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leader_is_pinned: bool,
    /// The leader priorities other than 0 of the members that answered, by id. Left out if there is none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub leader_priorities: BTreeMap<String, i32>,
    /// The answering node's term.
    pub term: u64,
    /// The cluster version in effect; see [`Member::speaks`].
    #[serde(default)]
    pub cluster_version: u16,
    /// The version that it will be raised to; null unless a member supports a newer one.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required))]
    pub upgrade: Option<Upgrade>,
    /// All members, by id.
    pub members: Vec<Member>,
    /// Where clients last reached the members that do not answer this node. If it is cut off, they know more.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_known_urls: Vec<MemberUrl>,
    /// The health of the cluster.
    #[serde(default)]
    pub health: ClusterHealth,
    /// What deserves a look and leaves the health `ok`, for people. Left out if there is nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hints: Vec<String>,
    /// Those of the health's reasons that forbid a rolling restart.
    #[serde(default)]
    pub restart_blockers: Vec<String>,
    /// The members that do not answer, or are not ready. Left out if all serve.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unready_ids: Vec<u64>,
    /// Who came in without TLS within the last day, at members with `tls = "both"`. Left out if nobody did.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub plain_callers: Vec<PlainCaller>,
    /// Who answers at the Redis port. Left out if the cluster has never forwarded to an old Redis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redis_store: Option<RedisStore>,
}

/// A client or peer that `tls = "only"` would refuse.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PlainCaller {
    /// The member that it called.
    pub node_id: u64,
    /// Its IP address.
    pub address: String,
    /// The caller that its API key proved, or `node N` for a peer; null if it showed nothing.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub caller: Option<String>,
    /// How long ago it last did.
    pub last_seen_ms: u64,
}

/// The health of a cluster, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterHealth {
    /// `ok`; `degraded`: it serves, but something is wrong; `down`: it does not serve, as far as the node knows.
    pub status: String,
    /// What is wrong, for people.
    pub reasons: Vec<String>,
}

/// The answer of `/livez` and `/readyz`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Health {
    /// `alive` or `ready`.
    pub status: String,
    /// With `verbose`: what the node needs in order to serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub checks: Option<Vec<ReadyCheck>>,
    /// With `verbose`: what is wrong although the node may serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub warnings: Option<Vec<ReadyWarning>>,
}

/// The result of one readiness check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReadyCheck {
    /// `running`, `membership`, `log`, `disk`, `leader`, `recovery`, `diverged`; more may come.
    pub name: String,
    /// Whether the check passed.
    pub ok: bool,
    /// More about it, for people; may be empty.
    pub detail: String,
}

/// A problem that does not stop a node from serving.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReadyWarning {
    /// `syncs`, `disk`, `lag`, `own_store`, `wall_clock`, `descriptors`; more may come.
    pub name: String,
    /// What is wrong and what to do, for people.
    pub detail: String,
}

/// A hash of the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Digest {
    /// The last log index that is in it.
    pub applied_index: u64,
    /// 16 hexadecimal digits: equal on every node at the same index.
    pub digest: String,
}
