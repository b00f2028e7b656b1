//! Files that somebody has removed from the data folder while the node runs.
//!
//! The folder itself and the end of the log cannot be done without: the node stops. A snapshot, or an older part of the
//! log, is made superfluous by a new snapshot of what the node has in memory.

use std::sync::Arc;

use crate::raft::consensus::Consensus;
use crate::runtime::env::{DiskLane, DiskOp, Runtime};
use crate::runtime::local_node::LocalNode;
use crate::storage::disk::blocking;
use crate::storage::disk::run;
use crate::storage::log::LogFile;
use crate::storage::stores::Storage;

/// A file that the next start would look for in vain.
enum Missing {
    EndOfLog(String),
    /// Its entries are needed until a snapshot has them.
    Log(LogFile),
    Snapshot(String),
}

/// Detects files that were removed from the data folder.
pub(crate) struct MissingFiles<R: Runtime> {
    pub(crate) node: Arc<LocalNode>,
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) storage: Arc<Storage>,
    /// The file that was logged last.
    pub(crate) logged: Option<String>,
}

impl<R: Runtime> MissingFiles<R> {
    /// Looks whether the next start will find what it needs, and sees to it as far as that is possible.
    pub(crate) async fn check(&mut self) {
        if let Err(error) = blocking(&self.storage.disk, |disk| disk.check_place()).await {
            self.node.fail(error.to_string());
            return;
        }
        let Some(missing) = self.missing_file().await else {
            if let Some(file) = self.logged.take() {
                tracing::info!(file, "a new snapshot has what was in the file that was removed");
            }
            return;
        };
        let file = match &missing {
            Missing::EndOfLog(file) | Missing::Snapshot(file) => file.clone(),
            Missing::Log(part) => part.file.clone(),
        };
        if self.logged.as_ref() != Some(&file) {
            tracing::error!(file, "a file was removed from the data folder while this node runs");
            self.logged = Some(file);
        }
        match missing {
            // The sync finds that the file is gone, and closes the lane.
            Missing::EndOfLog(file) => {
                if let Err(error) = run(&*self.storage.disk, DiskLane::Log, vec![DiskOp::Sync { file }]).await
                {
                    self.node.fail(error.to_string());
                }
            }
            Missing::Log(LogFile { last_entry: Some(last), .. })
                if self.consensus.snapshots.newest().0 >= last =>
            {
                let _ = self.consensus.raft.trigger().purge_log(last).await; // Fails only when openraft has stopped.
            }
            Missing::Log(_) | Missing::Snapshot(_) => {
                let _ = self.consensus.raft.trigger().snapshot().await; // As above.
            }
        }
    }

    /// Only what is there before the folder is read and still counts afterwards can be missing in it.
    async fn missing_file(&self) -> Option<Missing> {
        let (snapshot, log) = (self.consensus.snapshots.newest_file(), self.storage.log.files());
        let files = blocking(&self.storage.disk, |disk| disk.list()).await.ok()?; // A process without descriptors cannot look, for instance.
        let is_gone = |file: &String| files.binary_search(file).is_err();
        let still = self.storage.log.files();
        if let Some(last) = log.last().filter(|last| is_gone(&last.file) && still.contains(last)) {
            return Some(Missing::EndOfLog(last.file.clone()));
        }
        let snapshot = snapshot
            .filter(|file| is_gone(file) && self.consensus.snapshots.newest_file().as_ref() == Some(file));
        let is_needed = |part: &LogFile| part.last_entry.is_some() && still.contains(part);
        let older = || log.into_iter().rev().find(|part| is_gone(&part.file) && is_needed(part));
        snapshot.map(Missing::Snapshot).or_else(|| older().map(Missing::Log))
    }
}
