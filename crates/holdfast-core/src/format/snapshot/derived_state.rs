//! Checks that a table's derived state equals what loading its snapshot would rebuild.
//!
//! Replicas load snapshots at different times. If a rule forgets to update an index, they have the same snapshot bytes
//! but different indexes, and a later entry can give them different results. That takes a rare sequence of commands,
//! whereas this check fails at the entry that left the index stale.

use std::collections::BTreeSet;

use super::SnapshotReader;
use crate::comparison::{Difference, compare, compare_fields};
use crate::table::{CurrentEntry, Indexes, LockTable};
use crate::values::ids::Ticket;
use crate::values::text::LockName;

impl LockTable {
    /// Rebuilds the table from its snapshot, and returns the first difference that could affect a later entry.
    ///
    /// This is for tests. Tables below [`crate::ClusterVersion::CONSISTENT_GRANT_ORDER`] have known differences.
    #[doc(hidden)]
    pub fn check_derived_state(&self) -> Result<(), Difference> {
        let (mut snapshot, mut reader) = (self.snapshot(), SnapshotReader::default());
        while let Some(piece) = snapshot.next_piece() {
            reader.push(&piece).expect("a table's own snapshot is valid");
        }
        self.compare_with(&reader.finish().expect("a table's own snapshot is complete and consistent"))
    }

    fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare("head_blocked", &self.queues_to_serve(), &rebuilt.queues_to_serve())?;
        compare("periods", &self.stale_tickets(), &Vec::new())?;
        compare_fields! { self, rebuilt;
            equal: now, cluster, counters, locks, activity;
            nested: many, tombstones, dismissals, periods, sessions, keys, callers, history, indexes, entry;
        }
    }

    /// The tickets in `periods` that belong to no hold or waiter, and so would never be removed.
    fn stale_tickets(&self) -> Vec<&Ticket> {
        let holds = self.locks.values().flat_map(|lock| lock.holders.iter()).map(|hold| hold.ticket);
        let waiters = self.locks.values().flat_map(|lock| lock.waiters()).map(|waiter| waiter.ticket);
        let live: BTreeSet<_> = holds.chain(waiters).collect();
        let tickets = self.periods.attempts.keys().chain(self.periods.completed.keys());
        tickets.filter(|ticket| !live.contains(ticket)).collect()
    }

    /// The locks in `head_blocked` that matter. Serving a lock has no effect while it has no present waiter, or while a
    /// Redis key blocks it.
    fn queues_to_serve(&self) -> BTreeSet<&LockName> {
        let matters = |name: &&LockName| {
            let lock = self.locks.get(*name);
            lock.is_none_or(|lock| self.has_present_waiter(lock) && !self.is_blocked_by_key(name))
        };
        self.indexes.head_blocked.iter().filter(matters).collect()
    }
}

impl Indexes {
    /// The table compares `head_blocked`. The owner pool may differ, because it only shares the memory of equal strings.
    fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare_fields! { self, rebuilt;
            equal: free_with_waiters, deadlines, cooling_down, pools, bytes;
            nested: timers, waits, cooldown;
            custom: head_blocked, owners;
        }
    }
}

impl CurrentEntry {
    /// The arrivals may differ, because the next entry clears them before it runs a command.
    fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare_fields! { self, rebuilt;
            equal: grant_pending, events;
            custom: arrivals;
        }
    }
}
