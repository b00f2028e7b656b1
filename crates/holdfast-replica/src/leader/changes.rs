//! Types for membership changes and cluster version upgrades, which only the leader performs.

use holdfast_core::ClusterVersion;

use crate::network::messages::ChangeRefusal;
use crate::propose::error::RequestError;
use crate::runtime::env::NodeId;

/// Why a change failed or could not be confirmed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeFailure {
    /// The leader rejected the change.
    #[error(transparent)]
    Refused(#[from] ChangeRefusal),
    /// No leader responded.
    #[error(transparent)]
    RequestError(#[from] RequestError),
}

/// A node that requests to join the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joiner {
    /// Its id.
    pub node: NodeId,
    /// `HOST:PORT` of its peer listener.
    pub addr: String,
    /// The id of its data directory.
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
    /// The reasons why the upgrade is blocked. Empty if it is about to happen.
    pub waits_for: Vec<String>,
}
