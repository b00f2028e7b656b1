//! An attempt that waits for a lock.

use serde::{Deserialize, Serialize};

use crate::locks::origins::Origins;
use crate::time::hold_options::HoldOptions;
use crate::time::lease::LeaseRequest;
use crate::time::units::ClusterTime;
use crate::values::ids::{AttemptKey, Ticket};
use crate::values::owner::Owner;
use crate::values::share::Share;
use crate::values::text::Metadata;

/// An attempt that waits for a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waiter {
    pub(crate) ticket: Ticket,
    pub(crate) key: AttemptKey,
    pub(crate) owner: Owner,
    pub(crate) requested: LeaseRequest,
    pub(crate) waiting: Waiting,
    pub(crate) share: Share,
    pub(crate) origins: Origins,
    pub(crate) metadata: Metadata,
    pub(crate) options: Option<Box<HoldOptions>>,
}

/// A wait, as it is kept while the attempt is queued or its grant is unclaimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waiting {
    pub(crate) since: ClusterTime,
    pub(crate) until: ClusterTime,
    /// Snapshots encode it separately from the lock.
    #[serde(skip)]
    pub(crate) kind: WaitKind,
}

/// What an attempt waits for, which decides whether deadlock detection considers the wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WaitKind {
    /// A lock. The owner is assumed to keep its other locks until it gets this one.
    #[default]
    Lock,
    /// The leadership of an election. A standby does not block its owner.
    Campaign,
}
