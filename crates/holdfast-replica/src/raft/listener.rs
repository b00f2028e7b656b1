//! Callbacks through which the state machine reports applied entries.

use std::sync::Arc;

use holdfast_core::{Batch, ClusterId, ClusterTime, Event, LockTable, Outcome};

/// A place in the applied log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

/// How far this replica is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) position: Position,
    /// Term of the last entry that was applied before the first one of the present term; 0 if that is not known.
    pub(crate) term_before: u64,
    /// Cluster time of the last applied entry.
    pub(crate) now: ClusterTime,
    pub(crate) cluster: Option<ClusterId>,
    /// Whether the cluster is made of another one's state, and nothing has happened in it yet.
    pub(crate) reopens: bool,
}

/// What a replica has just done to its state.
#[derive(Debug)]
pub enum StateChange<'a> {
    /// It applied the next entry of the log.
    Entry {
        /// Term of the entry.
        term: u64,
        /// The entry's commands; none for what openraft itself put into the log.
        batch: Option<&'a Batch>,
        /// What each came to.
        outcomes: &'a [Outcome],
        /// What happened.
        events: &'a [Event],
    },
    /// It began with this state, or replaced its own: from a snapshot.
    Snapshot,
}

/// Hears of each change of a replica's state, with the index of the last applied entry and the state as it is now.
///
/// Called with the state locked: must be quick, and must not look at the replica.
pub type OnApplied = Arc<dyn Fn(u64, StateChange<'_>, &LockTable) + Send + Sync>;

/// Connects the state machine to the `apply` layer. Called with the state locked: must not lock it again.
pub(crate) trait ApplyListener: Send + Sync {
    /// An entry was applied.
    fn applied(&self, position: Position, table: &LockTable, events: Vec<Event>);
    /// A snapshot replaced the state.
    fn installed(&self, position: Position, table: &LockTable);
}
