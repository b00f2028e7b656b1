//! What a recovery reports: its findings, its result and its errors.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use holdfast_core::planted::{Bug, planted};
use holdfast_core::{ClusterId, Fence, FencesUsedUp};

use crate::network::{ProbeResult, SignOfLife, UncheckedNode};
use crate::runtime::env::NodeId;
use crate::storage::disk::DataDirError;
use crate::storage::node_store::HighWaterMarkError;

/// The result of inspecting a node's data directory.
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
    /// The time of the node's state by the leader's wall clock, in Unix milliseconds. `None` if no leader has published
    /// its clock.
    pub as_of_unix_ms: Option<u64>,
    /// The last fence that it knows of.
    pub last_fence: u64,
    /// Locks that are held.
    pub locks_held: u64,
    /// The number of waiters.
    pub waiters: u64,
    /// Live sessions.
    pub sessions: u64,
    /// The names of the Redis keys that look like counters.
    pub counters: Vec<String>,
    /// Entries that the node's log has lost. The node does not start with such a log.
    pub loss: Option<HighWaterMarkError>,
    /// Whether the data directory was refused or has diverged. The node does not vote with such a directory.
    pub is_refused: bool,
    /// The other voters that may be alive.
    pub responding: Vec<ProbeResult>,
    /// The other voters whose host names did not resolve. They do not prevent a recovery.
    pub unchecked: Vec<UncheckedNode>,
}

impl Findings {
    /// Whether the node has its cluster's complete state and can start, so that no recovery is needed.
    pub fn is_whole(&self) -> bool {
        self.voters == [self.node_id] && self.is_usable()
    }

    fn is_usable(&self) -> bool {
        self.loss.is_none() && !self.is_refused
    }

    /// Why a recovery is refused, and what to do instead. None if it is allowed.
    pub fn objection(&self) -> Option<String> {
        if self.responding.is_empty() || planted(Bug::RecoveryIgnoresLiveVoters) {
            return None;
        }
        let living = self.responding.iter().filter(|signs| signs.sign == SignOfLife::Responds).count();
        let with_this_one = living + usize::from(self.is_voter && self.is_usable());
        let advice = match with_this_one > self.voters.len() / 2 {
            _ if self.is_refused => {
                "This node cannot rejoin them. If they have the current data, replace this node instead of \
                 recovering it. If they are copies or were rolled back, first stop the responding nodes \
                 permanently"
            }
            true => "Together with this node, the cluster still has a majority: start this node as usual",
            false => {
                "First stop the responding nodes permanently, or run the recovery on one of them if its log \
                 is longer"
            }
        };
        let signs: Vec<_> = self.responding.iter().map(ToString::to_string).collect();
        Some(format!("{}. {advice}", signs.join("; ")))
    }
}

/// The result of a successful recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The new cluster.
    pub cluster: ClusterId,
    /// Its only member, with the peer address.
    pub members: BTreeMap<NodeId, String>,
    /// All fences that the new cluster issues are higher than this.
    pub fences_above: Fence,
}

/// Why a recovery failed.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// Recovery is not allowed, for example because the directory belongs to another node or other voters are still
    /// running.
    #[error("{0}. Nothing was changed")]
    Refused(String),
    /// The node's data is damaged.
    #[error(
        "{0}. Nothing was changed. Restore a backup instead, or recover from another node's data directory"
    )]
    Damaged(String),
    /// The new cluster would run out of fences.
    #[error(transparent)]
    Fences(#[from] FencesUsedUp),
    /// The data directory is unavailable, usually because another process has locked it.
    #[error("{0}. Nothing was changed")]
    Directory(#[from] DataDirError),
    /// The disk failed. The next start finds either the old state or the new one.
    #[error("the data directory {} cannot be written: {source}", .directory.display())]
    Io {
        /// The data directory.
        directory: PathBuf,
        /// The IO error.
        source: io::Error,
    },
}

pub(super) fn damaged(error: impl std::fmt::Display) -> RecoverError {
    RecoverError::Damaged(error.to_string())
}
