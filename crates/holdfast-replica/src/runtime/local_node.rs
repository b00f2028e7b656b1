//! The local node: its fixed properties and its lifecycle.

use std::sync::atomic::AtomicBool;

use holdfast_core::{ClusterVersion, StorageId, VersionRange};

use crate::runtime::directory_refusal::DirectoryRefusal;
use crate::runtime::env::NodeId;
use crate::runtime::settings::Timing;
use crate::runtime::watch::Watched;

/// The properties and lifecycle flags of this node.
pub(crate) struct LocalNode {
    pub(crate) id: NodeId,
    /// How often the data directory has been opened.
    pub(crate) boot: u32,
    pub(crate) storage: StorageId,
    pub(crate) cluster_at_start: Option<String>,
    pub(crate) client_url: String,
    pub(crate) version: String,
    /// The cluster versions that this binary supports.
    pub(crate) supported_versions: VersionRange,
    /// The operator's cap on the cluster version. The node still works in a cluster that is above it.
    pub(crate) max_cluster_version: Option<ClusterVersion>,
    pub(crate) timing: Timing,
    /// The lock table's memory budget, or `None` if it is turned off.
    pub(crate) table_bytes_max: Watched<Option<u64>>,
    pub(crate) leader_priority: i32,
    /// Unix time in milliseconds. It dates events, seeds the fence counter and sets Redis `TIME`, but times no lease.
    pub(crate) wall_clock: fn() -> u64,
    /// The state machine has applied at least as much as before the restart.
    pub(crate) has_recovered: Watched<bool>,
    /// The cluster has an id, and has registered this node's data directory.
    pub(crate) is_registered: AtomicBool,
    /// The node tells its peers that it is shutting down. It may still serve.
    pub(crate) is_leaving: Watched<bool>,
    /// New calls are refused, and waiting calls are told to retry at another node.
    pub(crate) is_draining: Watched<bool>,
    /// The message for the operator, once the node knows that it was removed from the cluster.
    pub(crate) removed: Watched<Option<String>>,
    /// Why this data directory can never take part in its cluster again.
    pub(crate) refusal: Watched<Option<DirectoryRefusal>>,
    /// Why the node must stop.
    pub(crate) failure: Watched<Option<String>>,
}

impl LocalNode {
    /// The highest version that this node lets the cluster be founded at, or raised to.
    pub(crate) fn highest_version(&self) -> ClusterVersion {
        let newest = self.supported_versions.newest;
        self.max_cluster_version.map_or(newest, |cap| cap.min(newest))
    }

    /// Stops the node. The first reason is kept.
    pub(crate) fn fail(&self, why: impl Into<String>) {
        self.failure.change(|failure| failure.is_none() && failure.replace(why.into()).is_none());
    }

    /// Takes the data directory out of service permanently. Only its own cluster may cause this. The first reason is kept.
    pub(crate) fn refuse_directory(&self, why: DirectoryRefusal) {
        self.refusal.change(|refusal| refusal.is_none() && refusal.replace(why).is_none());
        self.is_draining.set(true);
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.refusal.get().is_some()
    }

    /// The message for the operator, if this node has diverged from its cluster.
    pub(crate) fn divergence(&self) -> Option<String> {
        self.refusal.get().filter(DirectoryRefusal::is_divergence).map(|refusal| refusal.to_string())
    }

    pub(crate) async fn drained(&self) {
        self.is_draining.wait_for(|draining| *draining).await;
    }

    /// Records and logs that this node was removed from the cluster.
    pub(crate) fn note_removal(&self) {
        let why = format!(
            "node {} was removed from the cluster. Stop it; its data directory can no longer be used. To \
             add the machine again, start it with an empty data directory, an id that was never used, and \
             --join",
            self.id
        );
        // A node that has diverged may have the only intact data, so its own advice stays.
        if self.removed.get().is_none() && !self.is_refused() {
            tracing::error!("{why}");
            self.removed.set(Some(why));
        }
    }
}
