//! The state of a migration from Redis: whether the old Redis (the upstream) or the cluster serves the keys.
//!
//! The order of the variants is the encoding: append, never insert or reorder.

use std::collections::BTreeSet;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::time::units::ClusterTime;
use crate::transactions::key::{Blob, Key};
use crate::transactions::transaction::Step;
use crate::values::ids::ClusterId;
use crate::values::version::ClusterVersion;

/// The maximum number of names in [`Traffic`]. Direct writes have the same limit.
pub const TRAFFIC_NAMES_MAX: usize = 4_096;
/// The maximum number of unsupported features in [`Traffic`].
pub const UNSUPPORTED_MAX: usize = 64;
/// The maximum number of channels in [`Reach`].
pub const CHANNELS_MAX: usize = 8;

/// The replicated state of a migration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpstreamState {
    /// Counts the transitions.
    pub revision: u64,
    /// The migration phase, which determines the store that serves the keys.
    pub phase: Phase,
    /// Incremented on a take-over or a change of upstream server. An upstream reply is valid only if this
    /// value has not changed since the command was forwarded.
    pub migration_epoch: u64,
    /// When the phase has last changed.
    pub switched_at: ClusterTime,
    /// The upstream.
    pub server: Server,
    /// The key patterns of the last take-over.
    pub patterns: Vec<String>,
    /// A summary of the traffic that the nodes have forwarded.
    pub traffic: Traffic,
    /// The [`UpstreamChange::id`] of the last transition.
    pub last_change: u64,
    /// Snapshots encode these fields separately.
    #[serde(skip)]
    pub extras: UpstreamExtras,
}

/// The fields added in cluster version 5.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpstreamExtras {
    /// Set when a take-over that records [`Originals`] starts, and cleared when the cluster resumes forwarding.
    pub record: Option<TakeOverRecord>,
    /// The databases and channels that forwarded commands wrote to.
    pub reach: Reach,
    /// The id of the cluster that started forwarding, or in which an operator last cleared the [`Traffic`].
    pub confirmed_in: Option<ClusterId>,
}

/// Describes the take-over that the cluster's keys come from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakeOverRecord {
    /// The revision just before the take-over started.
    pub revision: u64,
    /// The [`Server::id`] of the server that the keys were copied from.
    pub server: String,
    /// The databases that the take-over copied, or `None` for all databases.
    pub databases: Option<BTreeSet<u8>>,
}

/// The keys that a take-over copied. Keys created later are not included.
pub type Originals = OrdMap<Key, Original>;

/// A key that a take-over has copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Original {
    /// The key's state in the upstream when it was copied.
    pub fingerprint: Fingerprint,
    /// Whether a client or an operator has written or deleted the cluster's copy. An expiry does not count.
    pub is_changed: bool,
}

/// A summary of an upstream key, used to detect changes to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    /// A hash of its type and its value.
    pub digest: [u8; 16],
    /// Its deadline on the upstream's own clock.
    pub expires_unix_ms: Option<u64>,
}

/// The databases and channels that forwarded commands wrote to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reach {
    /// The databases that were written to.
    pub databases: BTreeSet<u8>,
    /// The first channels that clients published to.
    pub channels: BTreeSet<Blob>,
}

/// The migration phase, which determines the store that serves the keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The cluster serves the keys, and has never had an upstream.
    #[default]
    Unused,
    /// The cluster serves the keys. It already had keys when an upstream was configured, so only an operator
    /// can enable forwarding.
    Declined,
    /// Commands are forwarded to the upstream.
    Forwarding,
    /// The upstream finishes in-flight commands, while new ones wait.
    Draining,
    /// Commands wait while the keys are copied to the cluster.
    TakingOver,
    /// The cluster serves the keys after a take-over.
    TakenOver,
    /// Commands wait while the keys are copied to the upstream.
    HandingBack,
}

impl Phase {
    /// Whether the cluster answers from its own keys.
    pub fn is_local(self) -> bool {
        matches!(self, Self::Unused | Self::Declined | Self::TakenOver)
    }

    /// Whether new commands wait.
    pub fn is_paused(self) -> bool {
        matches!(self, Self::Draining | Self::TakingOver | Self::HandingBack)
    }
}

/// Identifies the upstream Redis. Contains no credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Server {
    /// An id that is unique among running servers.
    pub id: String,
    /// Each `HOST:PORT` at which a node has reached it.
    pub addresses: BTreeSet<String>,
}

/// A summary of forwarded commands, used to check a take-over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// Incremented each time the summary is cleared.
    pub generation: u64,
    /// Names of keys, without their databases.
    pub names: BTreeSet<Blob>,
    /// Descriptions of the commands and sizes that the Redis port does not support.
    pub unsupported: BTreeSet<String>,
    /// The database and name of each key written to the upstream since the last take-over, if that take-over has no
    /// [`TakeOverRecord`].
    pub direct_writes: BTreeSet<(u32, Blob)>,
}

/// A transition that applies only if the revision is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpstreamChange {
    /// The expected current revision.
    pub replaces: u64,
    /// A random id used to detect duplicates.
    pub id: u64,
    /// The state transition to apply.
    pub transition: Transition,
}

/// A step of the migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Transition {
    /// Prevent a cluster that has keys from starting to forward once they are gone.
    Decline,
    /// Forward to this server. Used initially, after the server restarts, and at the end of a hand-back.
    Forward(Server),
    /// Begin the take-over of the keys that match these patterns.
    Drain(Vec<String>),
    /// Stop relaying replies from the upstream.
    Seal,
    /// Write keys that were read from the upstream.
    Import {
        /// The writes.
        steps: Vec<Step>,
        /// The size limit of the key space, in bytes.
        bytes_max: u64,
    },
    /// End the take-over.
    TakeOver,
    /// Begin the hand-back to this server.
    HandBack(Server),
    /// Extend the pause.
    Prolong,
    /// Return to the state before the pause.
    Abort,
    /// Delete some of the keys that a hand-back or an aborted take-over has left.
    DropKeys,
    /// Empty the [`Traffic`], except for its direct writes, and the [`Reach`].
    Forget,
    /// Like `Drain`, for a take-over that keeps [`Originals`].
    DrainWithRecord {
        /// The patterns of the keys to migrate.
        patterns: Vec<String>,
        /// See [`TakeOverRecord::databases`].
        databases: Option<BTreeSet<u8>>,
    },
    /// Like `Import`, after `DrainWithRecord`.
    ImportWithRecord {
        /// The writes.
        steps: Vec<Step>,
        /// The size limit of the key space, in bytes.
        bytes_max: u64,
        /// The keys that are fully copied once these writes are applied.
        originals: Vec<(Key, Fingerprint)>,
    },
}

impl Transition {
    /// The cluster version that introduced this transition.
    pub fn since(&self) -> ClusterVersion {
        match self {
            Self::Decline
            | Self::Forward(_)
            | Self::Drain(_)
            | Self::Seal
            | Self::Import { .. }
            | Self::TakeOver
            | Self::HandBack(_)
            | Self::Prolong
            | Self::Abort
            | Self::DropKeys
            | Self::Forget => ClusterVersion::REDIS_MIGRATION,
            Self::DrainWithRecord { .. } | Self::ImportWithRecord { .. } => ClusterVersion::MIGRATION_RECORDS,
        }
    }
}

/// The part of the state that each command needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stage {
    /// See [`UpstreamState::revision`].
    pub revision: u64,
    /// The migration phase, which determines the store that serves the keys.
    pub phase: Phase,
    /// See [`UpstreamState::migration_epoch`].
    pub migration_epoch: u64,
    /// Whether the cluster forwards, and still has keys.
    pub has_leftovers: bool,
}
