//! The outcomes of requests.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::share::{Mode, Share};

/// What a client knows of its request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Outcome {
    /// A success.
    Ok(Success),
    /// The service rejected the request, with no effect beyond what the error code implies.
    Refused(Refusal),
    /// The request may have taken effect, or may still do so.
    Unknown {
        /// A free-form explanation.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        why: String,
    },
}

impl Outcome {
    /// An unknown outcome with its explanation.
    pub fn unknown(why: String) -> Self {
        Self::Unknown { why }
    }
}

/// A success.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Success {
    /// The response to an acquire or a renewal.
    Granted {
        /// The grant's fence.
        fence: u64,
        /// The current TTL.
        ttl_ms: u64,
        /// What is left of the lease.
        expires_in_ms: u64,
        /// The semaphore slots of the hold, if the response includes them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        slots: Vec<u32>,
    },
    /// The response to a release.
    Released {
        /// The hold's fence, or `None` if the attempt was only queued.
        fence: Option<u64>,
    },
    /// The response to a read.
    Seen {
        /// Who holds the lock.
        holders: Vec<Holder>,
        /// The owners of the waiters, in queue order.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        queue: Vec<Arc<str>>,
    },
    /// The response to a change of the limit.
    Limited {
        /// The new limit.
        limit: u32,
    },
    /// The response to a forced release.
    Forced {
        /// The fence of the ended hold.
        fence: u64,
    },
    /// The response to a Redis lock operation: `Take`, `Extend` or `Delete`.
    Done,
}

/// A holder, as reported to other clients.
///
/// Recorders copy this object from the API's responses, which can grow, so fields that the checks do not need are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// Public label.
    pub owner: Arc<str>,
    /// The grant's fence.
    pub fence: u64,
    /// What is left of the lease.
    pub expires_in_ms: u64,
    /// The mode, which only reads show.
    #[serde(default, skip_serializing_if = "Mode::is_exclusive")]
    pub mode: Mode,
    /// The holder's permits. Only present in reads of a semaphore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permits: Option<u32>,
    /// The holder's semaphore slots. Only present in reads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<u32>,
}

impl Holder {
    pub(crate) fn share(&self) -> Share {
        Share::of(self.mode, self.permits)
    }
}

/// A definite refusal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Refusal {
    /// The error code.
    pub code: Code,
    /// With `held`: the holder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<Holder>,
    /// With `limit_conflict`: the limit in force; none if the lock is in use without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
}

impl From<Code> for Refusal {
    /// A refusal without details.
    fn from(code: Code) -> Self {
        Self { code, holder: None, limit: None }
    }
}

/// The error codes of the HTTP API whose effect is definite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Code {
    /// The lock is busy and the attempt does not wait.
    Held,
    /// The wait ended without a grant; the attempt has left the queue.
    WaitTimeout,
    /// The attempt's lease expired.
    LeaseExpired,
    /// The hold of this attempt was released.
    LeaseReleased,
    /// An operator ended the hold of this attempt.
    LeaseForced,
    /// The attempt does not hold the lock, and the service has no record that it did.
    NotHolder,
    /// The attempt is in use with other parameters.
    TokenConflict,
    /// The queue has no room.
    QueueFull,
    /// The lock is in use with a different limit, or its limit has dropped below the requested permits.
    LimitConflict,
    /// There is no limit to change.
    NoLimit,
    /// Waiting would cause a deadlock.
    Deadlock,
    /// The hand-over has no matching candidate, so the holder keeps the lock.
    NoSuchCandidate,
    /// The session has ended, together with its holds.
    SessionExpired,
    /// There is no leader; the request had no effect.
    NoLeader,
    /// The cluster is short of disk space; the request had no effect.
    NoSpace,
    /// The request did not arrive in time; the request had no effect.
    RequestTimeout,
    /// The request is not valid; the request had no effect.
    InvalidArgument,
}

impl Code {
    /// The code's JSON string.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::WaitTimeout => "wait_timeout",
            Self::LeaseExpired => "lease_expired",
            Self::LeaseReleased => "lease_released",
            Self::LeaseForced => "lease_forced",
            Self::NotHolder => "not_holder",
            Self::TokenConflict => "token_conflict",
            Self::QueueFull => "queue_full",
            Self::LimitConflict => "limit_conflict",
            Self::NoLimit => "no_limit",
            Self::Deadlock => "deadlock",
            Self::NoSuchCandidate => "no_such_candidate",
            Self::SessionExpired => "session_expired",
            Self::NoLeader => "no_leader",
            Self::NoSpace => "no_space",
            Self::RequestTimeout => "request_timeout",
            Self::InvalidArgument => "invalid_argument",
        }
    }

    /// Whether the code proves that the attempt did not hold the lock at some moment of the call.
    pub fn denies_hold(self) -> bool {
        match self {
            Self::Held
            | Self::WaitTimeout
            | Self::LeaseExpired
            | Self::LeaseReleased
            | Self::LeaseForced
            | Self::NotHolder
            | Self::LimitConflict
            | Self::Deadlock
            | Self::SessionExpired => true,
            Self::TokenConflict
            | Self::QueueFull
            | Self::NoLimit
            | Self::NoSuchCandidate
            | Self::NoLeader
            | Self::NoSpace
            | Self::RequestTimeout
            | Self::InvalidArgument => false,
        }
    }
}
