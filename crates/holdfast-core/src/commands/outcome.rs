//! The results of commands.

use serde::{Deserialize, Serialize};

use crate::time::units::Ttl;
use crate::transactions::transaction::Verdict;
use crate::values::caller::QuotaKind;
use crate::values::ids::{Fence, SessionId};
use crate::values::owner::Owner;
use crate::values::slots::Slots;
use crate::values::text::{LockName, Metadata};

/// The result of a command. Both success and rejection are deterministic, so all replicas agree.
pub type Outcome = Result<CommandOutput, Rejection>;

/// A hold, as reported to its holder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The grant's fence.
    pub fence: Fence,
    /// The holder's label.
    pub owner: Owner,
    /// The current TTL.
    pub ttl: Ttl,
    /// The remaining lease time, in milliseconds.
    pub expires_in_ms: u64,
    /// The holder's metadata.
    pub metadata: Metadata,
    /// Milliseconds until the maximum hold ends; none if there is no maximum.
    pub max_left_ms: Option<u64>,
    /// The slot numbers of the hold's permits. They are encoded separately: see [`CommandOutput::slots`].
    #[serde(skip)]
    pub slots: Slots,
}

/// A session, as reported to its owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionGrant {
    /// The session id.
    pub id: SessionId,
    /// Its public label.
    pub owner: Owner,
    /// The current TTL.
    pub ttl: Ttl,
    /// The time until the session expires, in milliseconds.
    pub expires_in_ms: u64,
}

/// The command was accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommandOutput {
    /// The attempt holds the lock.
    Granted(Grant),
    /// The attempt is waiting in the queue.
    Queued {
        /// The position in the queue, starting at 1.
        place: u64,
    },
    /// The attempt no longer holds or waits for the lock.
    Released {
        /// None for an attempt that was only queued.
        fence: Option<Fence>,
    },
    /// The command has no result.
    Done,
    /// The attempt holds all of these locks.
    GrantedMany(ManyGrant),
    /// The attempt no longer holds or waits for any of these locks.
    ReleasedMany {
        /// The locks and their fences. The fence is `None` if the attempt was only queued for that lock.
        fences: Vec<(LockName, Option<Fence>)>,
    },
    /// The session is open.
    Session(SessionGrant),
    /// The session has ended.
    SessionEnded {
        /// The number of locks that the session held.
        released: u64,
    },
    /// An operator removed waiters from the queue.
    Left {
        /// The number of waiters removed, or 0 for a duplicate command.
        count: u64,
    },
    /// The lock was released, or will be once its minimum hold has passed.
    ReleasedWithOptions {
        /// The fence of its hold.
        fence: Fence,
        /// Milliseconds until the minimum hold ends and the lock is free.
        effective_in_ms: u64,
        /// Whether this hold is recorded as the completed run of the current period.
        is_done: bool,
    },
    /// The session was renewed. The list contains its recently revoked holds.
    SessionWithForced(SessionGrant, Vec<(LockName, Fence)>),
    /// A transaction was committed, or has a conflict.
    Transacted(Verdict),
}

impl CommandOutput {
    /// Whether an operator's command was a duplicate: a retry, or the same command from another operator.
    pub fn is_duplicate(&self) -> bool {
        *self == Self::Left { count: 0 }
    }

    /// The slots of the granted semaphore holds. The encoding of `CommandOutput` predates version 3 and omits them, so the sender
    /// transmits them separately and the receiver calls [`CommandOutput::with_slots`].
    pub fn slots(&self) -> Vec<(Fence, Slots)> {
        match self {
            Self::Granted(grant) if !grant.slots.is_empty() => vec![(grant.fence, grant.slots.clone())],
            Self::GrantedMany(grant) => grant.slots.clone(),
            _ => Vec::new(),
        }
    }

    /// Completes a decoded output with the result of [`CommandOutput::slots`].
    #[must_use]
    pub fn with_slots(mut self, mut slots: Vec<(Fence, Slots)>) -> Self {
        match &mut self {
            Self::Granted(grant) => grant.slots = slots.pop().map(|(_, slots)| slots).unwrap_or_default(),
            Self::GrantedMany(grant) => grant.slots = slots,
            _ => {}
        }
        self
    }
}

/// The holds of an attempt at several locks, as reported to their holder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManyGrant {
    /// The locks with their fences, in the order of the request.
    pub fences: Vec<(LockName, Fence)>,
    /// The shortest TTL.
    pub ttl: Ttl,
    /// What is left of the lease that expires first, in milliseconds.
    pub expires_in_ms: u64,
    /// The slots of the semaphore holds. They are encoded separately: see [`CommandOutput::slots`].
    #[serde(skip)]
    pub slots: Vec<(Fence, Slots)>,
}

impl ManyGrant {
    /// The slots of the hold with this fence.
    pub fn slots_of(&self, fence: Fence) -> Slots {
        self.slots.iter().find(|(of, _)| *of == fence).map(|(_, slots)| slots.clone()).unwrap_or_default()
    }
}

/// The holder that blocks an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderSummary {
    /// The holder's label.
    pub owner: Owner,
    /// The holder's fence.
    pub fence: Fence,
    /// What is left of its lease, in milliseconds.
    pub expires_in_ms: u64,
}

/// The state machine rejected the command. No lock has changed, except that a waiter that retries with a zero
/// wait leaves the queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// The lock is busy, and the attempt does not wait.
    #[error("the lock is held")]
    Held {
        /// The first holder. None if the lock is reserved for a waiter that needs other locks as well.
        holder: Option<HolderSummary>,
        /// The number of present waiters.
        queue_length: u64,
    },
    /// This attempt's lease expired.
    #[error("the lease for this token has expired")]
    LeaseExpired,
    /// This attempt was released.
    #[error("the lock held with this token was released")]
    LeaseReleased,
    /// An operator ended this attempt's hold.
    #[error("the lock held with this token was revoked by an operator")]
    LeaseForced,
    /// The attempt does not hold the lock, and there is no record that it did.
    #[error("this token does not hold the lock")]
    NotHolder,
    /// The token is in use with another owner, TTL or metadata.
    #[error("this token is already in use with different parameters")]
    TokenConflict,
    /// The lock's queue has no room.
    #[error("the lock's queue is full")]
    QueueFull,
    /// The fence counter has reached its maximum.
    #[error("the cluster has run out of fencing tokens")]
    FencesExhausted,
    /// The node id is already bound to another data directory.
    #[error("this node id belongs to another data directory")]
    ForeignStorage,
    /// The lock is in use with another limit, or without one.
    #[error("the lock is in use {}", in_use(.limit))]
    LimitConflict {
        /// The current limit; none if the lock is in use without permits.
        limit: Option<u32>,
    },
    /// The lock is not in use as a semaphore, so it has no limit to change.
    #[error("the lock is not in use as a semaphore, so it has no limit to change")]
    NoLimit,
    /// This attempt handed its lock over.
    #[error("the holder of this token has handed the lock over")]
    HandedOver,
    /// There is no matching candidate to hand over to, so the holder keeps the lock.
    #[error("that owner has no eligible waiter connected, or its caller has reached its quota of holds")]
    NoSuchCandidate,
    /// Waiting would cause a deadlock.
    #[error("waiting would cause a deadlock")]
    Deadlock {
        /// The requested lock, then the lock that its holder waits for, and so on. The requester holds the last one.
        cycle: Vec<LockName>,
    },
    /// A rejection that concerns one of several locks.
    #[error("{why}: {lock:?}")]
    Of {
        /// The lock.
        lock: LockName,
        /// The rejection.
        why: Box<Rejection>,
    },
    /// The session expired or was closed.
    #[error("the session has expired or was closed")]
    SessionExpired,
    /// The session is unknown.
    #[error("there is no such session")]
    SessionNotFound,
    /// The token does not match the session.
    #[error("the token does not match the session")]
    SessionNotYours,
    /// The session has reached its limit of holds and waits.
    #[error("the session has reached its limit of holds and waits")]
    SessionFull,
    /// No waiter has that owner label.
    #[error("that owner is not waiting for the lock")]
    NoSuchWaiter,
    /// The lock is in the delay that follows a lost hold, and the attempt does not wait.
    #[error("the lock is unavailable until the delay requested by its previous holder has passed")]
    Delayed {
        /// The first remaining holder.
        holder: Option<HolderSummary>,
        /// The number of present waiters.
        queue_length: u64,
        /// What is left of the delay, in milliseconds.
        delay_ms: u64,
    },
    /// The run was already completed in this period.
    #[error(
        "it was done already, {done_ms_ago} ms ago by {owner:?} with fence {fence}; the next run is due in {next_in_ms} ms"
    )]
    AlreadyDone {
        /// The owner that completed the run.
        owner: Owner,
        /// The grant's fence.
        fence: Fence,
        /// The time until the period ends, in milliseconds.
        next_in_ms: u64,
        /// The time since the run was completed, in milliseconds.
        done_ms_ago: u64,
    },
    /// The command would exceed a quota of its caller.
    #[error("the caller's quota of {} is {limit}, with {used} in use", .which.as_str())]
    QuotaFull {
        /// The quota.
        which: QuotaKind,
        /// Its limit.
        limit: u64,
        /// How much of it is in use.
        used: u64,
    },
    /// The access policy is not at the revision that the command replaces.
    #[error("the access policy has changed: it is at revision {current}")]
    RevisionConflict {
        /// The current revision.
        current: u64,
    },
    /// The name is outside of the prefixes that the cluster owns.
    #[error("this cluster does not own the name {lock:?}")]
    WrongCluster {
        /// The lock.
        lock: LockName,
    },
    /// The prefixes are not at the revision that the command replaces.
    #[error("the prefixes have changed: they are at revision {current}")]
    PrefixesChanged {
        /// The current revision.
        current: u64,
    },
}

fn in_use(limit: &Option<u32>) -> String {
    match limit {
        Some(limit) => format!("with a limit of {limit}: specify the same limit"),
        None => "without a limit: leave `limit` out, or use another name".to_owned(),
    }
}

impl Rejection {
    /// Attributes the rejection to one of several locks.
    pub(crate) fn at(self, lock: &LockName) -> Self {
        Self::Of { lock: lock.clone(), why: Box::new(self) }
    }
}
