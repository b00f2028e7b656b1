//! A cluster of one from what a single node has, after the majority was lost for good.
//!
//! The new state is made in a folder within the node's own, and takes the old one's place with one rename. What is left to
//! do then is done by this or by the next start, however often it is interrupted.

mod switch;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use holdfast_core::{
    Batch, ClusterId, Fence, FencesUsedUp, Holds, LockTable, NodeId as CoreNodeId, Reseed, VersionRange,
};
use openraft_rt_tokio::TokioRuntime;

use crate::network::compatibility::unsupported_version;
use crate::network::{Asked, SignOfLife, Signs, probe_all};
use crate::raft::codec::{self, Members};
use crate::raft::snapshots::read_table;
use crate::runtime::env::{Disk, NodeId, PeerAddress, random_u128};
use crate::start::founding::{Founding, found};
use crate::storage::disk::{FolderDisk, OpenFolderError};
use crate::storage::identity::Identity;
use crate::storage::lineage::Lineage;
use crate::storage::log::{Log, LogPoint};
use crate::storage::node_store::{HighWaterMarkError, check_high_water_mark, read_high_water_mark};
use crate::storage::snapshot_files::SnapshotFiles;

pub(crate) use self::switch::finish;

/// How much of the log is looked through at a time.
const LOG_READ_BYTES: usize = 4 << 20;

/// What a node has, and what may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Findings {
    /// The node.
    pub node_id: NodeId,
    /// Its cluster, 32 hexadecimal digits.
    pub cluster_id: String,
    /// The voters of that cluster, as far as the node knows.
    pub voters: Vec<NodeId>,
    /// Whether it has a vote itself.
    pub is_voter: bool,
    /// Index of the last entry that it has.
    pub last_index: u64,
    /// Index of the last entry that it knows to be committed.
    pub committed_index: u64,
    /// When that was, by the leader's clock on the wall, in milliseconds since 1970; none if no leader has told.
    pub as_of_unix_ms: Option<u64>,
    /// The last fence that it knows of.
    pub last_fence: u64,
    /// Locks that are held.
    pub locks_held: u64,
    /// Attempts that wait.
    pub waiters: u64,
    /// Sessions that live.
    pub sessions: u64,
    /// What the node's own log has lost, if it has: then the node does not start with it.
    pub loss: Option<HighWaterMarkError>,
    /// The other voters that may live.
    pub answering: Vec<Signs>,
}

impl Findings {
    /// Whether the node has all that its cluster has, and starts with it: there is nothing to recover.
    pub fn is_whole(&self) -> bool {
        self.voters == [self.node_id] && self.loss.is_none()
    }

    /// Why there must be no recovery here, and what to do; none if nothing speaks against it.
    pub fn objection(&self) -> Option<String> {
        if self.answering.is_empty() {
            return None;
        }
        let living = self.answering.iter().filter(|signs| signs.sign == SignOfLife::Answers).count();
        let with_this_one = living + usize::from(self.is_voter && self.loss.is_none());
        let advice = match with_this_one > self.voters.len() / 2 {
            true => "With this node the cluster has its majority: start this node as usual",
            false => {
                "Stop whatever answers for good first; or recover there instead, if it has more than this node"
            }
        };
        let signs: Vec<_> = self.answering.iter().map(ToString::to_string).collect();
        Some(format!("{}. {advice}", signs.join("; ")))
    }
}

/// What a recovery has made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The new cluster.
    pub cluster: ClusterId,
    /// Fences of the new cluster are higher.
    pub fences_above: Fence,
}

/// Why nothing was recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// There is no node in the folder, or another one, or it was never part of a cluster.
    #[error("{0}. Nothing was changed")]
    Refused(String),
    /// What the node has is damaged.
    #[error("{0}. Nothing was changed. Restore a backup instead, or recover from another node's folder")]
    Damaged(String),
    /// The new cluster would run out of fences.
    #[error(transparent)]
    Fences(#[from] FencesUsedUp),
    /// The folder cannot be used; above all, a process uses it.
    #[error("{0}. Nothing was changed")]
    Folder(#[from] OpenFolderError),
    /// The disk failed. The node has its old state, or the new one: the next start tells.
    #[error("the data folder {} cannot be written: {source}", .folder.display())]
    Io {
        /// The folder.
        folder: PathBuf,
        /// What the system said.
        source: io::Error,
    },
}

/// A node's folder that was looked through. No process can use it as long as this is there.
pub struct Recovery {
    folder: PathBuf,
    disk: Arc<FolderDisk>,
    findings: Findings,
    table: LockTable,
    /// The last fence that is known to be committed.
    last_known_fence: Fence,
    last: (u64, u64),
    /// `HOST:PORT` for peers, of all members.
    members: BTreeMap<NodeId, String>,
    /// The clusters before, the nearest first.
    ancestors: Vec<u128>,
    /// The newest entry that is known to have been committed and durable here.
    marked: Option<u64>,
}

impl std::fmt::Debug for Recovery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Recovery").field(&self.findings).finish()
    }
}

impl Recovery {
    /// Looks at what a node has, and asks the other voters whether they live, which takes 2 s at most. Changes nothing, but
    /// for finishing a recovery that was interrupted.
    ///
    /// # Errors
    /// If there is nothing to recover from, or a process uses the folder.
    pub async fn look(folder: &Path, node_id: NodeId) -> Result<Self, RecoverError> {
        if !folder.is_dir() {
            let what = format!("there is no data folder {}", folder.display());
            return Err(RecoverError::Refused(what));
        }
        let disk = Arc::new(FolderDisk::open(folder)?);
        finish(folder).map_err(|source| RecoverError::Io { folder: folder.to_owned(), source })?;
        let (identity, cluster_id) = identity(&*disk, folder, node_id)?;
        let as_disk: Arc<dyn Disk> = disk.clone();
        let (log, _) = Log::look(as_disk.clone(), identity.storage_id).map_err(damaged)?;
        let (snapshots, _) = SnapshotFiles::look(as_disk).await.map_err(damaged)?;
        let LockHistory { table, members, last_known_fence, last, committed, .. } =
            LockHistory::read(&log, &snapshots).await?;
        if !members.addrs.contains_key(&node_id) {
            let what = format!("node {node_id} is no member of its cluster, as far as it knows");
            return Err(RecoverError::Refused(what));
        }
        let cluster = table.cluster().map(|cluster| cluster.0);
        let ancestors = cluster.into_iter().chain(Lineage::load(&*disk).ancestors).collect();
        let high_water_mark = read_high_water_mark(folder);
        let loss = check_high_water_mark(&log, high_water_mark.as_ref()).err();
        let (locks_held, waiters) = table.counts();
        let findings = Findings {
            answering: probe_all(node_id, cluster, &others(node_id, &members, &table)).await,
            node_id,
            cluster_id,
            is_voter: members.voters.contains(&node_id),
            voters: members.voters.into_iter().collect(),
            last_index: last.1,
            committed_index: committed,
            as_of_unix_ms: table.wall_clock(table.now()),
            last_fence: table.last_fence(),
            locks_held,
            waiters,
            sessions: table.sessions_len(),
            loss,
        };
        let (folder, marked) =
            (folder.to_owned(), high_water_mark.map(|high_water_mark| high_water_mark.point.index));
        let members = members.addrs;
        Ok(Self { folder, disk, findings, table, last_known_fence, last, marked, members, ancestors })
    }

    /// What there is.
    pub fn findings(&self) -> &Findings {
        &self.findings
    }

    /// Makes the node the only member of a new cluster.
    ///
    /// # Errors
    /// If another voter may live, the disk fails, or there are no fences left.
    pub async fn carry_out(mut self) -> Result<Recovered, RecoverError> {
        if let Some(objection) = self.findings.objection() {
            return Err(RecoverError::Refused(objection));
        }
        let cluster = ClusterId(random_u128::<TokioRuntime>());
        let last_known_fence = Some(self.last_known_fence);
        let since_unix_ms = self.findings.as_of_unix_ms.unwrap_or(0).max(wall_clock());
        let holds = Holds::Kept;
        self.table.reseed(&Reseed { cluster, since_unix_ms, last_known_fence, holds })?;
        let io = |source| RecoverError::Io { folder: self.folder.clone(), source };
        let (term, last) = self.last;
        let node_id = self.findings.node_id;
        let (own, lost) = self.members.clone().into_iter().partition(|(id, _)| *id == node_id);
        let founding = Founding {
            node_id,
            storage_id: random_u128::<TokioRuntime>(),
            cluster,
            term,
            // A log that has lost entries has to end behind them: its witness knows of them.
            index: self.marked.map_or(last, |marked| last.max(marked + 1)),
            members: own,
            ancestors: self.ancestors.clone(),
            lost,
        };
        let made = switch::begin(&self.folder).map_err(io)?;
        let made: Arc<dyn Disk> = Arc::new(FolderDisk::open(&made)?);
        found(made, &founding, &self.table).await.map_err(io)?;
        switch::commit(&self.folder).map_err(io)?;
        finish(&self.folder).map_err(io)?;
        drop(self.disk);
        Ok(Recovered { cluster, fences_above: Fence(self.table.last_fence()) })
    }
}

/// The other voters, each with the data folder that it has registered.
fn others(node_id: NodeId, members: &Members, table: &LockTable) -> Vec<Asked> {
    let others = members.voters.iter().filter(|id| **id != node_id);
    let asked = |id: &NodeId| {
        let peer = PeerAddress { node: *id, addr: members.addrs.get(id)?.clone() };
        Some(Asked { peer, storage: table.storage_of(CoreNodeId(*id)).map(|storage| storage.0) })
    };
    others.filter_map(asked).collect()
}

fn identity(disk: &dyn Disk, folder: &Path, node_id: NodeId) -> Result<(Identity, String), RecoverError> {
    let refused = |what| Err(RecoverError::Refused(what));
    let folder = folder.display();
    match Identity::load(disk).map_err(damaged)? {
        None => refused(format!("there is no node in {folder}")),
        Some(identity) if identity.node_id != node_id => {
            let owner = identity.node_id;
            refused(format!("the data folder {folder} belongs to node {owner}, not to node {node_id}"))
        }
        Some(identity) if !VersionRange::HERE.contains(identity.version) => {
            let what = format!("the data folder {folder} is");
            refused(unsupported_version(&what, identity.version, VersionRange::HERE))
        }
        Some(identity) => match identity.cluster_id.clone() {
            Some(cluster) => Ok((identity, cluster)),
            None => refused(format!("node {node_id} has never been part of a cluster")),
        },
    }
}

/// What the snapshot and the log of a node come to.
struct LockHistory {
    table: LockTable,
    members: Members,
    last_known_fence: Fence,
    /// Term and index.
    last: (u64, u64),
    committed: u64,
    /// How many voters there were at the last entry that is known to be committed.
    known_voters: usize,
}

impl LockHistory {
    /// Whatever this node has may have been told as a success: so all of it counts, also what it does not know to be
    /// committed.
    async fn read(log: &Log, snapshots: &SnapshotFiles) -> Result<Self, RecoverError> {
        let snapshot = snapshots.newest();
        let table = match &snapshot {
            Some(file) => read_table(file, VersionRange::HERE).await.map_err(damaged)?,
            None => LockTable::default(),
        };
        let mut history = Self {
            table,
            members: Members::default(),
            last_known_fence: Fence(0),
            last: (0, 0),
            committed: 0,
            known_voters: 0,
        };
        let mut next = 0;
        if let Some(snapshot) = &snapshot {
            history.members = codec::members_of_meta(snapshot.meta()).map_err(damaged)?;
            history.note(snapshot.point())?;
            history.committed = snapshot.point().index;
            history.known_voters = history.members.voters.len();
            next = snapshot.point().index + 1;
        }
        if log.first_index() > next {
            let what = format!(
                "the log begins only at entry {}, and no sound snapshot reaches it",
                log.first_index()
            );
            return Err(RecoverError::Damaged(what));
        }
        let committed = log.committed().map(|bytes| codec::decode_committed::<TokioRuntime>(&bytes));
        let committed = committed.transpose().map_err(damaged)?.map_or(0, |log_id| log_id.index);
        history.committed = history.committed.max(committed);
        history.last_known_fence = Fence(history.table.last_fence());
        let end = log.last().map_or(0, |last| last.index + 1);
        while next < end {
            let records = log.entries(next..end, LOG_READ_BYTES).map_err(damaged)?;
            if records.is_empty() {
                return Err(RecoverError::Damaged(format!("entry {next} of the log is missing")));
            }
            for record in &records {
                history.apply(record)?;
                next = record.index + 1;
            }
        }
        history.committed = history.committed.min(history.last.1);
        if history.members.voters.len() == 1 && history.known_voters == 1 {
            // Whatever the only voter has is committed, whether it was told so or not.
            history.committed = history.last.1;
            history.last_known_fence = Fence(history.table.last_fence());
        }
        Ok(history)
    }

    fn apply(&mut self, record: &crate::storage::log::LogRecord) -> Result<(), RecoverError> {
        if let Some(bytes) = codec::batch_of(record) {
            let group = Batch::decode(&bytes).map_err(damaged)?;
            self.table.apply(&group);
        }
        if let Some(members) = codec::members_in(record).map_err(damaged)? {
            self.members = members;
        }
        self.note(&LogPoint { index: record.index, id: record.id.clone() })?;
        if record.index <= self.committed {
            self.known_voters = self.members.voters.len();
            self.last_known_fence = Fence(self.table.last_fence());
        }
        Ok(())
    }

    fn note(&mut self, point: &LogPoint) -> Result<(), RecoverError> {
        let log_id = codec::decode_point::<TokioRuntime>(point).map_err(damaged)?;
        self.last = (codec::term_of::<TokioRuntime>(&log_id), log_id.index);
        Ok(())
    }
}

fn damaged(error: impl std::fmt::Display) -> RecoverError {
    RecoverError::Damaged(error.to_string())
}

fn wall_clock() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
