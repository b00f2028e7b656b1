//! What a node says of itself when it greets another.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};

use holdfast_core::{ClusterVersion, VersionRange};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::limits::SOFTWARE_LEN_MAX;
use crate::runtime::env::NodeId;

/// What a node says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hello {
    /// The cluster it belongs to; none before it has formed or joined one.
    pub cluster: Option<u128>,
    /// Its id within the cluster.
    pub node: NodeId,
    /// The random id of its data folder: another one under the same node id is another disk.
    pub storage: u128,
    /// How often that folder has been opened.
    pub boot: u64,
    /// The versions that it speaks.
    pub speaks: VersionRange,
    /// What its cluster is at, as far as it knows; means nothing while it has none.
    pub version: ClusterVersion,
    /// Version of its software, for people.
    pub software: String,
    /// The clusters that its own was made of, the nearest first. Empty from programs that do not say.
    pub ancestors: Vec<u128>,
    /// The last times that its folder was opened, this time last. Empty from programs that do not say.
    pub boots: Vec<BootRecord>,
    /// Index of the last entry in its log; none from programs that do not say.
    pub last_index: Option<u64>,
}

impl Hello {
    /// Its cluster and those before.
    pub fn ancestry(&self) -> Option<ClusterAncestry> {
        self.cluster.map(|cluster| ClusterAncestry { cluster, ancestors: self.ancestors.clone() })
    }
}

/// A cluster, and the ones that it was made of by a restore or a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterAncestry {
    /// Its id.
    pub cluster: u128,
    /// The nearest first.
    pub ancestors: Vec<u128>,
}

/// A node belongs to one cluster for ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node belongs to cluster {0:032x} already")]
pub struct OtherClusterFormed(pub u128);

/// Who this node is. Shared by the calling and the answering side.
pub struct PeerIdentity {
    node: NodeId,
    storage: u128,
    boot: u64,
    software: String,
    speaks: VersionRange,
    version: AtomicU16,
    cluster: watch::Sender<Option<u128>>,
    /// The cluster whose leader lets this node in, until it belongs to it.
    joining: Mutex<Option<u128>>,
    connections: AtomicU64,
    /// Fills in the ancestors, the boots and the last log index.
    complete: Box<dyn Fn(Hello) -> Hello + Send + Sync>,
}

impl PeerIdentity {
    /// Who says this of himself. A software version over [`SOFTWARE_LEN_MAX`] bytes is cut.
    pub fn new(hello: Hello) -> Self {
        let Hello { cluster, node, storage, boot, speaks, version, mut software, ancestors, boots, .. } =
            hello;
        software.truncate(software.floor_char_boundary(SOFTWARE_LEN_MAX));
        Self {
            node,
            storage,
            boot,
            software,
            speaks,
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

    /// The cluster that it belongs to, and how often its folder has been opened.
    pub fn standing(&self) -> (Option<u128>, u64) {
        (*self.cluster.borrow(), self.boot)
    }

    /// Sets the cluster that this node has formed or joined.
    ///
    /// Connections that were greeted without one are closed and made anew, but for those to peers that had named
    /// this very cluster.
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

    /// Whether entries may be taken from a node of this cluster. A node without one takes them from the first cluster that
    /// sends any, and from no other.
    pub fn accepts_entries_of(&self, cluster: u128) -> bool {
        if let Some(own) = *self.cluster.borrow() {
            return own == cluster;
        }
        let mut joining = self.joining.lock().expect("nothing panics with this lock held");
        *joining.get_or_insert(cluster) == cluster
    }

    /// Sets what the cluster is at. Counts for connections that are greeted from now on: whoever is connected already has
    /// been a member when the version rose, and speaks it.
    pub fn raise_version(&self, version: ClusterVersion) {
        self.version.fetch_max(version.0, Ordering::Relaxed);
    }

    /// The versions that this node speaks.
    pub fn speaks(&self) -> VersionRange {
        self.speaks
    }

    /// What this node says of itself now.
    pub fn hello(&self) -> Hello {
        (self.complete)(Hello {
            cluster: *self.cluster.borrow(),
            node: self.node,
            storage: self.storage,
            boot: self.boot,
            speaks: self.speaks,
            version: ClusterVersion(self.version.load(Ordering::Relaxed)),
            software: self.software.clone(),
            ..Hello::default()
        })
    }

    /// Numbers the connections that this node opens, so that a listener can tell an older one from a newer one.
    pub(super) fn next_connection(&self) -> u64 {
        self.connections.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns once a connection that was greeted as `said` must be greeted again, since this node has become part
    /// of a cluster that the peer, who named `theirs`, may not belong to.
    pub(super) async fn needs_new_handshake(&self, said: Option<u128>, theirs: Option<u128>) {
        let mut cluster = self.cluster.subscribe();
        let formed = cluster.wait_for(Option::is_some).await.map(|cluster| *cluster);
        let is_stranger = said.is_none() && formed.is_ok_and(|formed| formed != theirs);
        if !is_stranger {
            std::future::pending().await
        }
    }
}

/// One start of a node with its folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootRecord {
    /// How often the folder had been opened by then, this time included.
    pub boot: u64,
    /// Drawn at random; 0 from programs that draw none.
    pub mark: u64,
}
