//! Opens and verifies a data directory.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use holdfast_core::{Batch, ClusterVersion, DecodeError, Op, StorageId, VersionRange};
use rand::Rng as _;

use crate::network::compatibility::{START_ANOTHER, unsupported_version};
use crate::network::{BootRecord, Hello, PeerIdentity};
use crate::raft::codec::{self, raised_by};
use crate::raft::log_store::durable;
use crate::raft::snapshots::version_of;
use crate::runtime::directory_refusal::DirectoryRefusal;
use crate::runtime::env::{Disk, NodeId, Runtime, random_u128};
use crate::runtime::watch::Watched;
use crate::storage::advice::WHAT_TO_DO;
use crate::storage::client_urls::{self, ClientUrls};
use crate::storage::identity::{Identity, IdentityError};
use crate::storage::lineage::Lineage;
use crate::storage::log::{Log, LogError, LogLimits, LogPoint, TrimmedTail};
use crate::storage::node_store::{NodeStore, check_high_water_mark};
use crate::storage::refusal;
use crate::storage::snapshot_files::{FoundSnapshot, SnapshotDamage, SnapshotFiles};

const LOG_READ_BYTES: usize = 4 << 20;

/// A verified data directory, ready for a replica to start on.
pub struct DataDir {
    /// The disk.
    pub disk: Arc<dyn Disk>,
    /// The node store.
    pub node_store: Arc<dyn NodeStore>,
    /// The content of the identity file.
    pub identity: Identity,
    /// Its log.
    pub log: Log,
    /// Its snapshots.
    pub snapshots: SnapshotFiles,
    /// The torn log tail that was removed, if any.
    pub trimmed: Option<TrimmedTail>,
    /// The supported cluster versions.
    pub supported_versions: VersionRange,
    /// The cluster version from identity and snapshot. The log is ignored, because its entries may be uncommitted.
    pub version: ClusterVersion,
    /// The registrations in the log, applied or not.
    ///
    /// After a full restart nothing is applied until an election, in which a wiped data directory must not vote.
    pub(crate) registered: BTreeMap<NodeId, StorageId>,
    /// The lineage, including this boot.
    pub(crate) lineage: Watched<Lineage>,
    /// The peers' client URLs, as last saved.
    pub(crate) client_urls: ClientUrls,
    /// Set if the node had diverged from its cluster before this start.
    pub(crate) divergence: Option<DirectoryRefusal>,
}

impl DataDir {
    /// Opens a data directory, or initializes an empty one.
    ///
    /// # Errors
    /// [`OpenError::Damaged`] if it is corrupt, below its high-water mark or refused by its cluster,
    /// [`OpenError::Refused`] if it belongs to
    /// another node, [`OpenError::OtherVersion`] if its version is outside `supported_versions`.
    pub async fn open<R: Runtime>(
        disk: Arc<dyn Disk>,
        node_store: Arc<dyn NodeStore>,
        node_id: NodeId,
        supported_versions: VersionRange,
    ) -> Result<Self, OpenError> {
        Self::open_with::<R>(disk, node_store, node_id, supported_versions, LogLimits::default()).await
    }

    /// Like [`DataDir::open`], with custom log size limits.
    ///
    /// # Errors
    /// See [`DataDir::open`].
    pub async fn open_with<R: Runtime>(
        disk: Arc<dyn Disk>,
        node_store: Arc<dyn NodeStore>,
        node_id: NodeId,
        supported_versions: VersionRange,
        limits: LogLimits,
    ) -> Result<Self, OpenError> {
        let identity = match Identity::load(&*disk).map_err(bad_identity)? {
            Some(identity) if identity.node_id != node_id => {
                return Err(OpenError::Refused(format!(
                    "the data directory belongs to node {}, but this node was started with id {node_id}: use the \
                     right id, or another data directory",
                    identity.node_id
                )));
            }
            Some(identity) => identity,
            None => Identity::create(&*disk, node_id, random_u128::<R>()).await.map_err(damaged)?,
        };
        check_supported(identity.version, supported_versions)?;
        let divergence = load_divergence(&*disk)?;
        let mut lineage = Lineage::load(&*disk);
        let last_boot = lineage.boots.iter().map(|record| record.boot).max().unwrap_or(0);
        let opened = Log::open_after_boot(disk.clone(), identity.storage_id, limits, last_boot);
        let (log, report) = opened.await.map_err(bad_log)?;
        if report.fresh && identity.cluster_id.is_some() {
            return Err(OpenError::Damaged(format!(
                "the log (log-*.hf) is missing, although the node has been part of a cluster. This node \
                 cannot start without it. {WHAT_TO_DO}"
            )));
        }
        if let Some(tail) = &report.trimmed {
            tracing::warn!(
                file = tail.file,
                offset = tail.offset,
                bytes = tail.bytes,
                what = tail.what,
                "trimmed an incomplete tail of the log left by a crash"
            );
        }
        let (snapshots, found) = SnapshotFiles::open(disk.clone()).await.map_err(damaged)?;
        check_snapshots(&log, &snapshots, &found)?;
        check_high_water_mark(&log, node_store.high_water_mark().as_ref()).map_err(damaged)?;
        align_log(&log, &snapshots).await.map_err(damaged)?;
        let mut version = identity.version;
        if let Some(file) = snapshots.newest() {
            codec::decode_meta::<R>(file.meta()).map_err(damaged)?;
            version = version.max(version_of(&file).await.map_err(damaged)?);
            check_supported(version, supported_versions)?;
        }
        let mut registered = BTreeMap::new();
        scan_batches(&log, |batch| {
            registered.extend(batch.ops.iter().filter_map(|op| match op {
                Op::Register { node, storage } => Some((*node, *storage)),
                _ => None,
            }));
            // Includes uncommitted entries, which could stop the node later.
            raised_by(batch)
                .filter(|to| *to > version)
                .try_for_each(|to| check_supported(to, supported_versions))
        })?;
        lineage.open(BootRecord { boot: log.boot(), mark: R::thread_rng().next_u64().max(1) });
        lineage.save(&*disk).await.map_err(damaged)?;
        let (trimmed, lineage) = (report.trimmed, Watched::new(lineage));
        Ok(Self {
            client_urls: client_urls::load(&*disk),
            disk,
            node_store,
            identity,
            log,
            snapshots,
            trimmed,
            supported_versions,
            version,
            registered,
            lineage,
            divergence,
        })
    }

    /// The identity that this data directory's node presents to its peers.
    pub fn peer_identity(&self, software: &str) -> PeerIdentity {
        let hello = Hello {
            cluster: self.identity.cluster_id.as_deref().and_then(|id| u128::from_str_radix(id, 16).ok()),
            node: self.identity.node_id,
            storage: self.identity.storage_id,
            boot: self.log.boot(),
            supported_versions: self.supported_versions,
            version: self.version,
            software: software.to_owned(),
            ..Hello::default()
        };
        let (lineage, log) = (self.lineage.clone(), self.log.clone());
        PeerIdentity::new(hello).completed_by(move |hello| {
            let Lineage { ancestors, boots, .. } = lineage.get();
            Hello { ancestors, boots, last_index: Some(log.last().map_or(0, |last| last.index)), ..hello }
        })
    }
}

/// Visits the batches of the log in order, until the first error.
fn scan_batches(log: &Log, mut look: impl FnMut(&Batch) -> Result<(), OpenError>) -> Result<(), OpenError> {
    let end = log.last().map_or(0, |last| last.index + 1);
    let mut next = log.first_index();
    while next < end {
        let records = log.entries(next..end, LOG_READ_BYTES).map_err(damaged)?;
        let Some(last) = records.last() else { break };
        next = last.index + 1;
        for record in &records {
            let Some(bytes) = codec::batch_of(record) else { continue };
            look(&Batch::decode(&bytes).map_err(|error| bad_entry(record.index, error))?)?;
        }
    }
    Ok(())
}

pub(super) fn damaged(error: impl std::fmt::Display) -> OpenError {
    OpenError::Damaged(error.to_string())
}

/// Fails if a member has refused the directory. A node that has diverged starts, so that health and alerts can report it.
fn load_divergence(disk: &dyn Disk) -> Result<Option<DirectoryRefusal>, OpenError> {
    match refusal::load(disk).map_err(damaged)?.as_deref().map(DirectoryRefusal::parse) {
        Some(why @ DirectoryRefusal::ByMember(_)) => Err(OpenError::Damaged(format!(
            "the cluster has permanently refused this data directory ({}): {why}",
            refusal::FILE
        ))),
        divergence => Ok(divergence),
    }
}

fn check_supported(version: ClusterVersion, supported_versions: VersionRange) -> Result<(), OpenError> {
    match supported_versions.contains(version) {
        true => Ok(()),
        false => Err(OpenError::OtherVersion(unsupported_version(
            "the data directory is of a cluster",
            version,
            supported_versions,
        ))),
    }
}

fn bad_identity(error: IdentityError) -> OpenError {
    match error {
        IdentityError::OtherFormat(_) => OpenError::OtherVersion(error.to_string()),
        other => damaged(other),
    }
}

fn bad_log(error: LogError) -> OpenError {
    match error {
        LogError::OtherVersion { .. } => OpenError::OtherVersion(error.to_string()),
        other => damaged(other),
    }
}

fn bad_entry(index: u64, error: DecodeError) -> OpenError {
    let what = format!("entry {index} of the log: {error}");
    match error {
        DecodeError::Malformed => OpenError::Damaged(what),
        DecodeError::Format(_) | DecodeError::Kind(_) => {
            OpenError::OtherVersion(format!("{what}. {START_ANOTHER}"))
        }
    }
}

/// Checks that all snapshots are intact and that the log continues from the newest.
fn check_snapshots(log: &Log, snapshots: &SnapshotFiles, found: &[FoundSnapshot]) -> Result<(), OpenError> {
    let damage = |found: &FoundSnapshot| found.snapshot.as_ref().err().cloned();
    if let Some(SnapshotDamage::OtherVersion(what)) = found.first().and_then(damage) {
        return Err(OpenError::OtherVersion(format!("{what}. {START_ANOTHER}")));
    }
    let covered = snapshots.newest().map_or(0, |file| file.point().index + 1);
    let broken = found.iter().find_map(damage).map(|what| what.to_string());
    match (log.first_index() <= covered, broken) {
        (true, None) => Ok(()),
        (true, Some(what)) => Err(OpenError::Damaged(format!(
            "{what}. No data is lost, because the log or another snapshot has the same data. Check the \
             disk, then remove the file and restart the node"
        ))),
        (false, broken) => Err(OpenError::Damaged(format!(
            "{}, and the log begins only at entry {}. This node cannot start. {WHAT_TO_DO}",
            broken.unwrap_or_else(|| "the snapshot is missing".into()),
            log.first_index()
        ))),
    }
}

/// Repairs the log after a crash between the installation of a snapshot and the purge.
///
/// The snapshot is committed. A conflicting entry at its last index is therefore uncommitted, as are all later ones. A
/// log that ends before the snapshot is purged, whatever its terms.
async fn align_log(log: &Log, snapshots: &SnapshotFiles) -> io::Result<()> {
    let Some(newest) = snapshots.newest() else { return Ok(()) };
    let LogPoint { index, id } = newest.point().clone();
    let Some(last) = log.last() else { return Ok(()) };
    if last.index < index {
        return durable(|done| log.purge(index, id, done)).await;
    }
    if index < log.first_index() || log.entries(index..index + 1, 0)?.pop().is_none_or(|entry| entry.id == id)
    {
        return Ok(());
    }
    tracing::warn!(index, "dropped log entries that conflict with a snapshot from the leader");
    durable(|done| log.truncate_after(index.checked_sub(1), done)).await?;
    durable(|done| log.purge(index, id, done)).await
}

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The options contradict each other or the data directory.
    #[error("{0}")]
    Refused(String),
    /// The node would create a cluster, which its options do not allow.
    #[error("{0}")]
    WouldCreate(String),
    /// The data directory cannot be used.
    #[error("{0}")]
    Directory(String),
    /// The data directory's version is unsupported. The message names both versions and the remedy.
    #[error("{0}")]
    OtherVersion(String),
    /// The data directory is damaged. The message includes the file and the remedy.
    #[error("{0}")]
    Damaged(String),
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use openraft::{AsyncRuntime as _, EntryPayload};
    use openraft_rt_tokio::TokioRuntime;

    use super::*;
    use crate::raft::founding::meta_of;
    use crate::raft::snapshots::SnapshotStore;
    use crate::raft::types::{Entry, VoteOf};
    use crate::storage::disk::MemoryDisk;
    use crate::storage::log::LogRecord;
    use holdfast_core::ClusterId;
    use std::time::Duration;

    /// A log of entries 0 to 9 from term "b", and a snapshot up to 7 whose last entry is from term `id`.
    async fn opened(id: &'static str) -> (Log, SnapshotFiles) {
        opened_on(Arc::new(MemoryDisk::new()), id).await
    }

    async fn opened_on(disk: Arc<MemoryDisk>, id: &'static str) -> (Log, SnapshotFiles) {
        let (log, _) = Log::open(disk.clone(), 1).await.unwrap();
        let entry = |index| LogRecord { index, id: Bytes::from_static(b"b"), payload: Bytes::new() };
        durable(|done| log.append((0..10).map(entry).collect(), done)).await.unwrap();
        let (snapshots, _) = SnapshotFiles::open(disk).await.unwrap();
        let point = LogPoint { index: 7, id: Bytes::from_static(id.as_bytes()) };
        let mut writer = snapshots.create(point, Bytes::new()).await.unwrap();
        writer.write_chunk(Bytes::from_static(b"state")).await.unwrap();
        writer.finish().await.unwrap();
        align_log(&log, &snapshots).await.unwrap();
        (log, snapshots)
    }

    #[tokio::test]
    async fn entries_that_a_snapshot_from_the_leader_contradicts_are_dropped() {
        let (log, snapshots) = opened("c").await;
        assert_eq!(log.last().as_ref(), Some(snapshots.newest().unwrap().point()));
        assert_eq!(log.first_index(), 8);
    }

    /// A data directory after an interrupted installation: `entries` entries of `term`, and a snapshot up to entry 7 of term 2.
    async fn interrupted(term: u64, entries: u64) -> Arc<MemoryDisk> {
        let disk = Arc::new(MemoryDisk::new());
        let directory = open_data_dir(&disk).await.unwrap();
        let entry = |index| {
            let log_id = codec::new_log_id::<TokioRuntime>(term, index);
            codec::encode_entry::<TokioRuntime>(&Entry::<TokioRuntime> {
                log_id,
                payload: EntryPayload::Blank,
            })
        };
        durable(|done| directory.log.append((0..entries).map(entry).collect(), done)).await.unwrap();
        let vote = codec::encode_vote::<TokioRuntime>(&VoteOf::<TokioRuntime>::new(4, 1));
        durable(|done| directory.log.set_vote(vote, done)).await.unwrap();
        let snapshots = SnapshotStore::<TokioRuntime>::new(directory.snapshots, Arc::default());
        let members = BTreeMap::from([(1, "127.0.0.1:1".to_owned())]);
        let mut writer = snapshots.begin(&meta_of::<TokioRuntime>((2, 7), &members)).await.unwrap();
        let directories = [(1, StorageId(directory.identity.storage_id))];
        let table = holdfast_core::LockTable::bootstrap(ClusterId(5), directories, 0);
        let mut view = table.snapshot();
        while let Some(piece) = view.next_piece() {
            writer.write_chunk(Bytes::from(piece)).await.unwrap();
        }
        writer.finish().await.unwrap();
        disk
    }

    async fn open_data_dir(disk: &Arc<MemoryDisk>) -> Result<DataDir, OpenError> {
        let store = Arc::new(crate::storage::node_store::MemoryNodeStore::new());
        DataDir::open::<TokioRuntime>(disk.clone(), store, 1, VersionRange::SUPPORTED).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_restarts_after_any_crash_during_a_snapshot_install() {
        for (term, entries) in [(1, 5), (3, 5), (1, 8), (1, 12), (2, 12)] {
            for steps in 0.. {
                let disk = interrupted(term, entries).await;
                disk.stop_after(steps);
                let was_interrupted = open_data_dir(&disk).await.is_err();
                disk.crash(|unsynced| unsynced / 2);
                let replica = crate::start::compatibility_tests::start(&disk, VersionRange::SUPPORTED).await;
                let ready = async {
                    while replica.status().not_ready.is_some() {
                        TokioRuntime::sleep(Duration::from_millis(5)).await;
                    }
                };
                let ready = TokioRuntime::timeout(Duration::from_secs(20), ready).await;
                let case = format!("{entries} entries of term {term}, a crash after {steps} steps");
                assert!(ready.is_ok(), "{case}: {:?}", replica.status().not_ready);
                assert!(replica.status().applied_index > 7, "{case}");
                replica.shutdown().await;
                if !was_interrupted {
                    break;
                }
            }
        }
    }

    #[tokio::test]
    async fn a_damaged_snapshot_stops_the_start_even_with_a_complete_log() {
        let disk = Arc::new(MemoryDisk::new());
        let (log, snapshots) = opened_on(disk.clone(), "b").await;
        let file = snapshots.newest().unwrap().file().to_owned();
        let look = async || SnapshotFiles::open_read_only(disk.clone()).await.unwrap();
        let (sound, found) = look().await;
        assert!(check_snapshots(&log, &sound, &found).is_ok());
        disk.flip(&file, 40, 3);
        let (sound, found) = look().await;
        let refused = check_snapshots(&log, &sound, &found).unwrap_err().to_string();
        assert!(refused.contains(&file) && refused.contains("remove the file"), "{refused}");
    }

    #[tokio::test]
    async fn a_boot_number_is_not_reused_after_the_log_is_cut_inside_its_record() {
        const SEGMENT: &str = "log-00000000000000000001.hf";
        let disk = Arc::new(MemoryDisk::new());
        let len = || usize::try_from(disk.len(SEGMENT).unwrap()).unwrap();
        open_data_dir(&disk).await.unwrap();
        let record_start = len();
        assert_eq!(open_data_dir(&disk).await.unwrap().log.boot(), 2);
        assert!(len() > record_start);
        for cut_at in record_start..len() {
            let damaged = Arc::new(disk.copy());
            damaged.cut(SEGMENT, cut_at);
            assert_eq!(open_data_dir(&damaged).await.unwrap().log.boot(), 3, "cut at byte {cut_at}");
        }
    }

    #[tokio::test]
    async fn entries_that_continue_a_snapshot_are_kept() {
        let (log, _) = opened("b").await;
        assert_eq!((log.first_index(), log.last().map(|last| last.index)), (0, Some(9)));
    }
}
