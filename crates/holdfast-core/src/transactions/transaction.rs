//! The command that changes keys.

use serde::{Deserialize, Serialize};

use crate::time::units::ClusterTime;
use crate::transactions::effect::Effect;
use crate::transactions::key::Key;
use crate::values::ids::NodeId;
use crate::values::owner::Owner;

/// Effects that are applied atomically, provided that everything they were computed from is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// The id used to detect duplicates.
    pub id: TransactionId,
    /// Whether a conflict reserves its keys for the next try.
    pub reserves: bool,
    /// The client that submitted the transaction.
    pub author: Author,
    /// The reads and effects.
    pub proposal: Proposal,
}

/// Identifies one execution of a request. A rerun after a conflict gets a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionId {
    /// The request's id, which stays the same across retries.
    pub call: CallId,
    /// A sequence number across all transactions since the node started.
    pub number: u64,
    /// The lowest transaction number that the node is still waiting for. Lower numbers are rejected from now on.
    pub oldest_awaited: u64,
}

/// Identifies a call at a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallId {
    /// The node.
    pub node: NodeId,
    /// The node's boot count.
    pub boot: u32,
    /// The call's number within that boot.
    pub number: u64,
}

/// The client that submitted the transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Author {
    /// The owner label for the locks that the transaction acquires.
    pub owner: Owner,
    /// Identifies the client's connection in the cluster. It only decides whether a Redis lock ends as released
    /// or deleted.
    pub connection: u64,
}

/// The reads and the effects of a [`crate::keys::Draft`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The observed state of each key that the draft read.
    pub conditions: Vec<(Key, Condition)>,
    /// The clock reading, if the draft read the time.
    pub clock: Option<ClockReading>,
    /// The effects to apply, in order.
    pub steps: Vec<Step>,
    /// The node's size limit for the key space. It is part of the command, so that all replicas use the same
    /// limit.
    pub bytes_max: u64,
}

impl Proposal {
    /// The effects, in order.
    pub fn effects(&self) -> impl Iterator<Item = &Effect> {
        self.steps.iter().map(|step| &step.effect)
    }

    /// The keys that the proposal writes. May contain duplicates.
    pub fn written(&self) -> impl Iterator<Item = &Key> {
        self.effects().filter_map(Effect::key)
    }

    /// The keys that the proposal reads or writes. May contain duplicates.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.conditions.iter().map(|(key, _)| key).chain(self.written())
    }

    /// Keeps only the clock reading. Committing the result proves that the log has reached the time that was read.
    pub fn only_clock(self) -> Self {
        Self { conditions: Vec::new(), steps: Vec::new(), ..self }
    }

    /// Whether no key was read, so that no concurrent write can invalidate it.
    pub fn is_blind(&self) -> bool {
        self.conditions.is_empty()
    }
}

/// The observed state of a key, which must be unchanged at commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The key's version, or `None` if the key did not exist.
    pub version: Option<u64>,
    /// Whether the lock with the same name was in use, or `None` if the read did not depend on it.
    pub is_locked: Option<bool>,
}

/// The time that was read. The commit must not be earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// The cluster time.
    pub now: ClusterTime,
    /// The Unix time of cluster time 0, in milliseconds.
    pub epoch_unix_ms: u64,
}

/// One effect of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The effect to apply.
    pub effect: Effect,
    /// Whether the same command read the key before this write.
    pub has_looked: bool,
}

/// The outcome of a transaction, with the resulting revision of the key space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// All effects were applied exactly once.
    Committed {
        /// A draft at this revision includes the effects.
        revision: u64,
    },
    /// No effect was applied, and a duplicate of this transaction will fail too.
    Conflict {
        /// A draft at this revision includes the conflicting change.
        revision: u64,
        /// Whether the call has a reservation now.
        is_reserved: bool,
    },
}
