//! The steps after each start: catch up, learn the cluster id, register the data directory.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_core::{ClusterId, ClusterVersion, Op, Rejection, StorageId};

use crate::network::PeerIdentity;
use crate::requests::components::Components;
use crate::requests::replica::Replica;
use crate::runtime::directory_refusal::DirectoryRefusal;
use crate::runtime::env::{Runtime, random_u128};
use crate::runtime::settings::CALL_TIMEOUT;
use crate::storage::identity::Identity;

impl<R: Runtime> Components<R> {
    /// Waits for recovery, stores the cluster id and registers the data directory. Then keeps the stored version current.
    pub(crate) async fn complete_start(self: Arc<Self>, mut identity: Identity) {
        while self.consensus.raft.wait_for_recovery(Some(Duration::from_secs(60))).await.is_err() {
            if self.consensus.failure().is_some() {
                std::future::pending::<()>().await;
            }
        }
        self.node.has_recovered.set(true);

        let cluster = self.find_cluster().await;
        if let Err(error) = identity.set_cluster_id(&*self.storage.disk, &cluster.to_string()).await {
            self.node.fail(error.to_string());
            return;
        }
        self.housekeeper.update_node_store().await; // A cluster begins with a snapshot.
        if self.register(StorageId(identity.storage_id)).await {
            self.node.is_registered.store(true, Ordering::Relaxed);
            self.save_version(&mut identity).await;
        }
    }

    /// Waits for the cluster id. The leader proposes one if there is none.
    async fn find_cluster(&self) -> ClusterId {
        let mut progress = self.effects.progress.watch();
        loop {
            if let Some(cluster) = progress.take().cluster {
                return cluster;
            }
            if self.consensus.leadership.leading().is_some() {
                let found = Op::InitClusterId { cluster: ClusterId(random_u128::<R>()) };
                let _ = self.proposals.propose(&found, CALL_TIMEOUT).await; // The loop retries.
            }
            let pause = R::sleep(Duration::from_millis(100));
            R::select2(progress.changed(), pause).await;
        }
    }

    /// Registers the data directory. Stops the node and returns false if its id belongs to another directory.
    async fn register(&self, storage: StorageId) -> bool {
        let register = Op::Register { node: self.node.id, storage };
        loop {
            let known = self.consensus.storage_of(self.node.id);
            if known == Some(storage) {
                return true;
            }
            match self.proposals.propose(&register, CALL_TIMEOUT).await {
                Ok(Ok(_)) => return true,
                Ok(Err(Rejection::ForeignStorage)) => {
                    let cause = format!("node id {} belongs to another data directory", self.node.id);
                    self.node.refuse_directory(DirectoryRefusal::ByMember(cause));
                    return false;
                }
                Ok(Err(_)) | Err(_) => R::sleep(Duration::from_millis(200)).await,
            }
        }
    }

    /// Writes each new cluster version to the identity file, which a start checks first.
    pub(crate) async fn save_version(&self, identity: &mut Identity) {
        loop {
            let known = identity.version;
            let version = self.effects.version.wait_for(|version| *version > known).await;
            if let Err(error) = identity.raise_version(&*self.storage.disk, version).await {
                self.node.fail(error.to_string());
                return;
            }
        }
    }
}

impl<R: Runtime> Replica<R> {
    /// Keeps the cluster id and the cluster version in `identity` up to date. Never returns.
    pub async fn update_identity(&self, identity: &PeerIdentity) {
        let formed = async {
            if let Err(error) = identity.set_cluster(self.formed().await.0) {
                self.0.node.fail(error.to_string());
            }
            std::future::pending::<()>().await;
        };
        let raised = async {
            let mut version = ClusterVersion::FIRST;
            loop {
                identity.raise_version(version);
                version = self.0.effects.version.wait_for(|now| *now > version).await;
            }
        };
        R::select2(formed, raised).await;
    }
}
