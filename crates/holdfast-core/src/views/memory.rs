//! The table's memory, and which commands would add to it. Nodes use these views to keep the table within its budget.

use crate::commands::op::Op;
use crate::locks::memory::{RecordBytes, hold_bytes};
use crate::locks::tombstone::PRUNED_PER_ENTRY;
use crate::table::LockTable;
use crate::time::units::ClusterTime;
use crate::values::ids::AttemptKey;
use crate::values::memory::{Growth, ORIGINAL_BYTES, TableMemory};
use crate::values::text::{LockName, Metadata};

const TOMBSTONE_BYTES: u64 = 144;
const SESSION_TOMBSTONE_BYTES: u64 = 192;
const MULTI_LOCK_BYTES: u64 = 128;
/// For each lock of a multi-lock attempt.
const MULTI_LOCK_ITEM_BYTES: u64 = 88;
/// For each hold or waiter that has a call time.
const CALL_TIME_BYTES: u64 = 104;

impl LockTable {
    /// Estimates the table's memory, in constant time.
    ///
    /// The latest events and the statistics are left out. Their size is bounded, and no client could free them.
    pub fn memory(&self) -> TableMemory {
        let RecordBytes { holds, waiters, sessions, completed_runs, lock_delays } = self.indexes.bytes;
        TableMemory {
            holds: holds
                + MULTI_LOCK_BYTES * self.many.records().len() as u64
                + MULTI_LOCK_ITEM_BYTES * self.many.lock_count() as u64
                + CALL_TIME_BYTES * self.periods.attempts.len() as u64,
            waiters,
            sessions,
            completed_runs: completed_runs + self.periods.incomplete.memory(),
            lock_delays,
            tombstones: TOMBSTONE_BYTES * self.tombstones.map().len() as u64
                + SESSION_TOMBSTONE_BYTES * self.sessions.ended_map().len() as u64
                + self.dismissals.memory()
                + self.periods.slow.memory(),
            redis_keys: self.keys.memory + ORIGINAL_BYTES * self.cluster.originals.len() as u64,
        }
    }

    /// How a lock or session command would grow the table. Drafts classify transactions.
    pub fn growth_of(&self, op: &Op) -> Growth {
        let is_new = match op.without_caller() {
            Op::Proclaim { lock, key, metadata } if self.enlarges_hold(lock, key, metadata) => {
                return Growth::ForHolder;
            }
            Op::OpenSession { key, .. } => self.sessions.id_of(key, self.now).is_none(),
            Op::AcquireMany(attempt) => {
                self.many.get(&attempt.key).is_none()
                    && attempt.items.iter().all(|item| self.is_new_attempt(&item.part.lock, &item.part.key))
            }
            Op::AcquireWithOptions(attempt) | Op::Campaign(attempt) | Op::AcquireRun(attempt, _)
                if attempt.options.period_ms().is_some()
                    && self.dismissals.get(&attempt.acquire.key, self.now).is_some() =>
            {
                false
            }
            op => op.acquire().is_some_and(|attempt| self.is_new_attempt(&attempt.lock, &attempt.key)),
        };
        if is_new { Growth::NewState } else { Growth::None }
    }

    /// When the oldest tombstone expires. The first entry after that time prunes it.
    pub fn first_tombstone_expiry(&self) -> Option<ClusterTime> {
        let expiries = [
            self.tombstones.first_expiry(),
            self.sessions.first_tombstone_expiry(),
            self.dismissals.attempts.first_expiry(),
            self.dismissals.runs.first_expiry(),
            self.periods.incomplete.first_expiry(),
            self.periods.slow.first_expiry(),
        ];
        expiries.into_iter().flatten().min()
    }

    /// Whether the table has more tombstones than one entry prunes.
    pub fn has_many_tombstones(&self) -> bool {
        let lens = [
            self.tombstones.map().len(),
            self.sessions.ended_map().len(),
            self.dismissals.attempts.map().len(),
            self.dismissals.runs.map().len(),
            self.periods.incomplete.map().len(),
            self.periods.slow.map().len(),
        ];
        lens.into_iter().any(|len| len > PRUNED_PER_ENTRY)
    }

    fn is_new_attempt(&self, name: &LockName, key: &AttemptKey) -> bool {
        self.locks.get(name).is_none_or(|lock| lock.hold(key).is_none())
            && self.waiter(name, key).is_none()
            && self.tombstones.get(key, self.now).is_none_or(|tombstone| self.allows_restart(tombstone))
    }

    fn enlarges_hold(&self, name: &LockName, key: &AttemptKey, metadata: &Metadata) -> bool {
        self.locks.get(name).and_then(|lock| lock.hold(key)).is_some_and(|hold| {
            let mut changed = hold.clone();
            changed.set_metadata(metadata.clone());
            hold_bytes(name, &changed) > hold_bytes(name, hold)
        })
    }
}
