//! A live session, and the tombstone of an ended one.

use serde::{Deserialize, Serialize};

use crate::events::cause::Cause;
use crate::locks::tombstone::Timestamped;
use crate::time::lease::LeaseSpan;
use crate::time::units::ClusterTime;
use crate::values::ids::{Fence, SessionKey};
use crate::values::owner::Owner;
use crate::values::text::LockName;

/// A live session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(crate) key: SessionKey,
    pub(crate) owner: Owner,
    pub(crate) span: LeaseSpan,
}

/// The tombstone of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EndedSession {
    pub(crate) key: SessionKey,
    pub(crate) cause: Cause,
    /// The number of locks that the session held.
    pub(crate) released: u64,
    pub(crate) at: ClusterTime,
}

impl Timestamped for EndedSession {
    fn at(&self) -> ClusterTime {
        self.at
    }
}

/// A hold of a session that an operator has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ForcedHold {
    pub(crate) lock: LockName,
    pub(crate) fence: Fence,
    pub(crate) at: ClusterTime,
}
