//! Code that only a planted bug runs.

use imbl::OrdMap;
use triomphe::Arc;

use crate::events::history::EventHistory;
use crate::locks::hold::Hold;
use crate::locks::lock::Lock;
use crate::planted::{Bug, planted};
use crate::table::LockTable;
use crate::values::share::{Permits, Share};
use crate::values::slots::Slots;
use crate::values::text::LockName;

/// These bugs get past the check of a snapshot's slots, so that the simulation has to find them.
pub(crate) const BUGS_THAT_LOSE_SLOTS: [Bug; 3] =
    [Bug::SlotsLostInSnapshot, Bug::PermitsLostInSnapshot, Bug::ExistingHoldsGetNoSlots];

/// Drops a part of the restored locks' state, if such a bug is planted.
pub(crate) fn lose_lock_state(locks: &mut OrdMap<LockName, Arc<Lock>>) {
    if crate::planted::POSSIBLE {
        *locks = locks.iter().map(|(name, lock)| (name.clone(), Arc::new(lock.with_losses()))).collect();
    }
}

impl LockTable {
    /// The highest fence among the current holds.
    pub(crate) fn highest_held(&self) -> u64 {
        let holders = self.locks.values().flat_map(|lock| lock.holders.iter());
        holders.map(|hold| hold.fence.0).max().unwrap_or(0)
    }
}

impl EventHistory {
    /// Drops or repeats the last event.
    pub(crate) fn with_losses(mut self) -> Self {
        if planted(Bug::EventLostInSnapshot) {
            self.kept.pop_back();
        }
        if planted(Bug::EventRepeatedAfterSnapshot)
            && let Some(last) = self.kept.last().cloned()
        {
            self.kept.push_back(last);
        }
        self
    }

    /// Skips the rest of an entry that a watcher has seen in part.
    pub(crate) fn after_entry_at(&self, from: usize) -> usize {
        let Some(delivered_to) = from.checked_sub(1).and_then(|at| self.kept.get(at)) else { return from };
        from + self.kept.skip(from).iter().take_while(|event| event.at == delivered_to.at).count()
    }
}

impl Lock {
    /// Drops a part of the lock's state.
    fn with_losses(&self) -> Self {
        let mut lock = self.clone();
        if planted(Bug::WaiterLostInSnapshot) {
            lock.extras.change(|extras| extras.queue = None);
        }
        if planted(Bug::LimitLostInSnapshot) {
            lock.extras.change(|extras| extras.limit = None);
        }
        if let Some(kept) = lock.extras.get_mut().and_then(|extras| extras.cooldown.as_mut()) {
            kept.delayed_until = kept.delayed_until.filter(|_| !planted(Bug::DelayLostInSnapshot));
            kept.done = kept.done.take().filter(|_| !planted(Bug::DoneLostInSnapshot));
        }
        if planted(Bug::SlotsLostInSnapshot) {
            lock.holders.iter_mut().for_each(|hold| hold.extras.change(|extras| extras.slots = Slots::NONE));
        }
        if planted(Bug::PermitsLostInSnapshot) {
            lock.holders.iter_mut().for_each(Hold::lose_permits);
        }
        lock
    }
}

impl Hold {
    /// Reduces the hold to one permit.
    fn lose_permits(&mut self) {
        if let Share::Permits(permits) = self.share
            && let Ok(one) = Permits::new(permits.limit().into(), 1)
        {
            self.share = Share::Permits(one);
        }
    }
}
