//! Applies an entry with very many expiries in steps, so that other tasks can run in between.

use crate::commands::op::Batch;
use crate::rules::apply::Applied;
use crate::table::LockTable;
use crate::time::units::ClusterTime;

/// One expiry costs more than cloning this many deadlines.
const CLONES_PER_EXPIRY: usize = 64;

/// A copy of the table to which an entry is being applied. Readers see the original until it is finished.
#[derive(Debug)]
pub struct AppliedInSteps {
    table: LockTable,
    before: ClusterTime,
    step_len: usize,
}

impl LockTable {
    /// Starts to apply an entry to a copy. Returns none if too few deadlines are due to pay for the copy: use
    /// [`LockTable::apply`] then. `step_len` is at least one.
    pub fn apply_in_steps(&self, batch: &Batch, step_len: usize) -> Option<AppliedInSteps> {
        let deadlines = self.indexes.timers.len() + self.key_usage().expiring as usize;
        let (many, now) = (step_len.max(deadlines / CLONES_PER_EXPIRY), batch.now.max(self.now));
        if !self.indexes.timers.are_due(now, many) && self.keys.due(now).nth(many - 1).is_none() {
            return None;
        }
        let mut table = self.clone();
        let before = table.begin(batch);
        Some(AppliedInSteps { table, before, step_len })
    }
}

impl AppliedInSteps {
    /// Ends the next deadlines. Returns whether there may be more.
    pub fn step(&mut self) -> bool {
        self.table.end_due(self.step_len)
    }

    /// Returns the same table and result as [`LockTable::apply`] would.
    pub fn finish(mut self, batch: &Batch) -> (LockTable, Applied) {
        let applied = self.table.finish(batch, self.before);
        (self.table, applied)
    }
}
