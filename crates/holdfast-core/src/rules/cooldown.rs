//! The delay after a lost hold, and the end of a lock's cooldown.

use triomphe::Arc;

use crate::events::cause::Cause;
use crate::locks::cooldown::Cooldown;
use crate::locks::hold::Hold;
use crate::locks::memory::{completed_run_bytes, lock_delay_bytes};
use crate::table::LockTable;
use crate::time::units::ClusterTime;
use crate::values::text::LockName;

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
