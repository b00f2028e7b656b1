//! The identity that a node presents in a handshake.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};

use holdfast_core::{ClusterVersion, VersionRange};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::limits::SOFTWARE_LEN_MAX;
use crate::runtime::env::NodeId;

/// The identity that a node presents in a handshake.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hello {
    /// The cluster it belongs to; `None` before it has formed or joined one.
    pub cluster: Option<u128>,
    /// Its id within the cluster.
    pub node: NodeId,
    /// The random id of its data directory.
    pub storage: u128,
    /// The boot number, which counts how often the data directory has been opened.
    pub boot: u64,
    /// The versions that it supports.
    pub supported_versions: VersionRange,
    /// The cluster version that it knows. Meaningless without a cluster.
    pub version: ClusterVersion,
    /// The software version, for messages.
    pub software: String,
    /// The clusters that its cluster was restored from, nearest first. Older versions send none.
    pub ancestors: Vec<u128>,
    /// Its recent boots, the current one last. Older versions send none.
    pub boots: Vec<BootRecord>,
    /// Its last log index. Older versions send none.
    pub last_index: Option<u64>,
}

impl Hello {
    /// Its cluster with the ancestors.
    pub fn ancestry(&self) -> Option<ClusterAncestry> {
        self.cluster.map(|cluster| ClusterAncestry { cluster, ancestors: self.ancestors.clone() })
    }
}

/// A cluster, and the clusters that it was restored or recovered from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterAncestry {
    /// Its id.
    pub cluster: u128,
    /// The nearest first.
    pub ancestors: Vec<u128>,
}

/// The node already belongs to a different cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node already belongs to cluster {0:032x}")]
pub struct OtherClusterFormed(pub u128);

/// This node's identity, shared by transport and listener.
pub struct PeerIdentity {
    node: NodeId,
    storage: u128,
    boot: u64,
    software: String,
    supported_versions: VersionRange,
    version: AtomicU16,
    cluster: watch::Sender<Option<u128>>,
    /// The cluster whose leader is adding this node.
    joining: Mutex<Option<u128>>,
    connections: AtomicU64,
    /// Fills in the ancestors, the boots and the last log index.
    complete: Box<dyn Fn(Hello) -> Hello + Send + Sync>,
}

impl PeerIdentity {
    /// Creates the identity. Truncates the software version to [`SOFTWARE_LEN_MAX`] bytes.
    pub fn new(hello: Hello) -> Self {
        let Hello {
            cluster,
            node,
            storage,
            boot,
            supported_versions,
            version,
            mut software,
            ancestors,
            boots,
            ..
        } = hello;
        software.truncate(software.floor_char_boundary(SOFTWARE_LEN_MAX));
        Self {
            node,
            storage,
            boot,
            software,
            supported_versions,
            version: AtomicU16::new(version.0),
            cluster: watch::Sender::new(cluster),
            joining: Mutex::default(),
            connections: AtomicU64::new(0),
            complete: Box::new(move |hello| Hello {
                ancestors: ancestors.clone(),
                boots: boots.clone(),
                ..hello
            }),
        }
    }

    /// Takes the ancestors, the boots and the last log index from `complete` at each handshake.
    pub(crate) fn completed_by(self, complete: impl Fn(Hello) -> Hello + Send + Sync + 'static) -> Self {
        Self { complete: Box::new(complete), ..self }
    }

    /// This node's id.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// The cluster id and the boot number.
    pub fn standing(&self) -> (Option<u128>, u64) {
        (*self.cluster.borrow(), self.boot)
    }

    /// Sets the cluster that this node has formed or joined.
    ///
    /// Existing connections are closed, unless their peer named the same cluster.
    pub fn set_cluster(&self, cluster: u128) -> Result<(), OtherClusterFormed> {
        self.cluster.send_if_modified(|current| {
            let first = current.is_none();
            *current = Some(current.unwrap_or(cluster));
            first
        });
        match *self.cluster.borrow() {
            Some(other) if other != cluster => Err(OtherClusterFormed(other)),
            _ => Ok(()),
        }
    }

    /// Whether to accept entries from `cluster`. A node without a cluster binds itself to the first that asks.
    pub fn accepts_entries_of(&self, cluster: u128) -> bool {
        if let Some(own) = *self.cluster.borrow() {
            return own == cluster;
        }
        let mut joining = self.joining.lock().expect("the mutex is not poisoned");
        *joining.get_or_insert(cluster) == cluster
    }

    /// Raises the cluster version for new handshakes. Connected peers are members, and so support it.
    pub fn raise_version(&self, version: ClusterVersion) {
        self.version.fetch_max(version.0, Ordering::Relaxed);
    }

    /// The versions that this node supports.
    pub fn supported_versions(&self) -> VersionRange {
        self.supported_versions
    }

    /// The current handshake identity.
    pub fn hello(&self) -> Hello {
        (self.complete)(Hello {
            cluster: *self.cluster.borrow(),
            node: self.node,
            storage: self.storage,
            boot: self.boot,
            supported_versions: self.supported_versions,
            version: ClusterVersion(self.version.load(Ordering::Relaxed)),
            software: self.software.clone(),
            ..Hello::default()
        })
    }

    /// Numbers the connections that this node opens, so that a listener can tell an older one from a newer one.
    pub(super) fn next_connection(&self) -> u64 {
        self.connections.fetch_add(1, Ordering::Relaxed)
    }

    /// Resolves when this node joins a cluster after a handshake without one, unless the peer named that cluster.
    pub(super) async fn needs_new_handshake(&self, said: Option<u128>, theirs: Option<u128>) {
        let mut cluster = self.cluster.subscribe();
        let formed = cluster.wait_for(Option::is_some).await.map(|cluster| *cluster);
        let is_foreign = said.is_none() && formed.is_ok_and(|formed| formed != theirs);
        if !is_foreign {
            std::future::pending().await
        }
    }
}

/// One boot of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootRecord {
    /// The boot number, which increases each time the data directory is opened.
    pub boot: u64,
    /// A random number that tells copies apart. Older versions use 0.
    pub mark: u64,
}
