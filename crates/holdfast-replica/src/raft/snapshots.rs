//! Builds, stores and loads snapshots for openraft.
//!
//! A snapshot holds the lock table and the membership at one log index, so that the log up to that index can be purged.
//! The `maintenance` layer requests one when the log has outgrown the previous snapshot, or the table has shrunk by
//! half. The table uses persistent data structures, so the builder takes a cheap copy and writes it in chunks while new
//! entries are being applied.
//!
//! If a follower needs entries that were purged, the leader sends it the snapshot chunk by chunk (`raft::network`). The
//! follower writes the chunks to its own file, and then replaces its table.
//!
//! A snapshot must be durable and verified before the log behind it is purged (`storage::snapshot_files`). Installing a
//! snapshot must never move the state backwards, so it is skipped if the node has already applied that far.

use std::io;
use std::marker::PhantomData;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::{ClusterVersion, LockTable, SnapshotReader, SnapshotView, VersionRange};
use openraft::storage::{RaftSnapshotBuilder, Snapshot};
use openraft_rt::Instant as _;

use crate::raft::codec;
use crate::raft::types::{SnapshotMeta, Types};
use crate::runtime::env::Runtime;
use crate::runtime::metrics::{Metrics, SnapshotWork};
use crate::storage::log::LogPoint;
use crate::storage::snapshot_files::{CHUNK_LEN_MAX, SnapshotFile, SnapshotFiles, SnapshotWriter};

/// The newest snapshot and one fallback.
const KEPT: usize = 2;

pub(crate) struct SnapshotStore<R> {
    files: SnapshotFiles,
    pub(crate) metrics: Arc<Metrics>,
    _runtime: PhantomData<fn() -> R>,
}

impl<R> Clone for SnapshotStore<R> {
    fn clone(&self) -> Self {
        Self { files: self.files.clone(), metrics: self.metrics.clone(), _runtime: PhantomData }
    }
}

impl<R: Runtime> SnapshotStore<R> {
    pub(crate) fn new(files: SnapshotFiles, metrics: Arc<Metrics>) -> Self {
        Self { files, metrics, _runtime: PhantomData }
    }

    /// The newest snapshot, if its metadata can be decoded.
    pub(crate) fn current(&self) -> Option<(SnapshotMeta<R>, SnapshotFile)> {
        let file = self.files.newest()?;
        match codec::decode_meta::<R>(file.meta()) {
            Ok(meta) => Some((meta, file)),
            Err(error) => {
                tracing::error!(file = file.file(), %error, "a snapshot has an unknown header");
                None
            }
        }
    }

    /// Index and size in bytes of the newest snapshot; zeros if there is none.
    pub(crate) fn newest(&self) -> (u64, u64) {
        self.files.newest().map_or((0, 0), |file| (file.point().index, file.file_len()))
    }

    pub(crate) fn newest_file(&self) -> Option<String> {
        self.files.newest().map(|file| file.file().to_owned())
    }

    pub(crate) async fn begin(&self, meta: &SnapshotMeta<R>) -> io::Result<SnapshotWriter> {
        let point = match &meta.last_log_id {
            Some(last) => LogPoint { index: last.index, id: codec::encode_term::<R>(last) },
            None => LogPoint { index: 0, id: Bytes::new() }, // Nothing is applied yet.
        };
        self.files.create(point, codec::encode_meta::<R>(meta)).await
    }

    /// Copies a snapshot into this data directory, unless it is already there.
    ///
    /// A snapshot received from a leader never needs the copy.
    pub(crate) async fn adopt(&self, meta: &SnapshotMeta<R>, file: &SnapshotFile) -> io::Result<()> {
        let has_it = self.files.newest().is_some_and(|newest| newest.point().index >= file.point().index);
        if !has_it {
            let mut writer = self.begin(meta).await?;
            for number in 0..file.chunk_count() {
                writer.write_chunk(file.read_chunk(number).await?).await?;
            }
            writer.finish().await?;
        }
        self.retire_old().await
    }

    pub(crate) async fn retire_old(&self) -> io::Result<()> {
        self.files.retain(KEPT).await
    }
}

/// Writes out a copy of the state.
pub(crate) struct SnapshotBuilder<R: Runtime> {
    meta: SnapshotMeta<R>,
    view: SnapshotView,
    store: SnapshotStore<R>,
}

impl<R: Runtime> SnapshotBuilder<R> {
    pub(crate) fn new(meta: SnapshotMeta<R>, view: SnapshotView, store: SnapshotStore<R>) -> Self {
        Self { meta, view, store }
    }
}

impl<R: Runtime> RaftSnapshotBuilder<Types<R>> for SnapshotBuilder<R> {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(
        &mut self,
    ) -> Result<openraft::alias::SnapshotOf<Types<R>, SnapshotFile>, io::Error> {
        let begun = R::Instant::now();
        let built = self.write_out().await;
        let bytes = built.as_ref().map(SnapshotFile::file_len);
        self.store.metrics.snapshot(SnapshotWork::Build, R::Instant::now() - begun, bytes);
        let snapshot = built?;
        self.store.retire_old().await?;
        Ok(Snapshot { meta: self.meta.clone(), snapshot })
    }
}

impl<R: Runtime> SnapshotBuilder<R> {
    async fn write_out(&mut self) -> io::Result<SnapshotFile> {
        let mut writer = self.store.begin(&self.meta).await?;
        while let Some(piece) = self.view.next_piece() {
            let mut piece = Bytes::from(piece);
            while !piece.is_empty() {
                writer.write_chunk(piece.split_to(piece.len().min(CHUNK_LEN_MAX))).await?;
            }
        }
        writer.finish().await
    }
}

/// Loads the table from a snapshot, and yields between chunks.
pub(crate) async fn read_table(
    file: &SnapshotFile,
    supported_versions: VersionRange,
) -> io::Result<LockTable> {
    let mut reader = SnapshotReader::supporting(supported_versions);
    for number in 0..file.chunk_count() {
        reader.push(&file.read_chunk(number).await?).map_err(io::Error::other)?;
        tokio::task::yield_now().await;
    }
    reader.finish().map_err(io::Error::other)
}

/// The cluster version of a snapshot, supported or not.
pub(crate) async fn version_of(file: &SnapshotFile) -> io::Result<ClusterVersion> {
    let begin = file.read_chunk(0).await?;
    SnapshotReader::version_of(&begin).ok_or_else(|| {
        let what = format!("{} is not a snapshot of the lock table", file.file());
        io::Error::new(io::ErrorKind::InvalidData, what)
    })
}
