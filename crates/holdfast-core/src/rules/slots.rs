//! Numbered permits: from version 3 on, a grant of permits gets the lowest free slots of its lock.
//!
//! A hold keeps its slots until it ends. A grant fits under the limit in force, so its slots are below that limit, even
//! while earlier holds have higher ones.

use triomphe::Arc;

use crate::locks::hold::Hold;
use crate::locks::pools::Pools;
use crate::planted::{Bug, planted};
use crate::rules::planted_bugs::BUGS_THAT_LOSE_SLOTS;
use crate::table::LockTable;
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;

impl LockTable {
    /// Gives a new hold its slots.
    pub(crate) fn assign_slots(&mut self, name: &LockName, hold: &mut Hold) {
        if self.cluster.version >= ClusterVersion::SLOTS {
            hold.set_slots(self.indexes.pools.take(name, hold.share.permits()));
        }
    }

    /// Gives slots to the holds from before version 3, in the order of their grants. This visits every lock once.
    pub(crate) fn assign_slots_to_existing_holds(&mut self) {
        let semaphores = self.locks.iter().filter(|(_, lock)| lock.extras.limit.is_some());
        let names: Vec<_> = semaphores.map(|(name, _)| name.clone()).collect();
        for name in names.iter().filter(|_| !planted(Bug::ExistingHoldsGetNoSlots)) {
            let lock = Arc::make_mut(self.locks.get_mut(name).expect("the lock exists"));
            for hold in lock.holders.iter_mut() {
                hold.set_slots(self.indexes.pools.take(name, hold.share.permits()));
            }
        }
    }

    /// Rebuilds the slot index after a restore. Returns whether every permit has a unique slot, or no slot below version 3.
    pub(crate) fn restore_pools(&mut self) -> bool {
        let mut pools = Pools::default();
        let is_valid = self.locks.iter().all(|(name, lock)| {
            lock.holders.iter().all(|hold| {
                let count =
                    if self.cluster.version >= ClusterVersion::SLOTS { hold.share.permits() } else { 0 };
                hold.extras.slots.len() == count as usize && pools.restore(name, &hold.extras.slots)
            })
        });
        self.indexes.pools = pools;
        is_valid || BUGS_THAT_LOSE_SLOTS.into_iter().any(planted)
    }
}
