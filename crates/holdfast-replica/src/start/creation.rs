//! Stops a start that would create a cluster, if the server objects to that. A member of a cluster always starts.

use std::path::Path;

use crate::raft::snapshots::read_table;
use crate::start::open::{DataDir, OpenError, damaged};
use crate::start::recover;

/// Why this node must not create a cluster. Each objection is the complete message for the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CreationObjections {
    /// Applies if the data directory has no cluster.
    pub to_founding: Option<String>,
    /// Applies if the data directory was restored from a backup, and its cluster has never had a leader.
    pub to_restored: Option<String>,
}

impl CreationObjections {
    /// Runs before the directory is opened, so that a refused node leaves no files that prevent a join or a restore.
    pub(super) fn check_unopened(&self, directory: &Path) -> Result<(), OpenError> {
        match &self.to_founding {
            Some(why) if recover::has_no_state(directory) => Err(OpenError::WouldCreate(why.clone())),
            _ => Ok(()),
        }
    }

    /// A node that has waited in vain to form or join a cluster has an identity and a log, so only their content counts.
    pub(super) async fn check(&self, directory: &DataDir) -> Result<(), OpenError> {
        let is_blank = directory.log.last().is_none() && directory.snapshots.newest().is_none();
        let why = match (&self.to_founding, &self.to_restored) {
            (Some(why), _) if is_blank => why,
            (_, Some(why)) if is_newly_restored(directory).await? => why,
            _ => return Ok(()),
        };
        Err(OpenError::WouldCreate(why.clone()))
    }
}

async fn is_newly_restored(directory: &DataDir) -> Result<bool, OpenError> {
    let Some(snapshot) = directory.snapshots.newest() else { return Ok(false) };
    let (index, lineage) = (snapshot.point().index, directory.lineage.get());
    let is_reseeded = directory.identity.cluster_id.is_some() && !lineage.ancestors.is_empty();
    // A recovery continues a member's directory: it leaves other members out, or keeps the old high-water mark.
    let is_recovered = !lineage.former_members.is_empty()
        || directory.node_store.high_water_mark().is_some_and(|mark| mark.point.index < index);
    if !is_reseeded || is_recovered || directory.log.last().is_some_and(|last| last.index > index) {
        return Ok(false);
    }
    // A later snapshot may also cover the whole log, but the first leader has advanced the fences in it.
    let table = read_table(&snapshot, directory.supported_versions).await.map_err(damaged)?;
    Ok(table.fence_advance_since_ms().is_some())
}
