//! Takes a backup of the replicated state on any running member.
//!
//! A backup is a linearizable read. It clones a persistent map and encodes the clone piece by piece.

use bytes::Bytes;
use holdfast_core::{ClusterId, SnapshotView};
use tokio::sync::OwnedSemaphorePermit;

use crate::propose::error::RequestError;
use crate::requests::replica::Replica;
use crate::runtime::env::{Runtime, random_u128};
use crate::storage::backup::format::{BackupHeader, HeaderBytes, Sum};
use crate::storage::snapshot_files::CHUNK_LEN_MAX;

/// Concurrent backups at one node. Each keeps an old version of the state in memory.
pub const BACKUPS_AT_ONCE_MAX: usize = 2;

/// Why a backup could not be started.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupFailure {
    /// The limit of concurrent backups is reached.
    #[error("this node is already taking {BACKUPS_AT_ONCE_MAX} backups")]
    Busy,
    /// The node could not get a read index.
    #[error(transparent)]
    RequestError(#[from] RequestError),
}

/// A backup in progress. It counts towards the limit until it is dropped.
#[derive(Debug)]
pub struct Backup {
    header: BackupHeader,
    view: SnapshotView,
    /// Encoded state that has not been returned yet.
    rest: Bytes,
    sum: Sum,
    stage: Stage,
    _room: OwnedSemaphorePermit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    BackupHeader,
    Chunks,
    End,
}

impl Backup {
    /// The backup's header.
    pub fn header(&self) -> &BackupHeader {
        &self.header
    }

    /// The next bytes of the file, about 256 KiB; `None` after the last. Takes about a millisecond of work.
    pub fn next_piece(&mut self) -> Option<Bytes> {
        match self.stage {
            Stage::BackupHeader => {
                self.stage = Stage::Chunks;
                let HeaderBytes { bytes, crc } = self.header.encode();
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
    /// Starts a backup that includes every write acknowledged before this call.
    ///
    /// # Errors
    /// [`BackupFailure::Busy`], or if the node cannot get a read index.
    pub async fn backup(&self) -> Result<Backup, BackupFailure> {
        let inner = &self.0;
        inner.check_serving()?;
        let room = inner.backups.clone().try_acquire_owned().map_err(|_| BackupFailure::Busy)?;
        inner.read_now().await?;
        let taken_unix_ms = (inner.node.wall_clock)();
        let (position, view, last_fence, cluster) = inner.consensus.machine.read(|state| {
            let table = &state.table;
            (state.position(), table.snapshot(), table.last_fence(), table.cluster())
        });
        let not_founded = || RequestError::NoLeader("the cluster has no id yet".into());
        let cluster: ClusterId = cluster.ok_or_else(not_founded)?;
        let header = BackupHeader {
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
            header,
            view,
            rest: Bytes::new(),
            sum: Sum::default(),
            stage: Stage::BackupHeader,
            _room: room,
        })
    }
}
