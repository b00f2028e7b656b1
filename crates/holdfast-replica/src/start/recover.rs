//! Creates a single-node cluster from one node's data directory, after the quorum was permanently lost.
//!
//! The new state is written to a subdirectory and replaces the old one with one rename. The next start finishes a
//! recovery that was interrupted after that rename.

mod findings;
mod replay;
mod survivor;
mod switch;

use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use openraft_rt_tokio::TokioRuntime;

pub use self::findings::{Findings, RecoverError, Recovered};
pub use self::survivor::Survivor;
pub(crate) use self::switch::finish;
pub use self::switch::has_no_state;
use crate::runtime::env::{Disk, NodeId};
use crate::storage::disk::DirectoryDisk;
use crate::storage::node_store::read_high_water_mark;

/// A data directory that was inspected. It stays locked until this is dropped.
pub struct Recovery {
    survivor: Survivor,
    disk: Arc<DirectoryDisk>,
}

impl std::fmt::Debug for Recovery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Recovery").field(self.findings()).finish()
    }
}

impl Recovery {
    /// Reads the data directory and probes the other voters, for at most 2 s after their DNS lookups. Changes nothing,
    /// except that it finishes an interrupted recovery.
    ///
    /// # Errors
    /// If there is nothing to recover from, or a process uses the data directory.
    pub async fn inspect(directory: &Path, node_id: NodeId) -> Result<Self, RecoverError> {
        if !directory.is_dir() {
            return Err(RecoverError::Refused(format!("there is no data directory {}", directory.display())));
        }
        let disk = Arc::new(DirectoryDisk::open(directory)?);
        finish(directory).map_err(|source| RecoverError::Io { directory: directory.to_owned(), source })?;
        let mut survivor =
            Survivor::read(disk.clone(), directory, node_id, read_high_water_mark(directory)).await?;
        survivor.probe().await;
        Ok(Self { survivor, disk })
    }

    /// What the inspection found.
    pub fn findings(&self) -> &Findings {
        &self.survivor.findings
    }

    /// Makes the node the only member of a new cluster.
    ///
    /// # Errors
    /// If another voter may be alive, the disk fails, or there are no fences left.
    pub async fn carry_out(self) -> Result<Recovered, RecoverError> {
        let directory = self.survivor.directory.clone();
        let io = |source| RecoverError::Io { directory: directory.clone(), source };
        let subdirectory =
            || Ok(Arc::new(DirectoryDisk::open(&switch::begin(&directory).map_err(io)?)?) as Arc<dyn Disk>);
        let recovered = self.survivor.recover::<TokioRuntime>(wall_clock(), subdirectory).await?;
        switch::commit(&directory).map_err(io)?;
        finish(&directory).map_err(io)?;
        drop(self.disk);
        Ok(recovered)
    }
}

fn wall_clock() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
