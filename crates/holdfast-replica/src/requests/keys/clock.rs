//! Decides when the time that a draft has read may be returned, so that clients never see time go backwards.

use std::time::Duration;

use holdfast_core::keys::TIME_LEAD_MAX_MS;
use holdfast_core::{ClusterTime, ClusterVersion, LockTable};

/// A draft's time, and the conditions for returning it to a client as Unix time.
#[derive(Clone, Copy)]
pub(super) struct DraftClock {
    pub(super) now: ClusterTime,
    /// An upper bound on the times returned under earlier leaders. A new leader's clock starts at the log's time, so
    /// readers wait until it reaches this value.
    floor: ClusterTime,
    has_epoch: bool,
    /// Whether a reader needs an entry: to bring the log's time close to `now`, or to fix the epoch.
    pub(super) needs_entry: bool,
}

impl DraftClock {
    pub(super) fn of(table: &LockTable, now: ClusterTime, term_begun: ClusterTime) -> Self {
        let is_ahead_of_log = now.since(table.now()) > TIME_LEAD_MAX_MS;
        let fixes_epoch = table.version() == ClusterVersion::KEY_SPACE && table.key_revision() == 0;
        Self {
            now,
            floor: term_begun.after(TIME_LEAD_MAX_MS),
            has_epoch: table.key_epoch().is_some(),
            needs_entry: table.version() >= ClusterVersion::KEY_SPACE && (is_ahead_of_log || fixes_epoch),
        }
    }

    /// The minimum wait before the time can be returned without going backwards. `None` if no wait is needed.
    pub(super) fn too_early_by(self) -> Option<Duration> {
        let is_early = !self.has_epoch || self.now < self.floor;
        is_early.then(|| Duration::from_millis(self.floor.since(self.now)))
    }
}
