//! Records refusals and events in the statistics for the last hour.

use imbl::OrdMap;
use triomphe::Arc;

use crate::commands::op::{Op, RefusalReport};
use crate::commands::outcome::{CommandOutput, Outcome, Rejection};
use crate::events::event::Event;
use crate::keys::space::KeySpace;
use crate::locks::lock::Lock;
use crate::table::LockTable;
use crate::values::ids::Fence;
use crate::values::owner::Owner;
use crate::values::text::LockName;

impl LockTable {
    /// Runs a command, and counts it if it finds its lock busy.
    pub(crate) fn run_and_count(&mut self, op: &Op) -> Outcome {
        let events_before = self.entry.events.len();
        let outcome = self.run(op);
        // A waiter that gives up is counted by its event.
        if let Err(rejection) = &outcome
            && self.entry.events.len() == events_before
            && let Some((lock, owner)) = refused(op, rejection)
        {
            self.count_refusals(lock, owner, 1);
        }
        outcome
    }

    pub(crate) fn count_events(&mut self, events: &[Event]) {
        let Self { activity, locks, keys, .. } = self;
        activity.count_events(events, |name| oldest_fence(locks, keys, name));
    }

    /// Counts the refusals that a node has answered without the log. A repeated report counts once.
    pub(crate) fn count_report(&mut self, report: &RefusalReport) -> Outcome {
        if self.activity.reports.insert(report.node, report.id) != Some(report.id) {
            report.locks.iter().for_each(|(lock, owner, count)| self.count_refusals(lock, owner, *count));
            if report.unnamed > 0 {
                self.activity.count_unnamed_refusals(self.now, report.unnamed);
            }
        }
        Ok(CommandOutput::Done)
    }

    fn count_refusals(&mut self, lock: &LockName, owner: &Owner, count: u64) {
        let Self { activity, locks, keys, now, .. } = self;
        activity.count_refusals(*now, lock, owner, count, |name| oldest_fence(locks, keys, name));
    }
}

fn oldest_fence(locks: &OrdMap<LockName, Arc<Lock>>, keys: &KeySpace, name: &LockName) -> Option<Fence> {
    let of_hold = locks.get(name).and_then(|lock| Some(lock.holders.first()?.fence));
    of_hold.or_else(|| Some(keys.redis_locks_named(name).next()?.fence))
}

/// The lock and the owner of an acquire that was rejected because of contention.
fn refused<'a>(op: &'a Op, rejection: &'a Rejection) -> Option<(&'a LockName, &'a Owner)> {
    let (lock, owner) = match op.without_caller() {
        Op::AcquireMany(attempt) => (&attempt.items.iter().next()?.part.lock, &attempt.owner),
        op => op.acquire().map(|acquire| (&acquire.lock, &acquire.owner))?,
    };
    let (lock, why) = match rejection {
        Rejection::Of { lock, why } => (lock, &**why),
        why => (lock, why),
    };
    let is_busy = matches!(
        why,
        Rejection::Held { .. }
            | Rejection::Delayed { .. }
            | Rejection::QueueFull
            | Rejection::Deadlock { .. }
    );
    is_busy.then_some((lock, owner))
}
