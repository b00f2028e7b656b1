//! A lock as a single ephemeral znode: the client that creates it holds the lock.

use std::time::Duration;

use holdfast_bench::{LockClient, Settings, Target, TargetError};
use zookeeper_client::{Acls, Client, CreateMode, Error};

use super::ensemble::{Ensemble, failed, read, renew};

/// A ZooKeeper ensemble whose clients lock by creating a znode. All waiters watch that znode.
#[derive(Clone, Debug)]
pub(crate) struct ZookeeperNode(pub(crate) Ensemble);

impl Target for ZookeeperNode {
    type Client = NodeClient;

    fn name(&self) -> &str {
        "zookeeper, bare node"
    }

    async fn connect(&self, settings: Settings) -> Result<NodeClient, TargetError> {
        Ok(NodeClient {
            session: self.0.session(&settings).await?,
            owner: settings.owner,
            path: String::new(),
        })
    }
}

#[derive(Debug)]
pub(crate) struct NodeClient {
    session: Client,
    owner: String,
    /// The node that was created last.
    path: String,
}

impl NodeClient {
    /// Tries again whenever the node has changed.
    async fn wait_for_lock(&self) -> Result<(), TargetError> {
        loop {
            if self.create().await? {
                return Ok(());
            }
            let (before, watcher) = self.session.check_and_watch_stat(&self.path).await.map_err(failed)?;
            if before.is_some() {
                watcher.changed().await;
            }
        }
    }

    /// Returns false if the node exists.
    async fn create(&self) -> Result<bool, TargetError> {
        let options = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
        match self.session.create(&self.path, self.owner.as_bytes(), &options).await {
            Ok(_) => Ok(true),
            Err(Error::NodeExists) => Ok(false),
            Err(error) => Err(failed(error)),
        }
    }
}

impl LockClient for NodeClient {
    async fn acquire(&mut self, name: &str, wait: Duration) -> Result<(), TargetError> {
        self.path = format!("/{name}");
        if wait.is_zero() {
            let held = || TargetError::Refused("the node is there".into());
            return self.create().await?.then_some(()).ok_or_else(held);
        }
        let late = |_| TargetError::Refused("the wait is over".into());
        tokio::time::timeout(wait, self.wait_for_lock()).await.map_err(late)?
    }

    async fn renew(&mut self) -> Result<(), TargetError> {
        renew(&self.session, &self.path).await
    }

    async fn read(&mut self) -> Result<(), TargetError> {
        read(&self.session, &self.path).await
    }

    async fn release(&mut self) -> Result<(), TargetError> {
        self.session.delete(&self.path, None).await.map_err(failed)
    }
}
