//! Backups: the whole replicated state in one file, from any member, while it serves; and new clusters made of them.
//!
//! A backup is consistent and no older than the request for it. Taking one costs the apply loop as much as a look does:
//! the state is a persistent map, whose copy is written out at leisure, a piece at a time.

use bytes::Bytes;
use holdfast_core::{ClusterId, SnapshotView};
use tokio::sync::OwnedSemaphorePermit;

use crate::propose::error::Unanswered;
use crate::requests::replica::Replica;
use crate::runtime::env::{Runtime, random_u128};
use crate::storage::backup::format::{Heading, HeadingBytes, Sum};
use crate::storage::snapshot_files::CHUNK_LEN_MAX;

/// So many are taken at the same time at one node: each keeps what has changed since it began in memory twice.
pub const BACKUPS_AT_ONCE_MAX: usize = 2;

/// Why there is no backup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupFailure {
    /// The node is taking as many as it takes at the same time.
    #[error("this node takes {BACKUPS_AT_ONCE_MAX} backups already")]
    Busy,
    /// The node cannot find out how far the cluster is.
    #[error(transparent)]
    Unanswered(#[from] Unanswered),
}

/// A backup on its way out. It counts as being taken until it is dropped.
#[derive(Debug)]
pub struct Backup {
    heading: Heading,
    view: SnapshotView,
    /// What is cut off the next pieces of the state.
    rest: Bytes,
    sum: Sum,
    stage: Stage,
    _room: OwnedSemaphorePermit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Heading,
    Chunks,
    End,
}

impl Backup {
    /// What it is a backup of.
    pub fn heading(&self) -> &Heading {
        &self.heading
    }

    /// The next bytes of the file, about 256 KiB; none after the last. Takes about a millisecond of work.
    pub fn next_piece(&mut self) -> Option<Bytes> {
        match self.stage {
            Stage::Heading => {
                self.stage = Stage::Chunks;
                let HeadingBytes { bytes, crc } = self.heading.encode();
                self.sum = Sum::behind(crc);
                Some(bytes)
            }
            Stage::Chunks => {
                if self.rest.is_empty() {
                    self.rest = self.view.next_piece().map(Bytes::from).unwrap_or_default();
                }
                if self.rest.is_empty() {
                    self.stage = Stage::End;
                    return Some(self.sum.trailer());
                }
                let chunk = self.rest.split_to(self.rest.len().min(CHUNK_LEN_MAX));
                Some(self.sum.chunk(&chunk))
            }
            Stage::End => None,
        }
    }
}

impl<R: Runtime> Replica<R> {
    /// Begins a backup of the state as it is now: it has every change that was answered before.
    ///
    /// # Errors
    /// [`BackupFailure::Busy`]; or if this node cannot find out how far the cluster is.
    pub async fn backup(&self) -> Result<Backup, BackupFailure> {
        let inner = &self.0;
        inner.check_open()?;
        let room = inner.backups.clone().try_acquire_owned().map_err(|_| BackupFailure::Busy)?;
        inner.read_now().await?;
        let taken_unix_ms = (inner.node.wall_clock)();
        let (position, view, last_fence, cluster) = inner.consensus.machine.read(|state| {
            let table = &state.table;
            (state.position(), table.snapshot(), table.last_fence(), table.cluster())
        });
        let not_born = || Unanswered::NoLeader("the cluster has no identity yet".into());
        let cluster: ClusterId = cluster.ok_or_else(not_born)?;
        let heading = Heading {
            id: random_u128::<R>(),
            cluster,
            applied_index: position.index,
            term: position.term,
            taken_unix_ms,
            last_fence,
            node: inner.node.id,
            version: inner.node.version.clone(),
        };
        Ok(Backup {
            heading,
            view,
            rest: Bytes::new(),
            sum: Sum::default(),
            stage: Stage::Heading,
            _room: room,
        })
    }
}
