//! The state of the node that a cluster is recovered from. It works on any disk, so the simulation runs it too.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use holdfast_core::{ClusterId, Fence, Holds, Reseed, VersionRange};

use super::findings::{Findings, RecoverError, Recovered, damaged};
use super::replay::Replayed;
use crate::network::compatibility::unsupported_version;
use crate::network::{Peering, ProbeTarget, probe_all, probe_directly};
use crate::runtime::env::{Disk, NodeId, PeerAddress, Runtime, random_u128};
use crate::start::initial_data_dir::{InitialConfig, init_data_dir};
use crate::storage::identity::Identity;
use crate::storage::lineage::Lineage;
use crate::storage::log::Log;
use crate::storage::node_store::{HighWaterMark, check_high_water_mark};
use crate::storage::refusal;
use crate::storage::snapshot_files::SnapshotFiles;

/// A stopped node whose disk was read.
pub struct Survivor {
    pub(super) findings: Findings,
    pub(super) directory: PathBuf,
    state: Replayed,
    /// The node's cluster and its ancestors, the nearest first.
    ancestors: Vec<u128>,
    /// The newest entry that is known to have been committed and durable here.
    marked: Option<u64>,
}

impl Survivor {
    /// Reads the node's disk and changes nothing. `directory` names the disk in errors.
    ///
    /// # Errors
    /// If the disk is damaged, or does not belong to a member with this id.
    pub async fn read(
        disk: Arc<dyn Disk>,
        directory: &Path,
        node_id: NodeId,
        mark: Option<HighWaterMark>,
    ) -> Result<Self, RecoverError> {
        let (identity, cluster_id) = identity(&*disk, directory, node_id)?;
        let (log, _) = Log::open_read_only(disk.clone(), identity.storage_id).map_err(damaged)?;
        let (snapshots, _) = SnapshotFiles::open_read_only(disk.clone()).await.map_err(damaged)?;
        let state = Replayed::read(&log, &snapshots).await?;
        let Replayed { table, members, .. } = &state;
        if !members.addrs.contains_key(&node_id) {
            let what = format!("node {node_id} is not a member of its cluster, as far as it knows");
            return Err(RecoverError::Refused(what));
        }
        let cluster = table.cluster().map(|cluster| cluster.0);
        let ancestors = cluster.into_iter().chain(Lineage::load(&*disk).ancestors).collect();
        let (locks_held, waiters) = table.counts();
        let findings = Findings {
            node_id,
            cluster_id,
            is_voter: members.voters.contains(&node_id),
            voters: members.voters.iter().copied().collect(),
            last_index: state.last.1,
            committed_index: state.committed,
            as_of_unix_ms: table.wall_clock(table.now()),
            last_fence: table.last_fence(),
            locks_held,
            waiters,
            sessions: table.sessions_len(),
            counters: table.counter_names().map(|name| name.to_string()).collect(),
            loss: check_high_water_mark(&log, mark.as_ref()).err(),
            is_refused: refusal::load(&*disk).map_err(damaged)?.is_some(),
            responding: Vec::new(),
            unchecked: Vec::new(),
        };
        let marked = mark.map(|mark| mark.point.index);
        Ok(Self { findings, directory: directory.to_owned(), state, ancestors, marked })
    }

    /// Asks the other voters over TCP whether they are alive.
    pub(super) async fn probe(&mut self) {
        (self.findings.responding, self.findings.unchecked) =
            probe_all(self.findings.node_id, self.cluster(), &self.other_voters()).await;
    }

    /// Probes the other voters in memory, for the simulation. `reach` returns the nodes that can be reached.
    pub fn probe_with(&mut self, reach: impl Fn(NodeId) -> Option<Peering>) {
        let probe = |target: &ProbeTarget| probe_directly(self.cluster(), target, &reach(target.peer.node)?);
        self.findings.responding = self.other_voters().iter().filter_map(probe).collect();
    }

    /// Writes a new cluster with this node as its only member to the disk that `empty_disk` returns.
    ///
    /// # Errors
    /// If another voter may be alive, the disk fails, or there are no fences left.
    pub async fn recover<R: Runtime>(
        self,
        now_unix_ms: u64,
        empty_disk: impl FnOnce() -> Result<Arc<dyn Disk>, RecoverError>,
    ) -> Result<Recovered, RecoverError> {
        if let Some(objection) = self.findings.objection() {
            return Err(RecoverError::Refused(objection));
        }
        let Replayed { mut table, members, last_known_fence, last: (term, last), .. } = self.state;
        let (node_id, cluster) = (self.findings.node_id, ClusterId(random_u128::<R>()));
        let since_unix_ms = self.findings.as_of_unix_ms.unwrap_or(0).max(now_unix_ms);
        let last_known_fence = Some(last_known_fence);
        table.reseed(&Reseed { cluster, since_unix_ms, last_known_fence, holds: Holds::Kept })?;
        let (own, lost) = members.addrs.into_iter().partition(|(id, _)| *id == node_id);
        let initial_config = InitialConfig {
            node_id,
            storage_id: random_u128::<R>(),
            cluster,
            term,
            // The high-water mark survives the recovery, so the new log must start after it even if entries were lost.
            index: self.marked.map_or(last, |marked| last.max(marked + 1)),
            members: own,
            ancestors: self.ancestors,
            lost,
        };
        let written = init_data_dir(empty_disk()?, &initial_config, &table).await;
        written.map_err(|source| RecoverError::Io { directory: self.directory, source })?;
        Ok(Recovered { cluster, members: initial_config.members, fences_above: Fence(table.last_fence()) })
    }

    fn cluster(&self) -> Option<u128> {
        self.state.table.cluster().map(|cluster| cluster.0)
    }

    /// The other voters, each with the data directory that it has registered.
    fn other_voters(&self) -> Vec<ProbeTarget> {
        let Replayed { table, members, .. } = &self.state;
        let target = |id: &NodeId| {
            let peer = PeerAddress { node: *id, addr: members.addrs.get(id)?.clone() };
            Some(ProbeTarget { peer, storage: table.storage_of(*id).map(|storage| storage.0) })
        };
        members.voters.iter().filter(|id| **id != self.findings.node_id).filter_map(target).collect()
    }
}

fn identity(disk: &dyn Disk, directory: &Path, node_id: NodeId) -> Result<(Identity, String), RecoverError> {
    let refused = |what| Err(RecoverError::Refused(what));
    let directory = directory.display();
    match Identity::load(disk).map_err(damaged)? {
        None => refused(format!("there is no node data in {directory}")),
        Some(identity) if identity.node_id != node_id => {
            let owner = identity.node_id;
            refused(format!("the data directory {directory} belongs to node {owner}, not to node {node_id}"))
        }
        Some(identity) if !VersionRange::SUPPORTED.contains(identity.version) => {
            let what = format!("the data directory {directory} is");
            refused(unsupported_version(&what, identity.version, VersionRange::SUPPORTED))
        }
        Some(identity) => match identity.cluster_id.clone() {
            Some(cluster) => Ok((identity, cluster)),
            None => refused(format!("node {node_id} has never been part of a cluster")),
        },
    }
}
