//! Initializes the data directory of an initial member of a new cluster from an existing state.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::{ClusterId, LockTable};
use openraft_rt_tokio::TokioRuntime;

use crate::raft::founding::{InitialRaftState, initial_state};
use crate::raft::log_store::durable;
use crate::runtime::env::{Disk, NodeId};
use crate::storage::identity::{Identity, StorageId};
use crate::storage::lineage::Lineage;
use crate::storage::log::Log;
use crate::storage::snapshot_files::{CHUNK_LEN_MAX, SnapshotFiles};

/// The node's initial configuration.
#[derive(Clone, Debug)]
pub(super) struct InitialConfig {
    pub(super) node_id: NodeId,
    pub(super) storage_id: StorageId,
    pub(super) cluster: ClusterId,
    /// The term of the state's last entry. The new cluster's log continues after it.
    pub(super) term: u64,
    pub(super) index: u64,
    /// The peer addresses of all initial members. The list must be the same on each of them.
    pub(super) members: BTreeMap<NodeId, String>,
    /// The clusters that it descends from, the parent first.
    pub(super) ancestors: Vec<u128>,
    /// The lost members of the parent cluster, with their peer addresses.
    pub(super) lost: BTreeMap<NodeId, String>,
}

/// Fills an empty data directory. The identity file is written last, so no node starts from an incomplete directory.
pub(super) async fn init_data_dir(
    disk: Arc<dyn Disk>,
    initial_config: &InitialConfig,
    table: &LockTable,
) -> io::Result<()> {
    let at = (initial_config.term, initial_config.index);
    let InitialRaftState { point, meta, vote } =
        initial_state::<TokioRuntime>(initial_config.node_id, at, &initial_config.members);
    let (files, _) = SnapshotFiles::open(disk.clone()).await?;
    let mut writer = files.create(point.clone(), meta).await?;
    let mut view = table.snapshot();
    while let Some(piece) = view.next_piece() {
        let mut piece = Bytes::from(piece);
        while !piece.is_empty() {
            writer.write_chunk(piece.split_to(piece.len().min(CHUNK_LEN_MAX))).await?;
        }
    }
    writer.finish().await?;
    let (log, _) = Log::open(disk.clone(), initial_config.storage_id).await.map_err(io::Error::other)?;
    durable(|done| log.set_vote(vote, done)).await?;
    durable(|done| log.purge(point.index, point.id.clone(), done)).await?;
    let (ancestors, former_members) = (initial_config.ancestors.clone(), initial_config.lost.clone());
    Lineage { ancestors, former_members, ..Lineage::default() }.save(&*disk).await?;
    let cluster = initial_config.cluster.to_string();
    let InitialConfig { node_id, storage_id, .. } = *initial_config;
    let identity = Identity::create_in(&*disk, node_id, storage_id, &cluster, table.version()).await;
    identity.map(drop).map_err(io::Error::other)
}
