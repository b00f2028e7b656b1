//! Prefix ownership. Locks outside the cluster's prefixes accept no new grants or waiters.

use std::ops::Bound;

use crate::commands::outcome::{CommandOutput, Outcome, Rejection};
use crate::events::cause::Cause;
use crate::table::LockTable;
use crate::values::ids::Fence;
use crate::values::lock_list::AttemptRef;
use crate::values::prefixes::{OwnedPrefixes, Prefixes};
use crate::values::text::LockName;

/// The highest fence that an operator can raise the counter to. It leaves half of all fences.
pub const FENCES_ABOVE_MAX: u64 = 1 << 52;

impl LockTable {
    /// The prefixes that the cluster owns.
    pub fn prefixes(&self) -> &OwnedPrefixes {
        &self.cluster.prefixes
    }

    /// The foreign locks with this prefix that still have a hold, a Redis lock, a delay or a completed run, in order.
    pub fn foreign_locks(&self, prefix: &str) -> impl Iterator<Item = LockName> {
        self.cluster.prefixes.prefixes.foreign_names(prefix, |from| {
            let mut locks = self.locks.range::<(Bound<&str>, Bound<&str>), str>((from, Bound::Unbounded));
            let (Bound::Included(start) | Bound::Excluded(start)) = from else { return None };
            let redis_lock =
                self.keys.redis_locks_from(start).find(|redis_lock| from != Bound::Excluded(redis_lock.name));
            locks
                .next()
                .map(|(name, _)| name.clone())
                .into_iter()
                .chain(redis_lock.map(|redis_lock| redis_lock.lock()))
                .min()
        })
    }

    /// Rejects a lock name that the cluster does not own.
    pub fn check_owned(&self, name: &LockName) -> Result<(), Rejection> {
        match self.cluster.prefixes.revision == 0 || self.cluster.prefixes.prefixes.owns(name.as_str()) {
            true => Ok(()),
            false => Err(Rejection::WrongCluster { lock: name.clone() }),
        }
    }

    /// Replaces the prefixes by compare-and-set. A repeated command succeeds again.
    ///
    /// The fences rise in the same command, so no grant of a new name has a fence that its former cluster has used.
    pub(crate) fn set_prefixes(
        &mut self,
        replaces: u64,
        prefixes: &Prefixes,
        fences_above: Fence,
    ) -> Outcome {
        let wanted = OwnedPrefixes { revision: replaces.saturating_add(1), prefixes: prefixes.clone() };
        if self.cluster.prefixes.revision != replaces && self.cluster.prefixes != wanted {
            return Err(Rejection::PrefixesChanged { current: self.cluster.prefixes.revision });
        }
        self.cluster.prefixes = wanted;
        self.counters.fence = self.counters.fence.max(fences_above.0.min(FENCES_ABOVE_MAX));
        self.end_foreign_waits();
        Ok(CommandOutput::Done)
    }

    /// Empties the queues of foreign locks. Queues are served only afterwards, so none of these waiters is granted.
    fn end_foreign_waits(&mut self) {
        let mut attempts = Vec::new();
        for lock in self.foreign_locks("") {
            attempts.extend(
                self.locks
                    .get(&lock)
                    .into_iter()
                    .flat_map(|record| record.waiters())
                    .map(|waiter| AttemptRef { lock: lock.clone(), key: waiter.key }),
            );
        }
        for attempt in &attempts {
            // A multi-lock waiter may already be gone, because leaving one queue removes it from all of them.
            if self.indexes.waits.ticket(&attempt.key).is_some() {
                self.leave(attempt, Cause::WrongCluster);
            }
        }
        attempts.dedup_by(|a, b| a.lock == b.lock);
        attempts.iter().for_each(|attempt| self.grant_next(&attempt.lock));
    }
}
