//! Events, past holds and the explanation of a blocked lock.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::redis::{PlainKey, RedisWaiter};
use crate::response::{Holder, LockState, Mode, Waiter};

/// `data` of one server-sent event. Its `event` is the kind, its `id` the number.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockEvent {
    /// What happened: the same as the `event` line says.
    #[serde(default)]
    pub event: String,
    /// The event's cluster-wide sequence number, which increases by one with each event.
    pub seq: u64,
    /// With `include=age`: how old the event was when the stream began; 0 for later events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub age_ms: Option<u64>,
    /// The lock.
    pub name: String,
    /// The public label of the holder or waiter.
    pub owner: String,
    /// The caller's name, if authenticated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// The fence of the hold; null for a waiter.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub fence: Option<u64>,
    /// Why the hold or wait ended; null for other events.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub cause: Option<String>,
    /// The lock mode: `exclusive` or `shared`.
    #[serde(default)]
    pub mode: Mode,
    /// How many permits, where the lock has a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub permits: Option<u32>,
    /// The slot numbers of its permits, ascending from 0. Omitted without permits, or with more than 1000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<u32>,
    /// The TTL of a new hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub ttl_ms: Option<u64>,
    /// How long a new holder waited for the lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub waited_ms: Option<u64>,
    /// The duration of a hold that has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub held_ms: Option<u64>,
    /// For a `once` hold that has ended: whether it completed its run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub done: Option<bool>,
    /// The holder's metadata, in `acquired` and `changed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Value>, nullable = false))]
    pub metadata: Option<Value>,
    /// The operator who did it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub by: Option<String>,
    /// Why the operator did it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub reason: Option<String>,
}

/// `data` of the event `reset`: some events are lost. Read the state again, then continue from `seq`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EventReset {
    /// `reset`.
    #[serde(default)]
    pub event: String,
    /// The stream is complete after this sequence number.
    pub seq: u64,
    /// A human-readable explanation.
    pub reason: String,
}

/// A hold that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PastHold {
    /// The fencing token of the hold.
    pub fence: u64,
    /// Public label of the holder.
    pub owner: String,
    /// The caller's name, if authenticated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// The lock mode: `exclusive` or `shared`.
    #[serde(default)]
    pub mode: Mode,
    /// How many permits it had, where the lock had a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub permits: Option<u32>,
    /// The slot numbers of its permits, ascending from 0. Omitted without permits, or with more than 1000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<u32>,
    /// How long it lasted.
    pub held_ms: u64,
    /// How it ended.
    pub ended: String,
    /// For a `once` hold: whether it completed its run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub done: Option<bool>,
    /// The operator who ended it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub by: Option<String>,
    /// Why the operator ended it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub reason: Option<String>,
    /// When it ended, by the leader's wall clock (RFC 3339, UTC). For display only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub at: Option<String>,
}

/// One page of a lock's history, newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PastHolds {
    /// The lock.
    pub name: String,
    /// Holds that have ended, as far back as the responding node remembers.
    pub endings: Vec<PastHold>,
    /// Pass this as `before` to get the next page; null if nothing older is known.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub next: Option<u64>,
    /// If no ending of the lock is known: how far back the node has looked, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub searched_since: Option<String>,
}

/// A run that was completed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DoneRun {
    /// The owner that completed the run.
    pub owner: String,
    /// The fence of its hold.
    pub fence: u64,
    /// The time until the next run is allowed.
    pub next_in_ms: u64,
    /// How long ago it was completed.
    pub done_ms_ago: u64,
}

/// What would block an acquire now.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Why {
    /// The lock.
    pub name: String,
    /// Whether the lock is held.
    pub state: LockState,
    /// A human-readable explanation.
    pub why: String,
    /// The holders.
    pub holders: Vec<Holder>,
    /// The first 100 waiters.
    pub ahead: Vec<Waiter>,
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
    /// The remaining delay after a lost hold, during which the lock is not granted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub delay_ms: Option<u64>,
    /// The run that was completed, while its period lasts: attempts with `once` are told `already_done`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub done: Option<DoneRun>,
    /// The total number of permits, while any are held or waited for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub limit: Option<u32>,
    /// How many permits are held, where there is a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub permits_out: Option<u64>,
    /// The number of the last event that this response reflects.
    pub seq: u64,
    /// True for a stale read, which may be out of date.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}
