//! Why a call failed.

use holdfast_core::{ClusterVersion, Rejection};

/// Why there is no answer from the rules.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unanswered {
    /// Nothing was done, and it is safe to repeat.
    #[error("no leader with a majority is known: {0}")]
    NoLeader(String),
    /// It may or may not have been done, or may still be.
    #[error("the outcome is unknown: {0}")]
    UnknownOutcome(String),
    /// This node is closing; nothing was done.
    #[error("this node is shutting down")]
    Closing,
    /// It needs a newer version of the cluster than it is at; nothing was done.
    #[error("the cluster is at version {at}, and this needs version {needs}")]
    UpgradePending {
        /// What the cluster is at.
        at: ClusterVersion,
        /// The version that has brought what was asked for.
        needs: ClusterVersion,
    },
    /// The disk is nearly full: nothing that needs more of it is taken.
    #[error("this cluster is short of disk space: {0}")]
    NoSpace(String),
}

/// What came of a call: rejected by the rules, or not answered at all.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallFailure {
    /// The rules said no; replicated.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// Nobody said anything.
    #[error(transparent)]
    Unanswered(#[from] Unanswered),
}
