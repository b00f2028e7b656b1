//! When the time that a draft has read may be told to a client.

use std::time::Duration;

use holdfast_core::keys::TIME_LEAD_MAX_MS;
use holdfast_core::{ClusterTime, ClusterVersion, LockTable};

/// The time of a draft, and what a reader of the Unix time must do before it counts.
#[derive(Clone, Copy)]
pub(super) struct DraftClock {
    pub(super) now: ClusterTime,
    /// No earlier leader's clock has given a reader a later time. A new leader's clock starts at the log's time, so readers
    /// wait until it has run this far.
    floor: ClusterTime,
    has_epoch: bool,
    /// Whether a reader needs an entry: to bring the log's time close to `now`, or to fix the epoch.
    pub(super) needs_entry: bool,
}

impl DraftClock {
    pub(super) fn of(table: &LockTable, now: ClusterTime, term_begun: ClusterTime) -> Self {
        let is_ahead_of_log = now.since(table.now()) > TIME_LEAD_MAX_MS;
        let fixes_epoch = table.version() == ClusterVersion::THIRD && table.key_revision() == 0;
        Self {
            now,
            floor: term_begun.after(TIME_LEAD_MAX_MS),
            has_epoch: table.key_epoch().is_some(),
            needs_entry: table.version() >= ClusterVersion::THIRD && (is_ahead_of_log || fixes_epoch),
        }
    }

    /// How long a reader has to wait at least, so that the time does not go back. None if it need not wait.
    pub(super) fn too_early_by(self) -> Option<Duration> {
        let is_early = !self.has_epoch || self.now < self.floor;
        is_early.then(|| Duration::from_millis(self.floor.since(self.now)))
    }
}
