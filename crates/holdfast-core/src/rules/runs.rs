//! The rules of completed runs: which `once` requests they dismiss or reject.

use crate::commands::outcome::{CommandOutput, Rejection};
use crate::events::cause::Cause;
use crate::locks::cooldown::{Done, PeriodStart};
use crate::locks::hold::Hold;
use crate::locks::memory::completed_run_bytes;
use crate::locks::periods::{CallTime, RunRecord};
use crate::locks::waiter::Waiter;
use crate::table::LockTable;
use crate::time::hold_options::is_once;
use crate::time::units::ClusterTime;
use crate::values::ids::{AttemptKey, Fence, Ticket};
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;

impl LockTable {
    /// Records a completed run until its period ends, and dismisses the waiters for the same run.
    pub(crate) fn complete_run(&mut self, name: &LockName, key: &AttemptKey) {
        let lock = self.locks.get(name).expect("the caller has seen the hold");
        let hold = lock.hold(key).expect("the caller has seen the hold");
        let Some(period_ms) = hold.options().and_then(|options| options.period_ms()) else { return };
        let (ticket, called) = (hold.ticket, self.periods.call_time(hold.ticket));
        let period = self.periods.attempts.get(&ticket).and_then(|attempt| attempt.period);
        let done = Done {
            owner: hold.owner.clone(),
            fence: hold.fence,
            at: self.now,
            until: hold.granted_at.after(period_ms),
            covers_unix_ms: period.map(|period| period.ends_unix_ms.max(period.granted_unix_ms)),
        };
        // Of two shared holds that ran the same job, the lock keeps the run whose period ends last.
        let keeps_former = lock
            .done()
            .is_some_and(|former| former.until > done.until && former.covers(hold.granted_at, called));
        let is_stored = !keeps_former && done.until > self.now;
        let dismisses_since =
            if keeps_former { ClusterVersion::CALL_TIMES } else { ClusterVersion::DISMISSALS };
        if is_stored {
            self.start_period(name, done.clone());
        } else if self.cluster.version < dismisses_since {
            return;
        }
        if self.cluster.version >= ClusterVersion::CALL_TIMES {
            self.periods.completed.insert(ticket, ());
            self.periods.incomplete.remove(name);
        }
        if period.is_some() && (!is_stored || done.until < done.expires()) {
            self.periods.slow.insert(self.stored_name(name), done.clone());
        }
        self.dismiss_standbys(name, &done);
    }

    fn start_period(&mut self, name: &LockName, done: Done) {
        if let Some(former) = self.locks.get(name).and_then(|lock| lock.done()) {
            self.indexes.cooldown.periods.remove(&(former.until, name.clone()));
            self.indexes.bytes.completed_runs -= completed_run_bytes(name, &former.owner);
        }
        self.indexes.bytes.completed_runs += completed_run_bytes(name, &done.owner);
        self.indexes.cooldown.periods.insert((done.until, self.stored_name(name)));
        self.lock_entry(name).change_cooldown(|cooldown| cooldown.done = Some(done));
    }

    /// Ends the `once` waits that the run covers. Later ones wait for the next run.
    fn dismiss_standbys(&mut self, name: &LockName, done: &Done) {
        let lock = self.locks.get(name).expect("the run still holds the lock");
        let covers = |ticket: Ticket, since: ClusterTime| done.covers(since, self.periods.call_time(ticket));
        let standbys = lock.waiters().filter(|waiter| {
            is_once(waiter.options.as_deref()) && covers(waiter.ticket, waiter.waiting.since)
        });
        let tickets: Vec<_> = standbys.map(|waiter| waiter.ticket).collect();
        // A standby may have an unclaimed grant beside a shared run. It is dismissed only if that grant is taken back.
        let is_standby = |hold: &&Hold| {
            let unclaimed = hold.extras.unclaimed.as_ref();
            is_once(hold.options().as_ref())
                && unclaimed.is_some_and(|wait| covers(hold.ticket, wait.waiting.since))
        };
        let others = lock.holders.iter().filter(|hold| hold.fence != done.fence);
        for key in others.filter(is_standby).map(|hold| hold.key).collect::<Vec<_>>() {
            self.remember_dismissal(key, done);
        }
        for ticket in tickets {
            let waiter = self.lock_mut(name).and_then(|lock| lock.remove_waiter(ticket));
            self.dismiss(name, waiter.expect("the waiter is queued"), done);
        }
    }

    /// Ends the wait of a standby that was already removed from its queue.
    pub(crate) fn dismiss(&mut self, name: &LockName, waiter: Waiter, done: &Done) {
        self.remember_dismissal(waiter.key, done);
        self.end_wait(name, waiter, Cause::AlreadyDone);
    }

    fn remember_dismissal(&mut self, key: AttemptKey, done: &Done) {
        if self.cluster.version >= ClusterVersion::DISMISSALS {
            self.dismissals.insert(key, done, self.now);
        }
    }

    /// Ends the period of the run with this fence, whether it was completed or not. The lock's holds and its delay are not
    /// affected.
    ///
    /// A cleared run leaves no record, so that its memory is freed. A missing run may therefore have been cleared by an
    /// earlier try of this command, and is reported as a [duplicate](CommandOutput::is_duplicate).
    pub(crate) fn clear_run(&mut self, name: &LockName, fence: Fence) -> CommandOutput {
        if self.periods.incomplete.get(name, self.now).is_some_and(|run| run.fence == fence) {
            self.periods.incomplete.remove(name);
            return CommandOutput::Done;
        }
        let done = self.locks.get(name).and_then(|lock| lock.done()).filter(|done| done.fence == fence);
        let Some(done) = done else { return CommandOutput::Left { count: 0 } };
        self.indexes.bytes.completed_runs -= completed_run_bytes(name, &done.owner);
        self.indexes.cooldown.periods.remove(&(done.until, name.clone()));
        self.lock_entry(name).change_cooldown(|cooldown| cooldown.done = None);
        self.dismissals.remove_run(fence);
        self.periods.incomplete.remove(name);
        self.periods.slow.remove(name);
        self.grant_next(name);
        CommandOutput::Done
    }

    /// The completed run that covers a `once` request which is not in the queue.
    pub(crate) fn covering_run(&self, name: &LockName, called: Option<CallTime>) -> Option<&Done> {
        let stored = self.locks.get(name).and_then(|lock| lock.done());
        let slow = called.and_then(|_| self.periods.slow.get(name, self.now));
        stored.into_iter().chain(slow).find(|done| done.covers(self.now, called))
    }

    /// The rejection for a waiter that has left the queue with [`Cause::AlreadyDone`]. There is none if its run was cleared
    /// since then or, below [`ClusterVersion::DISMISSALS`], if the run's period has ended.
    pub fn dismissal(&self, name: &LockName, key: &AttemptKey, start: PeriodStart) -> Option<Rejection> {
        let done = self.dismissals.get(key, self.now).or_else(|| self.locks.get(name)?.done())?;
        Some(self.rejection_by(done, start))
    }

    pub(crate) fn rejection_by(&self, done: &Done, start: PeriodStart) -> Rejection {
        let unix_ms = self.unix_ms(self.now).filter(|_| start == PeriodStart::FirstCall);
        Rejection::AlreadyDone {
            owner: done.owner.clone(),
            fence: done.fence,
            next_in_ms: done.next_in_ms(self.now, unix_ms),
            done_ms_ago: self.now.since(done.at),
        }
    }

    /// Whether this is the grant of the run that was completed.
    pub(crate) fn is_done_by(&self, name: &LockName, fence: Fence) -> bool {
        self.locks.get(name).and_then(|lock| lock.done()).is_some_and(|done| done.fence == fence)
    }
}
