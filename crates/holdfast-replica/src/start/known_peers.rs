//! Admits peers according to the replicated state and the data directory.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};

use holdfast_core::StorageId;

use crate::network::{ClusterAncestry, Hello, PeerDirectory, Refusal, RefusalReason};
use crate::requests::components::Components;
use crate::requests::replica::Replica;
use crate::runtime::directory_refusal::DirectoryRefusal;
use crate::runtime::env::{NodeId, Runtime};
use crate::start::open::DataDir;

/// Checks the storage ids and boots of peers.
pub struct KnownPeers<R: Runtime> {
    /// Registrations found in the log at start, applied or not.
    from_log: Arc<BTreeMap<NodeId, StorageId>>,
    /// Set once the replica has started.
    replica: Arc<OnceLock<Weak<Components<R>>>>,
}

impl<R: Runtime> Clone for KnownPeers<R> {
    fn clone(&self) -> Self {
        Self { from_log: self.from_log.clone(), replica: self.replica.clone() }
    }
}

impl<R: Runtime> KnownPeers<R> {
    /// Creates the directory before the replica starts.
    pub fn new(directory: &DataDir) -> Self {
        Self { from_log: Arc::new(directory.registered.clone()), replica: Arc::default() }
    }

    /// Uses the replica's applied state from now on.
    pub fn follow(&self, replica: &Replica<R>) {
        let _ = self.replica.set(Arc::downgrade(&replica.0)); // There is one replica for each directory.
    }

    fn inner(&self) -> Option<Arc<Components<R>>> {
        self.replica.get().and_then(Weak::upgrade)
    }

    fn registered_storage(&self, node: NodeId) -> Option<StorageId> {
        let applied = self.inner().and_then(|inner| inner.consensus.storage_of(node));
        applied.or_else(|| self.from_log.get(&node).copied())
    }
}

impl<R: Runtime> PeerDirectory for KnownPeers<R> {
    fn check(&self, hello: &Hello) -> Result<(), Refusal> {
        let known = self.registered_storage(hello.node);
        if let Some(storage) = known.filter(|storage| storage.0 != hello.storage) {
            return Err(Refusal::new(
                RefusalReason::OtherStorage,
                format!(
                    "node {} has registered another data directory ({storage}): remove the node from the \
                     cluster, then rejoin it with an id that was never used",
                    hello.node
                ),
            ));
        }
        let Some(inner) = self.inner() else { return Ok(()) };
        if inner.consensus.was_removed(hello.node) {
            return Err(Refusal::new(
                RefusalReason::NotMember,
                format!("node {} was removed from the cluster, and its id cannot be reused", hello.node),
            ));
        }
        if known.is_some() { inner.boots.check_boot(hello) } else { Ok(()) }
    }

    fn is_member(&self, hello: &Hello) -> bool {
        self.registered_storage(hello.node).is_some_and(|storage| storage.0 == hello.storage)
    }

    fn has_member(&self, node: NodeId) -> bool {
        self.inner().is_some_and(|inner| inner.consensus.membership().addr(node).is_some())
    }

    fn on_dialled(&self, hello: &Hello) {
        if let Some(inner) = self.inner() {
            inner.boots.note_dialled(hello);
        }
    }

    fn on_other_cluster(&self, node: NodeId, ancestry: &ClusterAncestry) {
        if let Some(inner) = self.inner() {
            inner.other_clusters.note_other_cluster(node, ancestry);
        }
    }

    fn on_inquiry(&self, hello: &Hello) {
        if let Some(inner) = self.inner() {
            inner.other_clusters.note_inquiry(hello);
        }
    }

    fn on_refused(&self, reason: Option<RefusalReason>, text: &str) {
        let Some(inner) = self.inner() else { return };
        let has_cluster =
            inner.node.cluster_at_start.is_some() || inner.effects.progress.get().cluster.is_some();
        match reason {
            Some(RefusalReason::NotMember) => inner.node.note_removal(),
            // Without a cluster of its own, the refusal may come from an unrelated one.
            Some(RefusalReason::Outdated) if has_cluster => inner.node.fail(text),
            _ => {}
        }
    }

    fn on_directory_refused(&self, text: &str) {
        if let Some(inner) = self.inner() {
            inner.node.refuse_directory(DirectoryRefusal::parse(text));
        }
    }

    fn outdated(&self, text: &str) {
        if let Some(inner) = self.inner() {
            inner.node.fail(text);
        }
    }
}
