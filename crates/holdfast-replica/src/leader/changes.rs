//! The terms of the changes that only the leader makes: of the members, and of the cluster version.

use holdfast_core::ClusterVersion;

use crate::network::messages::ChangeRefusal;
use crate::propose::error::Unanswered;
use crate::runtime::env::NodeId;

/// Why a change was not made, as far as is known.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeFailure {
    /// The leader refused it.
    #[error(transparent)]
    Refused(#[from] ChangeRefusal),
    /// No leader answered.
    #[error(transparent)]
    Unanswered(#[from] Unanswered),
}

/// A node that wants to be a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joiner {
    /// Its id.
    pub node: NodeId,
    /// `HOST:PORT` of its peer listener.
    pub addr: String,
    /// Its data directory.
    pub storage: holdfast_core::StorageId,
}

/// When a learner asks to become a voter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Promotion {
    /// As soon as it has caught up.
    #[default]
    WhenCaughtUp,
    /// Never.
    Never,
}

/// A pending raise of the cluster version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The newest version that any member supports.
    pub to: ClusterVersion,
    /// Messages that say what blocks it. Empty if it is imminent.
    pub waits_for: Vec<String>,
}
