//! Events: the changes of locks, in order, for waiters and watchers.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::events::cause::Cause;
use crate::time::units::{ClusterTime, Ttl};
use crate::values::ids::{AttemptKey, Fence, Origin};
use crate::values::owner::Owner;
use crate::values::run::Run;
use crate::values::share::Share;
use crate::values::slots::Slots;
use crate::values::text::{LockName, Metadata, Reason};

/// One change of one lock, numbered by one replicated counter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The same on every replica; goes up by one with each event.
    pub seq: u64,
    /// When it happened.
    pub at: ClusterTime,
    /// The lock.
    pub lock: LockName,
    /// The owner of the attempt.
    pub owner: Owner,
    /// The attempt's key. It is never exposed to clients.
    pub key: AttemptKey,
    /// The call that just queued or was granted; none if the attempt may have several calls.
    pub origin: Option<Origin>,
    /// The lock mode: exclusive, shared, or a number of permits.
    pub share: Share,
    /// What happened to the attempt.
    pub what: EventKind,
    /// Set if an operator caused the event.
    pub by: Option<Arc<Intervention>>,
    /// The slots of the hold. Snapshots encode them separately from the event.
    #[serde(skip)]
    pub slots: Slots,
    /// Whether a `once` hold that has ended completed its run. Snapshots encode it separately from the event.
    #[serde(skip)]
    pub run: Option<Run>,
}

impl Event {
    /// The event's name in event streams.
    pub fn kind(&self) -> &'static str {
        match &self.what {
            EventKind::Queued => "queued",
            EventKind::Left(_) => "left",
            EventKind::Acquired { .. } => "acquired",
            EventKind::Changed { .. } => "changed",
            EventKind::Ended { cause, .. } => match cause {
                Cause::Expired | Cause::SessionExpired => "expired",
                Cause::Forced => "forced",
                Cause::HandedOver => "handed_over",
                _ => "released",
            },
        }
    }

    /// Why the hold or wait ended, or `None` for other events.
    pub fn cause(&self) -> Option<Cause> {
        match &self.what {
            EventKind::Left(cause) | EventKind::Ended { cause, .. } => Some(*cause),
            EventKind::Queued | EventKind::Acquired { .. } | EventKind::Changed { .. } => None,
        }
    }

    /// The queue time of a new hold; none for other events and for immediate grants.
    pub fn waited_ms(&self) -> Option<u64> {
        match self.what {
            EventKind::Acquired { waited_ms, .. } => waited_ms,
            EventKind::Queued | EventKind::Left(_) | EventKind::Ended { .. } | EventKind::Changed { .. } => {
                None
            }
        }
    }

    /// The hold's fence; none for an event about a wait.
    pub fn fence(&self) -> Option<Fence> {
        match &self.what {
            EventKind::Acquired { fence, .. }
            | EventKind::Ended { fence, .. }
            | EventKind::Changed { fence, .. } => Some(*fence),
            EventKind::Queued | EventKind::Left(_) => None,
        }
    }
}

impl EventKind {
    /// How the event changes the numbers of holders and waiters.
    pub fn change(&self) -> Change {
        let (holders, waiters) = match self {
            Self::Queued => (0, 1),
            Self::Left(_) => (0, -1),
            Self::Acquired { waited_ms: None, .. } => (1, 0),
            Self::Acquired { waited_ms: Some(_), .. } => (1, -1),
            Self::Ended { cause: Cause::Unclaimed, .. } => (-1, 1),
            Self::Ended { .. } => (-1, 0),
            Self::Changed { .. } => (0, 0),
        };
        Change { holders, waiters }
    }
}

/// The change of a lock's numbers of holders and waiters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    /// The change in the number of holders.
    pub holders: i64,
    /// The change in the number of waiters.
    pub waiters: i64,
}

/// The operator who forced a change, and the reason given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intervention {
    /// The operator's label.
    pub by: Owner,
    /// The reason that the operator gave.
    pub reason: Reason,
}

/// What can happen to an attempt. The order of the variants is the encoding: append, never insert or reorder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// The attempt joined the queue.
    Queued,
    /// The attempt left the queue without a grant.
    Left(Cause),
    /// The attempt acquired the lock.
    Acquired {
        /// The grant's fence.
        fence: Fence,
        /// The current TTL.
        ttl: Ttl,
        /// The remaining lease time, in milliseconds: the TTL, or what is left of the session.
        expires_in_ms: u64,
        /// The holder's metadata.
        metadata: Metadata,
        /// Whether the node must claim the grant before it answers the client. Of several locks granted together,
        /// only the first is claimed.
        from_queue: bool,
        /// As in [`crate::Grant`].
        max_left_ms: Option<u64>,
        /// The time spent in the queue, in milliseconds of cluster time, or `None` for an immediate grant. After
        /// [`Cause::Unclaimed`], the time still counts from when the attempt first joined the queue.
        waited_ms: Option<u64>,
    },
    /// The hold ended. After [`Cause::Unclaimed`], the attempt returns to its original queue position.
    Ended {
        /// The grant's fence.
        fence: Fence,
        /// How it ended.
        cause: Cause,
        /// How long it had been held, in milliseconds of cluster time.
        held_ms: u64,
    },
    /// Its holder replaced the metadata.
    Changed {
        /// The grant's fence.
        fence: Fence,
        /// The new metadata.
        metadata: Metadata,
    },
}
