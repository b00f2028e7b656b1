//! ZooKeeper's lock recipe: each attempt creates a sequential node under the lock's path, and watches its
//! predecessor.

use std::time::Duration;

use holdfast_bench::{LockClient, Settings, Target, TargetError};
use zookeeper_client::{Acls, Client, CreateMode, LockOptions, LockPrefix};

use super::ensemble::{Ensemble, failed, read};

/// Servers whose clients queue.
#[derive(Clone, Debug)]
pub(crate) struct ZookeeperRecipe(pub(crate) Ensemble);

impl Target for ZookeeperRecipe {
    type Client = RecipeClient;

    fn name(&self) -> &str {
        "zookeeper, lock recipe"
    }

    async fn connect(&self, settings: Settings) -> Result<RecipeClient, TargetError> {
        let session = self.0.session(&settings).await?;
        Ok(RecipeClient { session, owner: settings.owner, path: String::new() })
    }
}

/// One client.
#[derive(Debug)]
pub(crate) struct RecipeClient {
    session: Client,
    owner: String,
    /// This client's node under the lock's path.
    path: String,
}

impl LockClient for RecipeClient {
    /// The recipe always waits; the deadline is the client's.
    async fn acquire(&mut self, name: &str, wait: Duration) -> Result<(), TargetError> {
        let folder = format!("/{name}");
        let prefix = LockPrefix::new_curator(&folder, "lock-").map_err(failed)?;
        let options = LockOptions::new(Acls::anyone_all())
            .with_ancestor_options(CreateMode::Persistent.with_acls(Acls::anyone_all()))
            .map_err(failed)?;
        let lock = self.session.lock(prefix, self.owner.as_bytes(), options);
        let lock = if wait.is_zero() {
            lock.await
        } else {
            let late = |_| TargetError::Refused("the wait is over".into());
            tokio::time::timeout(wait, lock).await.map_err(late)?
        };
        let lock = lock.map_err(failed)?;
        lock.lock_path().clone_into(&mut self.path);
        // Dropping it would delete the node in the background, where nobody measures it.
        std::mem::forget(lock);
        Ok(())
    }

    async fn renew(&mut self) -> Result<(), TargetError> {
        Err(TargetError::Refused("renewals are measured with the bare node".into()))
    }

    async fn read(&mut self) -> Result<(), TargetError> {
        read(&self.session, &self.path).await
    }

    async fn release(&mut self) -> Result<(), TargetError> {
        self.session.delete(&self.path, None).await.map_err(failed)
    }
}
