//! Why a call failed.

use holdfast_core::{ClusterVersion, Rejection, format_bytes};

use crate::runtime::env::NodeId;
use crate::runtime::metrics::Metrics;
use crate::runtime::overload::Overload;

/// Why a call got no outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// No leader is available. The request had no effect, and is safe to retry.
    #[error("no leader is available: {0}")]
    NoLeader(String),
    /// The request may have been applied, or may be applied later.
    #[error("the outcome is unknown: {0}")]
    UnknownOutcome(String),
    /// This node is shutting down. The request had no effect.
    #[error("this node is shutting down")]
    Closing,
    /// The request needs a newer cluster version, and had no effect.
    #[error("the cluster is at version {at}, but this request needs version {needs}")]
    UpgradePending {
        /// The cluster version that this node has applied.
        at: ClusterVersion,
        /// The required version.
        needs: ClusterVersion,
    },
    /// The disk is nearly full. The request had no effect.
    #[error("this cluster is low on disk space: {0}")]
    NoSpace(String),
    /// The lock table has reached its memory budget. The request had no effect.
    #[error(
        "this cluster is low on memory: the lock table has reached the budget of node {node}, which is {}",
        format_bytes(*budget_bytes)
    )]
    TableFull {
        /// The node with the smallest budget.
        node: NodeId,
        /// Its budget.
        budget_bytes: u64,
    },
    /// The node is overloaded. The request had no effect, and is safe to retry.
    #[error("this node is overloaded: {0}")]
    Overloaded(Overload),
}

impl RequestError {
    /// Creates an overload error, and counts it in the metrics.
    pub(crate) fn overloaded(overload: Overload, metrics: &Metrics) -> Self {
        metrics.count_overload(overload);
        Self::Overloaded(overload)
    }
}

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallFailure {
    /// The state machine rejected the command. All replicas reach the same decision.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The command got no outcome from the state machine.
    #[error(transparent)]
    RequestError(#[from] RequestError),
}
