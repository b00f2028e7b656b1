//! Which store answers for the keys while a system moves from Redis: the old Redis, called the upstream, or the cluster.
//!
//! The order of the variants is the encoding: append, never insert or reorder.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::time::units::ClusterTime;
use crate::transactions::key::Blob;
use crate::transactions::transaction::Step;

/// [`Traffic`] has at most so many names, and as many strays.
pub const TRAFFIC_NAMES_MAX: usize = 4_096;
/// It has at most so many unsupported features.
pub const UNSUPPORTED_MAX: usize = 64;

/// The replicated state of a move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpstreamState {
    /// Counts the transitions.
    pub revision: u64,
    /// Who answers.
    pub phase: Phase,
    /// Counts the changes of the store. An answer of the upstream is valid only within the tenure of its command.
    pub tenure: u64,
    /// When the phase has last changed.
    pub switched_at: ClusterTime,
    /// The upstream.
    pub server: Server,
    /// The keys of the last take-over.
    pub patterns: Vec<String>,
    /// What has passed through the nodes.
    pub traffic: Traffic,
    /// The [`UpstreamChange::id`] of the last transition.
    pub last_change: u64,
}

/// Who answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The cluster. It never had an upstream.
    #[default]
    Unused,
    /// The cluster. It had keys when it was given an upstream, so only an operator makes it forward.
    Declined,
    /// The upstream.
    Forwarding,
    /// The upstream, but only commands that are under way.
    Draining,
    /// Nobody. The keys are copied to the cluster.
    TakingOver,
    /// The cluster.
    TakenOver,
    /// Nobody. The keys are copied to the upstream.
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

/// Identifies the upstream. It has no secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Server {
    /// Differs between any two running servers.
    pub id: String,
    /// Each `HOST:PORT` at which a node has reached it.
    pub addresses: BTreeSet<String>,
}

/// What a switch has to know about the clients' commands.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// Counts how often it was emptied.
    pub generation: u64,
    /// Names of keys, without their databases.
    pub names: BTreeSet<Blob>,
    /// Descriptions of the commands and sizes that the port lacks.
    pub unsupported: BTreeSet<String>,
    /// The database and the name of each key that was written at the upstream since the last take-over.
    pub strays: BTreeSet<(u32, Blob)>,
}

/// A transition, on the condition that no other has come first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpstreamChange {
    /// The revision that it follows.
    pub replaces: u64,
    /// A random number, by which a repetition is recognised.
    pub id: u64,
    /// What it does.
    pub transition: Transition,
}

/// A step of a move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Transition {
    /// Keep a cluster that has keys from forwarding when it has none any more.
    Decline,
    /// Forward to this server: at first, after its restart, or at the end of a hand-back.
    Forward(Server),
    /// Begin the take-over of the keys that match these patterns.
    Drain(Vec<String>),
    /// Pass on no further answer of the upstream.
    Seal,
    /// Write keys that were read from the upstream.
    Import {
        /// The writes.
        steps: Vec<Step>,
        /// The limit of all keys together.
        bytes_max: u64,
    },
    /// End the take-over.
    TakeOver,
    /// Begin the hand-back to this server.
    HandBack(Server),
    /// Show that the pause is still needed.
    Prolong,
    /// Return to the state before the pause.
    Abort,
    /// Delete some of the keys that a hand-back or an aborted take-over has left.
    DropKeys,
    /// Empty the [`Traffic`], except for its strays.
    Forget,
}

/// The part of the state that each command needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stage {
    /// See [`UpstreamState::revision`].
    pub revision: u64,
    /// Who answers.
    pub phase: Phase,
    /// See [`UpstreamState::tenure`].
    pub tenure: u64,
    /// Whether the cluster forwards, and still has keys.
    pub has_leftovers: bool,
}
