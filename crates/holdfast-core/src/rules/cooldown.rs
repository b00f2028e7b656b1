//! The rules of the delay after a lost hold, and of runs that happen once per period.

use triomphe::Arc;

use crate::commands::outcome::{CommandOutput, Rejection};
use crate::events::cause::Cause;
use crate::locks::cooldown::{Cooldown, Done};
use crate::locks::hold::Hold;
use crate::locks::memory::{completed_run_bytes, lock_delay_bytes};
use crate::locks::waiter::Waiter;
use crate::table::LockTable;
use crate::time::hold_options::{HoldOptions, is_once};
use crate::time::units::ClusterTime;
use crate::values::ids::{AttemptKey, Fence};
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;

impl LockTable {
    /// Starts the delay that a hold requested, if the hold expired or was ended by force.
    pub(crate) fn start_delay(&mut self, name: &LockName, hold: &Hold, cause: Cause) {
        let delay_ms = hold.options().map_or(0, |options| options.delay_ms());
        let is_unwanted = matches!(cause, Cause::Expired | Cause::SessionExpired | Cause::Forced);
        if delay_ms == 0 || !is_unwanted {
            return;
        }
        let until = self.now.after(delay_ms);
        let lock = self.lock_entry(name);
        let former = lock.delayed_until();
        if former.is_none_or(|former| former < until) {
            lock.change_cooldown(|cooldown| cooldown.delayed_until = Some(until));
            self.indexes.cooldown.delays.insert((until, self.stored_name(name)));
            match former {
                Some(former) => drop(self.indexes.cooldown.delays.remove(&(former, name.clone()))),
                None => self.indexes.bytes.lock_delays += lock_delay_bytes(name),
            }
        }
    }

    /// Records a completed run until its period ends, and dismisses the waiters for the same run.
    pub(crate) fn complete_run(&mut self, name: &LockName, key: &AttemptKey) {
        let hold =
            self.locks.get(name).and_then(|lock| lock.hold(key)).expect("the caller has seen the hold");
        let Some(period_ms) = hold.options().and_then(|options| options.period_ms()) else { return };
        let until = hold.granted_at.after(period_ms);
        let done = Done { owner: hold.owner.clone(), fence: hold.fence, at: self.now, until };
        let former = self.locks.get(name).and_then(|lock| lock.done());
        if former.is_some_and(|former| former.until > until) {
            return;
        }
        if until > self.now {
            self.start_period(name, done.clone());
        } else if self.cluster.version < ClusterVersion::DISMISSALS {
            return;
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

    /// Ends the `once` waits that began before the end of the run's period. Later ones wait for the next run.
    fn dismiss_standbys(&mut self, name: &LockName, done: &Done) {
        let lock = self.locks.get(name).expect("the run still holds the lock");
        let in_period = lock.waiters().take_while(|waiter| waiter.waiting.since < done.until);
        let standbys = in_period.filter(|waiter| is_once(waiter.options.as_deref()));
        let tickets: Vec<_> = standbys.map(|waiter| waiter.ticket).collect();
        // A standby may have an unclaimed grant beside a shared run. It is dismissed only if that grant is taken back.
        let is_standby = |hold: &&Hold| {
            let unclaimed = hold.extras.unclaimed.as_ref();
            is_once(hold.options().as_ref()) && unclaimed.is_some_and(|wait| wait.waiting.since < done.until)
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

    /// Ends the period of the completed run with this fence. The lock's holds and its delay are not affected.
    ///
    /// A cleared run leaves no record, so that its memory is freed. A missing run may therefore have been cleared by an
    /// earlier try of this command, and is reported as a [duplicate](CommandOutput::is_duplicate).
    pub(crate) fn clear_run(&mut self, name: &LockName, fence: Fence) -> CommandOutput {
        let done = self.locks.get(name).and_then(|lock| lock.done()).filter(|done| done.fence == fence);
        let Some(done) = done else { return CommandOutput::Left { count: 0 } };
        self.indexes.bytes.completed_runs -= completed_run_bytes(name, &done.owner);
        self.indexes.cooldown.periods.remove(&(done.until, name.clone()));
        self.lock_entry(name).change_cooldown(|cooldown| cooldown.done = None);
        self.dismissals.remove_run(fence);
        self.grant_next(name);
        CommandOutput::Done
    }

    /// Rejects an attempt with a period while a completed run's period lasts.
    pub(crate) fn check_not_done(
        &self,
        name: &LockName,
        options: Option<&HoldOptions>,
    ) -> Result<(), Rejection> {
        self.already_done(name).filter(|_| is_once(options)).map_or(Ok(()), Err)
    }

    /// Rejects an attempt with a period that a run has recently dismissed.
    pub(crate) fn check_not_dismissed(
        &self,
        key: &AttemptKey,
        options: Option<&HoldOptions>,
    ) -> Result<(), Rejection> {
        match is_once(options).then(|| self.dismissals.get(key, self.now)).flatten() {
            Some(done) => Err(done.rejection(self.now)),
            None => Ok(()),
        }
    }

    /// The run that has dismissed this attempt, or else the lock's completed run while its period lasts.
    pub(crate) fn run_done_for(&self, name: &LockName, key: &AttemptKey) -> Option<&Done> {
        self.dismissals.get(key, self.now).or_else(|| self.locks.get(name)?.done())
    }

    /// The rejection for a waiter that has left the queue with [`Cause::AlreadyDone`]. There is none if its run was cleared
    /// since then or, below [`ClusterVersion::DISMISSALS`], if the run's period has ended.
    pub fn dismissal(&self, name: &LockName, key: &AttemptKey) -> Option<Rejection> {
        self.run_done_for(name, key).map(|done| done.rejection(self.now))
    }

    /// The rejection that describes the lock's completed run, while its period lasts.
    pub fn already_done(&self, name: &LockName) -> Option<Rejection> {
        self.locks.get(name)?.done().map(|done| done.rejection(self.now))
    }

    /// Whether this is the grant of the run that was completed.
    pub(crate) fn is_done_by(&self, name: &LockName, fence: Fence) -> bool {
        self.locks.get(name).and_then(|lock| lock.done()).is_some_and(|done| done.fence == fence)
    }

    /// Ends the earliest cooldown.
    pub(crate) fn end_first_cooldown(&mut self) {
        if let Some((at, name)) = self.indexes.cooldown.pop() {
            self.end_cooldown_of(&name, at);
        }
    }

    /// Clears the lock's delay and period if they have elapsed by `at`.
    pub(crate) fn end_cooldown_of(&mut self, name: &LockName, at: ClusterTime) {
        let Some(lock) = self.locks.get_mut(name).map(Arc::make_mut) else { return };
        let timers = &mut self.indexes.cooldown;
        let bytes = &mut self.indexes.bytes;
        lock.extras.change(|extras| {
            let Some(cooldown) = &mut extras.cooldown else { return };
            if let Some(until) = cooldown.delayed_until.take_if(|until| *until <= at) {
                timers.delays.remove(&(until, name.clone()));
                bytes.lock_delays -= lock_delay_bytes(name);
            }
            if let Some(done) = cooldown.done.take_if(|done| done.until <= at) {
                timers.periods.remove(&(done.until, name.clone()));
                bytes.completed_runs -= completed_run_bytes(name, &done.owner);
            }
            extras.cooldown.take_if(|cooldown| **cooldown == Cooldown::default());
        });
        self.grant_next(name);
    }
}
