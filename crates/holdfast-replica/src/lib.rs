//! One member of a cluster.
//!
//! A server calls [`requests::Replica`]. [`start::open()`] starts one on tokio, a data directory and TCP. The simulation runs
//! the same code with its own implementations of the traits in [`runtime::env`].
//!
//! Each layer imports only those after it: `start`, `requests`, `maintenance`, `membership`, `leader`, `propose`,
//! `apply`, `raft`, `storage`, `network`, `runtime`.

pub mod apply;
pub mod leader;
mod maintenance;
mod membership;
#[allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "uses the operating system directly")]
pub mod network;
mod propose;
pub mod raft;
pub mod requests;
pub mod runtime;
pub mod start;
pub mod storage;

/// Backup, restore and recovery, re-exported from the layers that implement them.
pub mod backup {
    pub use crate::network::{ProbeResult, SignOfLife, UncheckedNode};
    pub use crate::requests::backup::{BACKUPS_AT_ONCE_MAX, Backup, BackupFailure};
    pub use crate::start::recover::{Findings, RecoverError, Recovered, Recovery, Survivor, has_no_state};
    pub use crate::start::restore::{
        RestoreError, RestoreOptions, Restored, RestoredHolds, restore, restore_onto,
    };
    pub use crate::start::verify_backup::{BackupContents, verify};
    pub use crate::storage::backup::file::{NewFile, check_file};
    pub use crate::storage::backup::format::{BACKUP_FORMAT, BackupHeader, BadBackup, Summary};
    pub use crate::storage::backup::stream::Stream;
}
