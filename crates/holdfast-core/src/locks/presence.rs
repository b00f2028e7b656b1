//! Tracks each node's data directory, and whether its waiters are present.
//!
//! Granting a lock to a client of a dead node would block other clients. A waiter therefore counts as present
//! only while a node that has one of its requests sends heartbeats and has not restarted. Absent waiters are
//! skipped, but keep their queue positions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::time::units::ClusterTime;
use crate::values::ids::{NodeId, Origin, StorageId};

/// How long a node's heartbeat keeps its waiters present, in milliseconds.
pub const NODE_HEARTBEAT_MS: u64 = 2_000;

/// One node, as the state machine sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Node {
    pub(crate) storage: Option<StorageId>,
    /// The highest boot count seen.
    pub(crate) boot: u32,
    /// Its waiters count as present before this time.
    pub(crate) present_until: ClusterTime,
}

/// All nodes that ever registered or sent a heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Nodes(BTreeMap<NodeId, Node>);

impl Nodes {
    /// Records a heartbeat. Returns whether the node was absent before.
    pub(crate) fn node_heartbeat(&mut self, node: NodeId, boot: u32, now: ClusterTime) -> bool {
        let known = self.0.entry(node).or_default();
        if boot < known.boot {
            return false; // A late heartbeat of an earlier boot.
        }
        let was_absent = known.boot != boot || known.present_until <= now;
        known.boot = boot;
        known.present_until = now.after(NODE_HEARTBEAT_MS);
        was_absent
    }

    /// Marks the origin's node as absent, unless it has restarted since.
    pub(crate) fn mark_absent(&mut self, origin: Origin, now: ClusterTime) {
        if let Some(known) = self.0.get_mut(&origin.node).filter(|known| known.boot == origin.boot) {
            known.present_until = known.present_until.min(now);
        }
    }

    /// Whether a client connected through `origin` counts as present.
    pub(crate) fn is_present(&self, origin: Origin, now: ClusterTime) -> bool {
        self.0.get(&origin.node).is_some_and(|node| node.boot == origin.boot && node.present_until > now)
    }

    /// Whether a node's presence ended after `before` and by `now`.
    pub(crate) fn has_one_lapsed(&self, before: ClusterTime, now: ClusterTime) -> bool {
        self.0.values().any(|node| before < node.present_until && node.present_until <= now)
    }

    /// When the next node becomes absent without another heartbeat.
    pub(crate) fn next_lapse(&self, now: ClusterTime) -> Option<ClusterTime> {
        self.0.values().map(|node| node.present_until).filter(|until| *until > now).min()
    }

    /// Binds a node to its data directory. Returns false if it is already bound to a different one.
    pub(crate) fn register(&mut self, node: NodeId, storage: StorageId) -> bool {
        *self.0.entry(node).or_default().storage.get_or_insert(storage) == storage
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn storage(&self, node: NodeId) -> Option<StorageId> {
        self.0.get(&node)?.storage
    }
}
