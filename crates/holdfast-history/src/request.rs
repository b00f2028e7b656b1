//! The requests in a history.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::share::{Mode, Share};

/// A request. The secret token is replaced by a public attempt name, which all requests of the attempt share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Request {
    /// Take the lock, or wait for it.
    Acquire {
        /// The lock.
        lock: Arc<str>,
        /// The attempt.
        attempt: Arc<str>,
        /// The public label. Unique labels let the checks identify the attempts in a queue.
        owner: Arc<str>,
        /// The lease's TTL.
        ttl_ms: u64,
        /// How long to wait if it is busy.
        wait_ms: u64,
        /// Exclusive or shared.
        #[serde(default, skip_serializing_if = "Mode::is_exclusive")]
        mode: Mode,
        /// The semaphore's total permits, or `None` for other locks.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        limit: Option<u32>,
        /// The permits to acquire. Defaults to one if `limit` is set.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        permits: Option<u32>,
        /// The delay, the minimum hold and the maximum hold.
        #[serde(default, skip_serializing_if = "HoldOptions::is_empty")]
        options: HoldOptions,
    },
    /// Set the lease to its TTL again.
    Renew {
        /// The lock.
        lock: Arc<str>,
        /// The attempt that holds it.
        attempt: Arc<str>,
        /// The new TTL, or `None` to keep the current TTL.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ttl_ms: Option<u64>,
    },
    /// Release the lock, or leave its queue.
    Release {
        /// The lock.
        lock: Arc<str>,
        /// The attempt.
        attempt: Arc<str>,
    },
    /// A linearizable read of the lock.
    Read {
        /// The lock.
        lock: Arc<str>,
    },
    /// Change how many permits the lock has.
    Limit {
        /// The lock.
        lock: Arc<str>,
        /// The new limit.
        limit: u32,
    },
    /// Force-release a hold.
    Force {
        /// The lock.
        lock: Arc<str>,
        /// The hold's fence.
        fence: u64,
    },
    /// Set the lock's key through the Redis port, if it is absent.
    Take {
        /// The lock.
        lock: Arc<str>,
        /// The attempt's name, which replaces the key's secret value.
        attempt: Arc<str>,
        /// The connection's name. Unique names let the checks infer the Redis lock's fence.
        owner: Arc<str>,
        /// The key's TTL.
        ttl_ms: u64,
    },
    /// Set the key's TTL, if it has the attempt's value.
    Extend {
        /// The lock.
        lock: Arc<str>,
        /// The attempt.
        attempt: Arc<str>,
        /// The new TTL.
        ttl_ms: u64,
    },
    /// Delete the key, if it has the attempt's value.
    Delete {
        /// The lock.
        lock: Arc<str>,
        /// The attempt.
        attempt: Arc<str>,
    },
}

/// The options of an acquire. An option that is left out is not checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HoldOptions {
    /// How long the lock stays unavailable after the hold expires or is revoked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<u64>,
    /// The earliest time after the grant at which a release takes effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_hold_ms: Option<u64>,
    /// The latest time after the grant at which the hold ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_hold_ms: Option<u64>,
}

impl HoldOptions {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Request {
    /// The lock that the request refers to.
    pub fn lock(&self) -> &Arc<str> {
        match self {
            Self::Acquire { lock, .. }
            | Self::Renew { lock, .. }
            | Self::Release { lock, .. }
            | Self::Read { lock }
            | Self::Limit { lock, .. }
            | Self::Force { lock, .. }
            | Self::Take { lock, .. }
            | Self::Extend { lock, .. }
            | Self::Delete { lock, .. } => lock,
        }
    }

    /// The request's attempt. Reads, limit changes and forced releases have none.
    pub fn attempt(&self) -> Option<&Arc<str>> {
        match self {
            Self::Acquire { attempt, .. }
            | Self::Renew { attempt, .. }
            | Self::Release { attempt, .. }
            | Self::Take { attempt, .. }
            | Self::Extend { attempt, .. }
            | Self::Delete { attempt, .. } => Some(attempt),
            Self::Read { .. } | Self::Limit { .. } | Self::Force { .. } => None,
        }
    }

    /// The name of the operation.
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Acquire { .. } => "acquire",
            Self::Renew { .. } => "renew",
            Self::Release { .. } => "release",
            Self::Read { .. } => "read",
            Self::Limit { .. } => "limit",
            Self::Force { .. } => "force",
            Self::Take { .. } => "take",
            Self::Extend { .. } => "extend",
            Self::Delete { .. } => "delete",
        }
    }

    /// The share that an HTTP acquire or a Redis lock request asks for.
    pub(crate) fn share(&self) -> Option<Share> {
        match *self {
            Self::Acquire { mode, limit, permits, .. } => {
                Some(Share::of(mode, limit.map(|_| permits.unwrap_or(1))))
            }
            Self::Take { .. } => Some(Share::All),
            _ => None,
        }
    }

    /// The semaphore limit that an acquire specifies.
    pub(crate) fn limit_named(&self) -> Option<u32> {
        match *self {
            Self::Acquire { limit, .. } => limit,
            _ => None,
        }
    }
}
