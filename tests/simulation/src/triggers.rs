//! Triggers inject a fault at an exact point in the disk, the network or a client.

use std::sync::{Arc, Mutex};

use super::executor;
use super::faults::{Fault, Trigger};

/// Something that has just happened at a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TriggerPoint {
    /// Votes or entries were written to its log and are not synced yet.
    Written,
    /// Votes or entries were synced, but are not acknowledged yet.
    Synced,
    /// A snapshot was renamed into place. The data directory is not synced yet, and the log is not purged.
    SnapshotNamed,
    /// A purged segment of the log was removed.
    SegmentRemoved,
    /// The node has sent a vote response.
    VoteGiven,
    /// The node has sent entries that no follower has received yet.
    EntriesSent,
    /// The node has sent an append response.
    EntriesAcknowledged,
    /// The node has received a leadership transfer request.
    TransferArrived,
    /// A chunk of a snapshot has arrived.
    SnapshotChunkArrived,
    /// The node has asked the leader to confirm a grant.
    ClaimSent,
    /// The node has forwarded commands to the leader.
    ForwardSent,
    /// The node has sent a grant to a client.
    ClientTold,
}

/// Where a trigger fired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) node: u64,
    /// The peer of the message, or else the node itself.
    pub(crate) peer: u64,
}

impl Place {
    pub(crate) fn at(node: u64) -> Self {
        Self { node, peer: node }
    }
}

/// The armed triggers, and the faults of those that fired. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Triggers(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    armed: Vec<Trigger>,
    due: Vec<(Fault, Place)>,
}

impl Triggers {
    pub(crate) fn arm(&self, trigger: Trigger) {
        self.0.lock().expect("one thread").armed.push(trigger);
    }

    pub(crate) fn disarm_all(&self) {
        let mut inner = self.0.lock().expect("one thread");
        inner.armed.clear();
        inner.due.clear();
    }

    /// Reports a trigger point. Returns whether a trigger fired. Its faults are injected once the task yields.
    pub(crate) fn reach(&self, point: TriggerPoint, place: Place) -> bool {
        let mut inner = self.0.lock().expect("one thread");
        let mut hits = Vec::new();
        inner.armed.retain_mut(|trigger| {
            if trigger.point != point {
                return true;
            }
            if trigger.skip > 0 {
                trigger.skip -= 1;
                return true;
            }
            hits.extend(trigger.then.iter().map(|fault| (fault.clone(), place)));
            false
        });
        let hit = !hits.is_empty();
        if hit {
            inner.due.extend(hits);
            executor::interrupt();
        }
        hit
    }

    /// Takes the faults of the triggers that fired.
    pub(crate) fn take_due(&self) -> Vec<(Fault, Place)> {
        std::mem::take(&mut self.0.lock().expect("one thread").due)
    }
}
