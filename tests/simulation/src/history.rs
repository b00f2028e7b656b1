//! The history of calls, as the simulated clients saw it.

use std::sync::{Arc, Mutex};

use holdfast_core::{
    AttemptKey, Grant, HoldOptions, HolderSummary, LockName, Owner, Rejection, SessionRef, Share, Slots,
};
use holdfast_replica::runtime::env::NodeId;

use super::executor::Nanos;

/// What a client did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Acquire {
        wait_ms: u64,
    },
    Renew,
    Release,
    Read,
    SetLimit(u32),
    /// An operator ends the hold with this fence.
    ForceRelease(u64),
    /// An operator takes all waits of an owner out of the queue.
    ForceLeave,
    /// Changes an elected leader's value.
    Proclaim,
    /// Makes a candidate the next leader.
    HandOver,
    /// Renews a session. Recorded once for each hold that the session is known to have.
    RenewSession,
    /// Ends a session. Recorded once for each attempt that may belong to the session.
    EndSession,
}

/// The outcome of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CallResult {
    /// The attempt holds the lock with this fence, for this many more milliseconds, in these slots.
    Granted(u64, u64, Slots),
    Released(Option<u64>),
    /// The hold with this fence ends once its minimum hold is over.
    Releasing(Option<u64>),
    /// The holders with their shares and slots, and the owners of the waiters.
    Seen(Vec<(HolderSummary, Share, Slots)>, Vec<Owner>),
    LimitSet,
    Forced,
    Refused(Rejection),
    WaitTimeout,
    /// The request was not applied.
    NotDone,
    /// The request may have been applied.
    Unknown,
}

impl CallResult {
    pub(crate) fn granted(grant: Grant) -> Self {
        Self::Granted(grant.fence.0, grant.expires_in_ms, grant.slots)
    }
}

/// A history record, with timestamps in true time. A multi-lock request has one record per lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CallRecord {
    pub(crate) client: u64,
    pub(crate) node: NodeId,
    pub(crate) lock: u64,
    pub(crate) attempt: AttemptKey,
    /// The public label.
    pub(crate) owner: Owner,
    /// The session that keeps the hold, if any.
    pub(crate) session: Option<SessionRef>,
    /// The requested share. Only meaningful for an acquire.
    pub(crate) share: Share,
    pub(crate) action: Action,
    pub(crate) ttl_ms: u64,
    /// The hold options of an acquire.
    pub(crate) options: HoldOptions,
    pub(crate) invoked: Nanos,
    pub(crate) returned: Nanos,
    pub(crate) result: CallResult,
}

/// The calls of all clients.
pub(crate) type History = Arc<Mutex<Vec<CallRecord>>>;

/// An attempt's label: client, counter and part.
pub(crate) fn label(attempt: &AttemptKey) -> String {
    let number = |at: usize| u16::from_be_bytes([attempt.0[at], attempt.0[at + 1]]);
    let whole = format!("c{}-{}", number(0), number(2));
    match attempt.0[4] {
        0 => whole,
        part => format!("{whole}.{part}"),
    }
}

/// Whether this attempt is part of a multi-lock attempt.
pub(crate) fn is_part(attempt: &AttemptKey) -> bool {
    attempt.0[4] != 0
}

/// The label that several attempts of a client share.
pub(crate) fn client_label(client: u64) -> Owner {
    Owner::new(&format!("c{client}")).expect("a short label")
}

/// The name of a numbered lock.
pub(crate) fn name(lock: u64) -> LockName {
    LockName::new(&format!("lock-{lock}")).expect("a short name")
}
