//! Starting a replica from its folder.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use holdfast_core::{
    Batch, ClusterId, ClusterVersion, DecodeError, NodeId as CoreNodeId, Op, Rejection, StorageId,
    VersionRange,
};
use openraft_rt::Select2;
use rand::Rng as _;
use tokio::sync::{broadcast, mpsc};

use crate::apply::claims::Claims;
use crate::apply::effects::Effects;
use crate::apply::lock_counters::LockCounters;
use crate::apply::metric_prefixes::MetricPrefixes;
use crate::apply::waiters::Waiters;
use crate::leader::bootstrap::Bootstrap;
use crate::leader::members::Turns;
use crate::leader::other_clusters::OtherClusters;
use crate::leader::stalled_followers::FollowerProgress;
use crate::network::compatibility::{START_ANOTHER, unsupported_version};
use crate::network::{BootRecord, Hello, PeerIdentity, PeerStats};
use crate::propose::driver::Driver;
use crate::raft::codec::{self, raised_by};
use crate::raft::config::config;
use crate::raft::leadership::Leadership;
use crate::raft::listener::OnApplied;
use crate::raft::log_store::{LogStore, durable};
use crate::raft::network::Network;
use crate::raft::pacing::Pace;
use crate::raft::snapshots::{SnapshotStore, version_of};
use crate::raft::state_machine::Machine;
use crate::raft::types::Raft;
use crate::requests::backup::BackupRoom;
use crate::requests::read_index::Rounds;
use crate::requests::replica::{About, Inner, Replica};
use crate::runtime::env::{Disk, NodeId, Runtime, Transport, random_u128};
use crate::runtime::metrics::Metrics;
use crate::runtime::settings::{CALL_TIMEOUT, Housekeeping, Timing};
use crate::runtime::tasks::Tasks;
use crate::runtime::watch::Watched;
use crate::start::directory::LeadersLogs;
use crate::storage::disk::DiskStats;
use crate::storage::identity::{Identity, IdentityError};
use crate::storage::lineage::Lineage;
use crate::storage::log::{Log, LogError, LogLimits, LogPoint, TrimmedTail, WHAT_TO_DO};
use crate::storage::node_store::{NodeStore, check_high_water_mark};
use crate::storage::snapshot_files::{FoundSnapshot, SnapshotFiles, Unsound};
use crate::storage::space::Space;

/// How much of the log is looked through at a time.
const LOG_READ_BYTES: usize = 4 << 20;

/// A folder that was opened and checked: everything that has to be known before the network is.
pub struct OpenFolder {
    /// Where it lies.
    pub disk: Arc<dyn Disk>,
    /// What is known of it from before, off the safety path.
    pub node_store: Arc<dyn NodeStore>,
    /// Whose it is.
    pub identity: Identity,
    /// Its log.
    pub log: Log,
    /// Its snapshots.
    pub snapshots: SnapshotFiles,
    /// What a crash had left incomplete at the end of the log.
    pub trimmed: Option<TrimmedTail>,
    /// The cluster versions that whoever opened it speaks.
    pub speaks: VersionRange,
    /// What the cluster is at, as far as the folder tells for certain: not by the log, which may have what never comes to
    /// pass.
    pub version: ClusterVersion,
    /// Which folder belongs to which node, as far as the log says so, also where it is not applied yet.
    ///
    /// After a restart of all nodes nothing may be applied for a while, and yet a wiped folder must not be counted on.
    pub(crate) registered: BTreeMap<NodeId, StorageId>,
    /// Where the folder comes from, this start included.
    pub(crate) lineage: Watched<Lineage>,
}

impl OpenFolder {
    /// Opens a node's folder, or makes a new one of an empty one.
    ///
    /// # Errors
    /// [`OpenError::Damaged`] if it is not what was written, or has lost what `node_store` has seen in it;
    /// [`OpenError::Refused`] if it belongs to another node; [`OpenError::OtherVersion`] if a program that speaks `speaks`
    /// does not understand it.
    pub async fn open<R: Runtime>(
        disk: Arc<dyn Disk>,
        node_store: Arc<dyn NodeStore>,
        node_id: NodeId,
        speaks: VersionRange,
    ) -> Result<Self, OpenError> {
        Self::open_with::<R>(disk, node_store, node_id, speaks, LogLimits::default()).await
    }

    /// Like [`OpenFolder::open`], with other sizes of the log.
    ///
    /// # Errors
    /// See [`OpenFolder::open`].
    pub async fn open_with<R: Runtime>(
        disk: Arc<dyn Disk>,
        node_store: Arc<dyn NodeStore>,
        node_id: NodeId,
        speaks: VersionRange,
        limits: LogLimits,
    ) -> Result<Self, OpenError> {
        let identity = match Identity::load(&*disk).map_err(bad_identity)? {
            Some(identity) if identity.node_id != node_id => {
                return Err(OpenError::Refused(format!(
                    "the data folder belongs to node {}, but this node was started with id {node_id}: use the \
                     right id, or another folder",
                    identity.node_id
                )));
            }
            Some(identity) => identity,
            None => Identity::create(&*disk, node_id, random_u128::<R>()).await.map_err(damaged)?,
        };
        check_spoken(identity.version, speaks)?;
        let (log, report) =
            Log::open_with(disk.clone(), identity.storage_id, limits).await.map_err(bad_log)?;
        if report.fresh && identity.cluster_id.is_some() {
            return Err(OpenError::Damaged(format!(
                "the log (log-*.hf) is missing, although the node has been part of a cluster. This node must not start \
                 without it. {WHAT_TO_DO}"
            )));
        }
        if let Some(tail) = &report.trimmed {
            tracing::warn!(
                file = tail.file,
                offset = tail.offset,
                bytes = tail.bytes,
                what = tail.what,
                "trimmed an incomplete tail of the log that a crash had left"
            );
        }
        let (snapshots, found) = SnapshotFiles::open(disk.clone()).await.map_err(damaged)?;
        check_snapshots(&log, &snapshots, &found)?;
        check_high_water_mark(&log, node_store.high_water_mark().as_ref()).map_err(damaged)?;
        align_log(&log, &snapshots).await.map_err(damaged)?;
        let mut version = identity.version;
        if let Some(file) = snapshots.newest() {
            codec::decode_meta::<R>(file.meta()).map_err(damaged)?;
            version = version.max(version_of(&file).map_err(damaged)?);
            check_spoken(version, speaks)?;
        }
        let mut registered = BTreeMap::new();
        look_through(&log, |group| {
            registered.extend(group.ops.iter().filter_map(|op| match op {
                Op::Register { node, storage } => Some((node.0, *storage)),
                _ => None,
            }));
            // Also what is not committed yet: better not to start than to stop in the middle.
            raised_by(group).filter(|to| *to > version).try_for_each(|to| check_spoken(to, speaks))
        })?;
        let mut lineage = Lineage::load(&*disk);
        lineage.open(BootRecord { boot: log.boot(), mark: R::thread_rng().next_u64().max(1) });
        lineage.save(&*disk).await.map_err(damaged)?;
        let (trimmed, lineage) = (report.trimmed, Watched::new(lineage));
        Ok(Self { disk, node_store, identity, log, snapshots, trimmed, speaks, version, registered, lineage })
    }

    /// The identity that this folder's node presents to its peers.
    pub fn peer_identity(&self, software: &str) -> PeerIdentity {
        let hello = Hello {
            cluster: self.identity.cluster_id.as_deref().and_then(|id| u128::from_str_radix(id, 16).ok()),
            node: self.identity.node_id,
            storage: self.identity.storage_id,
            boot: self.log.boot(),
            speaks: self.speaks,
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

/// Shows every group of the log, in order, until one is refused.
fn look_through(log: &Log, mut look: impl FnMut(&Batch) -> Result<(), OpenError>) -> Result<(), OpenError> {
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

fn damaged(error: impl std::fmt::Display) -> OpenError {
    OpenError::Damaged(error.to_string())
}

fn check_spoken(version: ClusterVersion, speaks: VersionRange) -> Result<(), OpenError> {
    match speaks.contains(version) {
        true => Ok(()),
        false => Err(OpenError::OtherVersion(unsupported_version(
            "the data folder is of a cluster",
            version,
            speaks,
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

/// Every snapshot must be what was written, and the log must go on where the newest ends.
fn check_snapshots(log: &Log, snapshots: &SnapshotFiles, found: &[FoundSnapshot]) -> Result<(), OpenError> {
    let unsound = |found: &FoundSnapshot| found.snapshot.as_ref().err().cloned();
    if let Some(Unsound::OtherVersion(what)) = found.first().and_then(unsound) {
        return Err(OpenError::OtherVersion(format!("{what}. {START_ANOTHER}")));
    }
    let covered = snapshots.newest().map_or(0, |file| file.point().index + 1);
    let broken = found.iter().find_map(unsound).map(|what| what.to_string());
    match (log.first_index() <= covered, broken) {
        (true, None) => Ok(()),
        (true, Some(what)) => Err(OpenError::Damaged(format!(
            "{what}. Nothing is lost: what it had is also in the log, or in another snapshot. See what the disk has, then \
             remove the file, and start the node again"
        ))),
        (false, broken) => Err(OpenError::Damaged(format!(
            "{}, and the log begins only at entry {}. This node must not start with it. {WHAT_TO_DO}",
            broken.unwrap_or_else(|| "the snapshot is missing".into()),
            log.first_index()
        ))),
    }
}

/// Lets the log go on from the newest snapshot, if it does not yet.
///
/// A snapshot that came from a leader is kept before the log is changed to go on from it, and a crash may come in between.
/// What it covers is committed: where the log has another entry at its last index, that one and all behind it were not.
/// Where the log ends before, its last entries may be of a later term than the snapshot's: they were not committed either.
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
    tracing::warn!(index, "dropped entries of the log that a snapshot from the leader contradicts");
    durable(|done| log.truncate_after(index.checked_sub(1), done)).await?;
    durable(|done| log.purge(index, id, done)).await
}

/// What a replica is made of.
pub struct ReplicaParts {
    /// Its folder.
    pub folder: OpenFolder,
    /// The way to its peers.
    pub transport: Arc<dyn Transport>,
    /// Names peers whose connections have ended, as those of a process do that was killed.
    pub lost_peers: broadcast::Receiver<NodeId>,
    /// The first members, by id with `HOST:PORT` for peers: whom a node without a cluster founds one with. Without any, it
    /// waits until the leader of a cluster lets it in.
    pub initial_cluster: BTreeMap<NodeId, String>,
    /// What the disk has counted, for metrics.
    pub log_disk_stats: Arc<DiskStats>,
    /// What the network between the nodes has counted, for metrics.
    pub peer_stats: Arc<PeerStats>,
    /// How quickly a lost leader is noticed.
    pub timing: Timing,
    /// When the log is shortened.
    pub housekeeping: Housekeeping,
    /// Hears of everything that is applied, if anybody wants to.
    pub on_applied: Option<OnApplied>,
    /// Base URL that clients reach it by.
    pub client_url: String,
    /// Version of the program.
    pub version: String,
    /// What locks are counted by.
    pub metric_prefixes: Arc<MetricPrefixes>,
    /// This node's clock on the wall, in milliseconds since 1970. Only people are shown what it says.
    pub wall_clock: fn() -> u64,
}

impl<R: Runtime> Replica<R> {
    /// Starts a replica.
    ///
    /// # Errors
    /// If the folder cannot be used, or the timing makes no sense.
    pub async fn start(parts: ReplicaParts) -> Result<Self, OpenError> {
        let OpenFolder { disk, node_store, identity, log, snapshots, speaks, lineage, .. } = parts.folder;
        let node_id = identity.node_id;
        let measures = Arc::<Metrics>::default();
        let boot = u32::try_from(log.boot()).unwrap_or(u32::MAX);
        let snapshots = SnapshotStore::<R>::new(snapshots, measures.clone());
        let (errands, errands_in) = mpsc::unbounded_channel();
        let core_id = CoreNodeId(node_id);
        let waiters = Waiters::new(core_id, boot, errands.clone());
        let counters = LockCounters::new(parts.metric_prefixes, log.last().map_or(0, |last| last.index));
        let pace = Arc::<Pace>::default();
        let effects = Arc::new(Effects::new(waiters, Claims::new(core_id, boot), counters, pace.clone()));
        let failure = Watched::new(None);
        let machine = Machine::open(
            snapshots.clone(),
            effects.clone(),
            parts.on_applied,
            speaks,
            parts.housekeeping.ended_at_once,
            failure.clone(),
        )
        .await
        .map_err(damaged)?;
        let slot = Arc::new(OnceLock::new());
        let network = Network::new(parts.transport.clone(), slot.clone(), measures.clone(), pace.clone());
        let config = config(parts.timing).map_err(OpenError::Refused)?;
        let log_store = LogStore::new(log.clone(), measures.clone(), node_id, pace);
        let raft =
            Raft::<R>::new(node_id, config, network, log_store, machine.clone()).await.map_err(damaged)?;
        let leadership = Arc::new(Leadership::new(node_id, parts.timing, raft.clone(), parts.wall_clock));
        let _ = slot.set(Arc::downgrade(&leadership)); // The slot was made a few lines above.
        let (proposals, driver) = Driver::new(
            raft.clone(),
            parts.transport.clone(),
            leadership.clone(),
            effects.clone(),
            measures.clone(),
        );
        let (reads, rounds) =
            Rounds::new(raft.clone(), parts.transport.clone(), leadership.clone(), measures.clone());
        let inner = Arc::new(Inner {
            node_id,
            boot,
            about: About {
                client_url: parts.client_url,
                version: parts.version,
                storage: StorageId(identity.storage_id),
                cluster: identity.cluster_id.clone(),
            },
            speaks,
            raft,
            machine,
            effects,
            leadership,
            proposals,
            reads,
            transport: parts.transport,
            disk,
            log_disk_stats: parts.log_disk_stats,
            peer_stats: parts.peer_stats,
            measures,
            timing: parts.timing,
            node_store,
            log,
            snapshots,
            tasks: Tasks::new(),
            housekeeping: parts.housekeeping,
            backups: BackupRoom::default(),
            errands,
            next_call: AtomicU32::new(1),
            has_recovered: AtomicBool::new(false),
            has_settled: AtomicBool::new(false),
            space: Space::default(),
            is_draining: Watched::new(false),
            wall_clock: parts.wall_clock,
            wall_clock_told_in: AtomicU64::new(0),
            outdone: Watched::new(0),
            turns: Turns::default(),
            bootstrap: Bootstrap::new(parts.initial_cluster),
            lineage,
            leaders_logs: LeadersLogs::default(),
            follower_progress: FollowerProgress::default(),
            other_clusters: OtherClusters::default(),
            removed: Watched::new(None),
            failure,
        });
        start_tasks(&inner, driver, rounds, errands_in, identity);
        let (me, closing, lost) = (inner.clone(), inner.tasks.closing(), parts.lost_peers);
        inner.tasks.start("succession", async move {
            let _ = R::select2(closing.closed(), me.watch_leader(lost)).await;
        });
        Ok(Self(inner))
    }

    /// Keeps the cluster id and the cluster version in `identity` up to date. Never returns.
    pub async fn update_identity(&self, identity: &PeerIdentity) {
        let formed = async {
            if let Err(error) = identity.set_cluster(self.formed().await.0) {
                self.0.failure.set(Some(error.to_string()));
            }
            std::future::pending::<()>().await;
        };
        let raised = async {
            let mut version = ClusterVersion::FIRST;
            loop {
                identity.raise_version(version);
                version = self.0.effects.version.wait_for(|now| *now > version).await;
            }
        };
        R::select2(formed, raised).await;
    }

    /// Waits until the cluster id is known.
    pub async fn formed(&self) -> ClusterId {
        let progress = self.0.effects.progress.wait_for(|progress| progress.cluster.is_some()).await;
        progress.cluster.expect("that is what was waited for")
    }

    /// The folder that a node has registered, as far as this replica knows.
    pub fn storage_of(&self, node: NodeId) -> Option<StorageId> {
        self.0.machine.look(|state| state.table.storage_of(CoreNodeId(node)))
    }
}

fn start_tasks<R: Runtime>(
    inner: &Arc<Inner<R>>,
    driver: Driver<R>,
    rounds: Rounds<R>,
    errands: mpsc::UnboundedReceiver<Op>,
    identity: Identity,
) {
    let tasks = &inner.tasks;
    tasks.start("proposals", driver.run(tasks.closing()));
    tasks.start("reads", rounds.run(tasks.closing()));
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start("leadership", async move { me.leadership.follow(&me.effects, closing).await });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start("heartbeats", async move { me.keep_in_touch(closing).await });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start("ticks", async move { me.tick(closing).await });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start("vouches", async move { me.vouch(closing).await });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start("claims", async move { me.check_claims(closing).await });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start("errands", async move { me.run_errands(errands, closing).await });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start("wall clock", async move { me.tell_wall_clock(closing).await });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start_finite("past", async move { me.append_history(closing).await });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start("housekeeping", async move { me.keep_house(closing).await });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start_finite("settling in", async move {
        let _ = R::select2(closing.closed(), me.settle_in(identity)).await;
    });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start_finite("beginning", async move {
        let begun = R::select2(closing.closed(), me.begin_cluster()).await;
        if let Select2::Second(Err(error)) = begun {
            me.failure.set(Some(format!("the cluster cannot be founded: {error}")));
        }
    });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start_finite("lineage", async move {
        let _ = R::select2(closing.closed(), me.keep_lineage()).await;
    });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start("other clusters", async move { me.look_for_other_clusters(closing).await });
    let (me, closing) = (inner.clone(), tasks.closing());
    tasks.start("starts", async move { me.follow_starts(closing).await });
    if inner.version() < inner.speaks.newest {
        let (me, closing) = (inner.clone(), tasks.closing());
        tasks.start_finite("version", async move { me.raise_version(closing).await });
    }
}

impl<R: Runtime> Inner<R> {
    /// What a node has to get done once after each start: recover, give the cluster its identity, say whose folder
    /// this is.
    async fn settle_in(&self, mut identity: Identity) {
        let recovered = async {
            while self.raft.wait_for_recovery(Some(Duration::from_secs(60))).await.is_err() {
                if crate::leader::background::core_failure(&self.raft).is_some() {
                    std::future::pending::<()>().await;
                }
            }
            self.has_recovered.store(true, Ordering::Relaxed);
        };
        recovered.await;
        let cluster = self.find_cluster().await;
        if let Err(error) = identity.set_cluster_id(&*self.disk, &cluster.to_string()).await {
            self.failure.set(Some(error.to_string()));
            return;
        }
        let (index, bytes) = self.snapshots.newest();
        self.high_water_mark(index, bytes); // A cluster begins with a snapshot.
        if self.register(StorageId(identity.storage_id)).await {
            self.has_settled.store(true, Ordering::Relaxed);
            self.note_version(&mut identity).await;
        }
    }

    /// The cluster's identity; the first leader makes it.
    async fn find_cluster(&self) -> ClusterId {
        let mut progress = self.effects.progress.watch();
        loop {
            if let Some(cluster) = progress.take().cluster {
                return cluster;
            }
            if self.leadership.leading().is_some() {
                let found = Op::Found { cluster: ClusterId(random_u128::<R>()) };
                let _ = self.proposals.propose(&found, CALL_TIMEOUT).await; // Tried until somebody's is applied.
            }
            let pause = R::sleep(Duration::from_millis(100));
            R::select2(progress.changed(), pause).await;
        }
    }

    /// Ties this node's id to its folder, and stops the node if the id is tied to another one: then it is false.
    async fn register(&self, storage: StorageId) -> bool {
        let register = Op::Register { node: CoreNodeId(self.node_id), storage };
        loop {
            let known = self.machine.look(|state| state.table.storage_of(CoreNodeId(self.node_id)));
            if known == Some(storage) {
                return true;
            }
            match self.proposals.propose(&register, CALL_TIMEOUT).await {
                Ok(Ok(_)) => return true,
                Ok(Err(Rejection::ForeignStorage)) => {
                    self.failure.set(Some(format!(
                        "node id {} belongs to another data folder. Remove that node from the cluster, then let \
                         this one join with an id that was never used",
                        self.node_id
                    )));
                    return false;
                }
                Ok(Err(_)) | Err(_) => R::sleep(Duration::from_millis(200)).await,
            }
        }
    }
}

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The options contradict each other or the folder.
    #[error("{0}")]
    Refused(String),
    /// The folder cannot be used.
    #[error("{0}")]
    Folder(String),
    /// The folder is of another version of the program than this one: names both and what to do.
    #[error("{0}")]
    OtherVersion(String),
    /// The folder is damaged: names the file and what to do.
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
    use crate::raft::types::{Entry, VoteOf};
    use crate::storage::disk::MemoryDisk;
    use crate::storage::log::LogRecord;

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

    /// What a leader's snapshot and a crash have left: a log of so many entries of this term, and a state that ends with entry
    /// 7 of term 2.
    async fn interrupted(term: u64, entries: u64) -> Arc<MemoryDisk> {
        let disk = Arc::new(MemoryDisk::new());
        let folder = open_folder(&disk).await.unwrap();
        let entry = |index| {
            let log_id = codec::new_log_id::<TokioRuntime>(term, index);
            codec::encode_entry::<TokioRuntime>(&Entry::<TokioRuntime> {
                log_id,
                payload: EntryPayload::Blank,
            })
        };
        durable(|done| folder.log.append((0..entries).map(entry).collect(), done)).await.unwrap();
        let vote = codec::encode_vote::<TokioRuntime>(&VoteOf::<TokioRuntime>::new(4, 1));
        durable(|done| folder.log.set_vote(vote, done)).await.unwrap();
        let snapshots = SnapshotStore::<TokioRuntime>::new(folder.snapshots, Arc::default());
        let members = BTreeMap::from([(1, "127.0.0.1:1".to_owned())]);
        let mut writer = snapshots.begin(&meta_of::<TokioRuntime>((2, 7), &members)).await.unwrap();
        let folders = [(CoreNodeId(1), StorageId(folder.identity.storage_id))];
        let table = holdfast_core::LockTable::bootstrap(ClusterId(5), folders, 0);
        let mut view = table.snapshot();
        while let Some(piece) = view.next_piece() {
            writer.write_chunk(Bytes::from(piece)).await.unwrap();
        }
        writer.finish().await.unwrap();
        disk
    }

    async fn open_folder(disk: &Arc<MemoryDisk>) -> Result<OpenFolder, OpenError> {
        let store = Arc::new(crate::storage::node_store::MemoryNodeStore::new());
        OpenFolder::open::<TokioRuntime>(disk.clone(), store, 1, VersionRange::HERE).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_folder_starts_again_wherever_a_crash_came_between_a_snapshot_from_the_leader_and_its_log() {
        for (term, entries) in [(1, 5), (3, 5), (1, 8), (1, 12), (2, 12)] {
            for steps in 0.. {
                let disk = interrupted(term, entries).await;
                disk.stop_after(steps);
                let was_interrupted = open_folder(&disk).await.is_err();
                disk.crash(|unsynced| unsynced / 2);
                let replica = crate::start::format_1::start(&disk, VersionRange::HERE).await;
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
    async fn a_damaged_snapshot_refuses_to_start_by_name_also_where_the_log_has_all_of_it() {
        let disk = Arc::new(MemoryDisk::new());
        let (log, snapshots) = opened_on(disk.clone(), "b").await;
        let file = snapshots.newest().unwrap().file().to_owned();
        let look = async || SnapshotFiles::look(disk.clone()).await.unwrap();
        let (sound, found) = look().await;
        assert!(check_snapshots(&log, &sound, &found).is_ok());
        disk.flip(&file, 40, 3);
        let (sound, found) = look().await;
        let refused = check_snapshots(&log, &sound, &found).unwrap_err().to_string();
        assert!(refused.contains(&file) && refused.contains("remove the file"), "{refused}");
    }

    #[tokio::test]
    async fn entries_behind_a_snapshot_that_they_follow_are_kept() {
        let (log, _) = opened("b").await;
        assert_eq!((log.first_index(), log.last().map(|last| last.index)), (0, Some(9)));
    }
}
