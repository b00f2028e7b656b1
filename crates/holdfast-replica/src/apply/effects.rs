//! Passes applied entries to waiters, watchers, claims, counters and readers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_core::keys::KeyChange;
use holdfast_core::{AccessPolicy, ClusterTime, ClusterVersion, Event, LockTable};

use crate::apply::checkpoints::Checkpoints;
use crate::apply::claims::Claims;
use crate::apply::key_feed::{KeyFeed, KeyProgress};
use crate::apply::lock_counters::LockCounters;
use crate::apply::waiters::Waiters;
use crate::apply::watchers::Watchers;
use crate::raft::listener::{ApplyListener, Position, Progress};
use crate::raft::pacing::Pacing;
use crate::runtime::env::Runtime;
use crate::runtime::watch::Watched;

/// Determines when the leader proposes its next tick.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Schedule {
    pub(crate) next_due: Option<ClusterTime>,
    pub(crate) has_only_period_timers: bool,
    /// When the tick task wakes up by itself.
    wakes_at: ClusterTime,
}

/// The consumers of applied entries.
pub(crate) struct Effects {
    pub(crate) waiters: Waiters,
    pub(crate) watchers: Watchers,
    pub(crate) claims: Claims,
    pub(crate) counters: LockCounters,
    pub(crate) keys: KeyProgress,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) progress: Watched<Progress>,
    /// The term of the last applied entry, and [`Progress::needs_fence_advance`].
    pub(crate) term_and_fence_advance: Watched<(u64, bool)>,
    /// Notifies only of deadlines before the tick task's next wakeup.
    pub(crate) schedule: Watched<Schedule>,
    /// The table's estimated memory.
    pub(crate) table_bytes: AtomicU64,
    /// Its highest value, including the replay at startup. The housekeeper resets it.
    pub(crate) table_bytes_peak: AtomicU64,
    pub(crate) pacing: Arc<Pacing>,
    pub(crate) version: Watched<ClusterVersion>,
    pub(crate) access: Watched<AccessPolicy>,
}

impl Effects {
    pub(crate) fn new(waiters: Waiters, claims: Claims, counters: LockCounters, pacing: Arc<Pacing>) -> Self {
        Self {
            waiters,
            watchers: Watchers::default(),
            claims,
            counters,
            keys: KeyProgress::default(),
            checkpoints: Checkpoints::default(),
            progress: Watched::new(Progress::default()),
            term_and_fence_advance: Watched::new((0, false)),
            schedule: Watched::new(Schedule::default()),
            table_bytes: 0.into(),
            table_bytes_peak: 0.into(),
            pacing,
            version: Watched::new(ClusterVersion::FIRST),
            access: Watched::new(AccessPolicy::default()),
        }
    }

    /// Returns false if the entry at `index` is not applied within `timeout`.
    pub(crate) async fn wait_until_applied<R: Runtime>(&self, index: u64, timeout: Duration) -> bool {
        R::timeout(timeout, self.progress.wait_for(|progress| progress.position.index >= index)).await.is_ok()
    }

    /// Publishes the table's access policy if it is newer than the one in force.
    pub(crate) fn publish_access(&self, table: &LockTable) {
        self.access.change(|access| {
            let is_new = access.revision < table.access().revision;
            if is_new {
                *access = table.access().clone();
            }
            is_new
        });
    }

    fn advance(&self, position: Position, table: &LockTable) {
        // Publish the policy first, so that a node that reports an index already enforces the policy at that index.
        self.publish_access(table);
        let table_bytes = table.memory().total();
        self.table_bytes.store(table_bytes, Ordering::Relaxed);
        self.table_bytes_peak.fetch_max(table_bytes, Ordering::Relaxed);
        self.progress.change(|progress| {
            if position.term != progress.position.term {
                progress.term_before = progress.position.term;
            }
            progress.position = position;
            progress.now = table.now();
            progress.cluster = table.cluster();
            progress.needs_fence_advance = table.fence_advance_since_ms().is_some();
            true
        });
        let term_and_fence_advance = (position.term, table.fence_advance_since_ms().is_some());
        self.term_and_fence_advance
            .change(|last| std::mem::replace(last, term_and_fence_advance) != term_and_fence_advance);
        self.schedule.change(|schedule| {
            let needs_earlier_tick = schedule.has_only_period_timers && !table.has_only_period_timers();
            schedule.has_only_period_timers = table.has_only_period_timers();
            schedule.note_due(table.next_due()) || needs_earlier_tick || table.has_overdue()
        });
        self.version.change(|version| std::mem::replace(version, table.version()) != table.version());
    }

    /// Sets the tick task's next wakeup. `seen` is the deadline that it was computed from.
    pub(crate) fn set_wakeup(&self, at: ClusterTime, seen: Option<ClusterTime>) {
        self.schedule.change(|schedule| schedule.set_wakeup(at, seen));
    }
}

impl ApplyListener for Effects {
    fn applied(&self, position: Position, table: &LockTable, events: Vec<Event>, keys: &[(u64, KeyChange)]) {
        for event in &events {
            self.counters.count(position.index, event, table);
            if let Some(node) = self.claims.note(position.term, event, table) {
                self.pacing.request_commit_push(node, position.index);
            }
        }
        self.waiters.notify_all(position, &events, table);
        self.keys.advance(position.term, table, KeyFeed::Changes(keys));
        self.checkpoints.note_entry(position.index, self.progress.get().now, table);
        self.advance(position, table);
        self.watchers.applied(&events, table.seq());
    }

    fn installed(&self, position: Position, table: &LockTable) {
        self.counters.recount(table);
        self.waiters.resync(position, table);
        self.keys.advance(position.term, table, KeyFeed::Snapshot);
        self.advance(position, table);
        self.watchers.installed(table.seq());
    }
}

impl Schedule {
    /// Stores the next deadline. Returns whether the tick task must wake early.
    fn note_due(&mut self, next_due: Option<ClusterTime>) -> bool {
        let is_new = std::mem::replace(&mut self.next_due, next_due) != next_due;
        is_new && next_due.is_some_and(|due| due < self.wakes_at)
    }

    /// Returns whether an earlier deadline has arrived since `seen` was read.
    fn set_wakeup(&mut self, at: ClusterTime, seen: Option<ClusterTime>) -> bool {
        self.wakes_at = at;
        let next_due = std::mem::replace(&mut self.next_due, seen);
        self.note_due(next_due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_earlier_deadline_wakes_the_tick_task() {
        let at = |ms| Some(ClusterTime(ms));
        let mut schedule = Schedule::default();
        assert!(!schedule.set_wakeup(ClusterTime(100), None));
        assert!(!schedule.note_due(at(100)));
        assert!(schedule.note_due(at(99)));
        assert!(!schedule.note_due(at(99)), "that is no news");
        assert!(!schedule.note_due(None));
        assert!(!schedule.note_due(at(150)));
        assert!(!schedule.set_wakeup(ClusterTime(200), at(150)));
        assert!(schedule.set_wakeup(ClusterTime(200), at(180)), "it came between seeing and waiting");
    }
}
