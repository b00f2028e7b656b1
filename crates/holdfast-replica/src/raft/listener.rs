//! Callbacks through which the state machine reports applied entries.

use std::sync::Arc;

use holdfast_core::keys::KeyChange;
use holdfast_core::{Batch, ClusterId, ClusterTime, Event, LockTable, Outcome};

/// Term and index of an applied entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

/// A summary of the applied state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) position: Position,
    /// The term of the last applied entry before the current term, or 0 if unknown.
    pub(crate) term_before: u64,
    /// Cluster time of the last applied entry.
    pub(crate) now: ClusterTime,
    pub(crate) cluster: Option<ClusterId>,
    /// Whether the cluster starts from a snapshot and has applied no batch yet.
    pub(crate) needs_fence_advance: bool,
}

/// A change of a replica's state.
#[derive(Debug)]
pub enum StateChange<'a> {
    /// It applied the next entry of the log.
    Entry {
        /// Term of the entry.
        term: u64,
        /// The entry's commands; `None` for openraft's own entries.
        batch: Option<&'a Batch>,
        /// The outcome of each command.
        outcomes: &'a [Outcome],
        /// The resulting events.
        events: &'a [Event],
    },
    /// It loaded or installed a snapshot.
    Snapshot,
}

/// An observer of state changes. It gets the applied index and the new state.
///
/// It runs with the state locked, so it must be quick and must not call the replica.
pub type OnApplied = Arc<dyn Fn(u64, StateChange<'_>, &LockTable) + Send + Sync>;

/// Connects the state machine to the `apply` layer. Called with the state locked: must not lock it again.
pub(crate) trait ApplyListener: Send + Sync {
    /// An entry was applied.
    fn applied(&self, position: Position, table: &LockTable, events: Vec<Event>, keys: &[(u64, KeyChange)]);
    /// A snapshot replaced the state.
    fn installed(&self, position: Position, table: &LockTable);
}
