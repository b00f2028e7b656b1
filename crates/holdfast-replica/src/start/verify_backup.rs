//! Checks a backup by loading it in the same way as a restore, without writing anything.

use std::io::Read;

use holdfast_core::ClusterVersion;

use crate::start::restore;
use crate::storage::backup::format::{BadBackup, Summary};

/// What an intact backup contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupContents {
    /// The backup's header and size.
    pub summary: Summary,
    /// The cluster version that a binary must support to restore the backup.
    pub cluster_version: ClusterVersion,
    /// The number of locks that are held.
    pub locks_held: u64,
    /// The number of waiters.
    pub waiters: u64,
    /// The number of open sessions.
    pub sessions: u64,
    /// The number of completed `once` runs.
    pub completed_runs: u64,
    /// The number of Redis keys in all databases.
    pub redis_keys: u64,
    /// The revision of the access policy, or 0 if there is none.
    pub access_revision: u64,
}

/// Loads a whole backup into memory, and counts its contents.
///
/// # Errors
/// If a restore would reject the backup.
pub fn verify(source: impl Read) -> Result<BackupContents, BadBackup> {
    let (header, bytes, table) = restore::read(source)?;
    let (locks_held, waiters) = table.counts();
    Ok(BackupContents {
        summary: Summary { header, bytes },
        cluster_version: table.version(),
        locks_held,
        waiters,
        sessions: table.sessions_len(),
        completed_runs: table.completed_runs_len(),
        redis_keys: table.key_usage().keys,
        access_revision: table.access().revision,
    })
}
