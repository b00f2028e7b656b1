//! Restores a backup into the data directory of an initial member of a new cluster.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use holdfast_core::{
    ClusterId, Fence, FencesUsedUp, Holds, Intervention, LockTable, Owner, Reason, Reseed, SnapshotReader,
};
use openraft_rt_tokio::TokioRuntime;
use sha2::{Digest as _, Sha256};

use crate::runtime::env::{Disk, NodeId, Runtime, random_u128};
use crate::start::initial_data_dir::{InitialConfig, init_data_dir};
use crate::storage::backup::format::{self, BackupHeader, BadBackup};
use crate::storage::disk::{DataDirError, DirectoryDisk};

/// The disk space that a node needs in addition to the state, in bytes.
const SPARE_BYTES: u64 = 16 << 20;
/// The root of an ext4 file system has this directory even when it is new.
const LOST_AND_FOUND: &str = "lost+found";

/// The options of a restore.
#[derive(Clone, Debug)]
pub struct RestoreOptions {
    /// The backup.
    pub file: PathBuf,
    /// The new node's data directory, which must be empty or not exist.
    pub data_dir: PathBuf,
    /// The new node.
    pub node_id: NodeId,
    /// The ids and peer addresses (`HOST:PORT`) of all initial members of the new cluster.
    pub members: BTreeMap<NodeId, String>,
    /// Whether the operator has listed the members. Otherwise `members` has only this node.
    pub are_members_listed: bool,
    /// Whether to keep the holds. This must be the same on all initial members.
    pub holds: RestoredHolds,
}

/// What a restore does with the holds in the backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestoredHolds {
    /// Their tokens stay valid, and their TTLs restart.
    #[default]
    Kept,
    /// They are forcibly released.
    Dropped,
}

impl RestoredHolds {
    /// Part of the new cluster's id. Raise it when the same backup would produce a different state in this mode, so that
    /// members restored by different releases reject each other.
    fn restore_version(self) -> u32 {
        match self {
            Self::Kept => 2,
            Self::Dropped => 3,
        }
    }

    fn as_holds(self) -> Holds {
        let by = || Intervention {
            by: Owner::new("operator").expect("a valid owner"),
            reason: Reason::new("restored without holds").expect("a valid reason"),
        };
        match self {
            Self::Kept => Holds::Kept,
            Self::Dropped => Holds::Ended(by()),
        }
    }
}

/// The result of a successful restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The backup's header.
    pub backup: BackupHeader,
    /// The new cluster's id, which is the same on all nodes that restore the same backup with the same options.
    pub cluster: ClusterId,
    /// All fences that the new cluster issues are higher than this.
    pub fences_above: Fence,
    /// Locks that are held.
    pub locks_held: u64,
    /// The number of waiters.
    pub waiters: u64,
    /// Live sessions.
    pub sessions: u64,
    /// The names of the Redis keys that look like counters.
    pub counters: Vec<String>,
    /// The revision of the access policy that is in force again; 0 if the backup has none.
    pub access_revision: u64,
    /// Whether the Redis port will forward to an old Redis.
    pub will_forward: bool,
}

/// Why a restore failed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The backup cannot be used.
    #[error("{}: {source}. Nothing was written", .file.display())]
    Backup {
        /// The file.
        file: PathBuf,
        /// What is wrong with it.
        source: BadBackup,
    },
    /// The member list does not include this node.
    #[error("the initial cluster does not include this node (id {0}). Nothing was written")]
    NotListed(NodeId),
    /// The backup may be of several members, which would each become a separate cluster.
    #[error(
        "cannot determine the members of the new cluster, because the backup's cluster has had {nodes} nodes and no list \
         is configured. Nothing was written. Pass the same --initial-cluster, with all members, on every node that you \
         restore. To replace one node of a running cluster, start it with --join instead. Only if this node is to be the \
         whole cluster, pass --initial-cluster {node_id}={peer_addr}"
    )]
    MembersUnknown {
        /// How many nodes the backup's cluster has had, including removed ones.
        nodes: usize,
        /// This node.
        node_id: NodeId,
        /// Its peer address.
        peer_addr: String,
    },
    /// The data directory is not empty.
    #[error(
        "the data directory {} is not empty: it contains {found:?}. Specify an empty or new directory, or \
         stop the node and move its files aside. If an interrupted restore left these files, delete them first. See \
         docs/operate/data-directory.md#empty-a-data-directory",
        .directory.display()
    )]
    NotEmpty {
        /// The data directory.
        directory: PathBuf,
        /// One of its files.
        found: String,
    },
    /// The new cluster would run out of fences.
    #[error(transparent)]
    Fences(#[from] FencesUsedUp),
    /// There is not enough disk space.
    #[error("{} has {free} bytes free, but {needed} are needed. Nothing was written", .directory.display())]
    NoRoom {
        /// The data directory.
        directory: PathBuf,
        /// Bytes that are free.
        free: u64,
        /// Bytes that are needed.
        needed: u64,
    },
    /// The data directory cannot be used.
    #[error("{0}")]
    Directory(#[from] DataDirError),
    /// The disk failed. Partial files are removed if possible, and no node can start from them.
    #[error("the data directory {} cannot be written: {source}. Delete its contents and try again", .directory.display())]
    Io {
        /// The data directory.
        directory: PathBuf,
        /// The IO error.
        source: io::Error,
    },
}

/// Creates a data directory from a backup.
///
/// # Errors
/// The backup is fully verified before anything is written. See [`RestoreError`].
pub async fn restore(options: RestoreOptions) -> Result<Restored, RestoreError> {
    let RestoreOptions { file, data_dir, node_id, members, are_members_listed, holds } = options;
    let peer_addr = members.get(&node_id).ok_or(RestoreError::NotListed(node_id))?.clone();
    check_empty(&data_dir)?;
    let source = fs::File::open(&file).map(io::BufReader::new).map_err(BadBackup::from);
    let (backup, len, mut table) =
        source.and_then(read).map_err(|source| RestoreError::Backup { file, source })?;
    if !are_members_listed && table.nodes_len() > 1 {
        return Err(RestoreError::MembersUnknown { nodes: table.nodes_len(), node_id, peer_addr });
    }
    let initial_config = reseed::<TokioRuntime>(&mut table, &backup, node_id, members, holds)?;
    let disk: Arc<dyn Disk> = Arc::new(DirectoryDisk::open(&data_dir)?);
    let io = |source| RestoreError::Io { directory: data_dir.clone(), source };
    let (free, needed) = (disk.free_bytes().map_err(io)?, len + len / 4 + SPARE_BYTES);
    if free < needed {
        remove_all(&data_dir);
        return Err(RestoreError::NoRoom { directory: data_dir, free, needed });
    }
    if let Err(source) = init_data_dir(disk, &initial_config, &table).await {
        remove_all(&data_dir);
        return Err(io(source));
    }
    let (locks_held, waiters) = table.counts();
    Ok(Restored {
        backup,
        cluster: initial_config.cluster,
        fences_above: Fence(table.last_fence()),
        locks_held,
        waiters,
        sessions: table.sessions_len(),
        counters: table.counter_names().map(|name| name.to_string()).collect(),
        access_revision: table.access().revision,
        will_forward: table.has_inherited_forwarding(),
    })
}

/// Restores a backup that is in memory onto an empty disk, and keeps its holds. The simulation uses this.
///
/// # Errors
/// If the backup is damaged or the disk fails.
pub async fn restore_onto<R: Runtime>(
    disk: Arc<dyn Disk>,
    backup: &[u8],
    node_id: NodeId,
    members: BTreeMap<NodeId, String>,
) -> io::Result<()> {
    let (backup, _, mut table) = read(backup).map_err(io::Error::other)?;
    let initial_config = reseed::<R>(&mut table, &backup, node_id, members, RestoredHolds::Kept);
    init_data_dir(disk, &initial_config.map_err(io::Error::other)?, &table).await
}

/// Turns the backup's table into the first state of a new cluster.
fn reseed<R: Runtime>(
    table: &mut LockTable,
    backup: &BackupHeader,
    node_id: NodeId,
    members: BTreeMap<NodeId, String>,
    holds: RestoredHolds,
) -> Result<InitialConfig, FencesUsedUp> {
    let cluster = cluster_of(backup, &members, holds);
    let since_unix_ms = backup.taken_unix_ms;
    table.reseed(&Reseed { cluster, since_unix_ms, last_known_fence: None, holds: holds.as_holds() })?;
    Ok(InitialConfig {
        node_id,
        storage_id: random_u128::<R>(),
        cluster,
        term: backup.term,
        index: backup.applied_index,
        members,
        ancestors: vec![backup.cluster.0],
        lost: BTreeMap::new(),
    })
}

fn check_empty(directory: &Path) -> Result<(), RestoreError> {
    let unreadable = |source| DataDirError::Io { directory: directory.to_owned(), source };
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(unreadable)?,
    };
    for entry in entries {
        let name = entry.map_err(unreadable)?.file_name();
        if name != LOST_AND_FOUND {
            let found = name.to_string_lossy().into_owned();
            return Err(RestoreError::NotEmpty { directory: directory.to_owned(), found });
        }
    }
    Ok(())
}

/// Returns the backup's header, its length in bytes, and its table.
pub(super) fn read(mut source: impl io::Read) -> Result<(BackupHeader, u64, LockTable), BadBackup> {
    let mut reader = SnapshotReader::default();
    let summary = format::read(&mut source, |chunk| reader.push(chunk).map_err(|error| error.to_string()))?;
    let finished = reader.finish().map_err(|error| error.to_string());
    let table = finished.and_then(|table| match table.cluster() == Some(summary.header.cluster) {
        true => Ok(table),
        false => Err("its header and its data belong to different clusters".to_owned()),
    });
    let table = table.map_err(|what| BadBackup::Damaged { offset: 0, what })?;
    Ok((summary.header, summary.bytes, table))
}

/// The members restore without talking to each other, so the id is a hash of all that determines their state.
fn cluster_of(backup: &BackupHeader, members: &BTreeMap<NodeId, String>, holds: RestoredHolds) -> ClusterId {
    let mut hash = Sha256::new();
    hash.update(b"holdfast restore");
    hash.update(holds.restore_version().to_le_bytes());
    hash.update(backup.encode().bytes);
    hash.update([u8::from(holds == RestoredHolds::Dropped)]);
    for (id, addr) in members {
        hash.update(id.to_le_bytes());
        hash.update((addr.len() as u64).to_le_bytes());
        hash.update(addr.as_bytes());
    }
    let hash: [u8; 32] = hash.finalize().into();
    let (first, _) = hash.split_first_chunk().expect("a hash has 32 bytes");
    ClusterId(u128::from_be_bytes(*first))
}

/// The data directory was empty before. Any leftover has no identity file, so no node starts from it.
fn remove_all(directory: &Path) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let _ = fs::remove_file(entry.path());
    }
}

#[cfg(test)]
mod tests;
