//! An entry by whose time very much is due: applied in steps, so that others can run between them.

use crate::command::Batch;
use crate::table::{Applied, LockTable};
use crate::time::ClusterTime;

/// So many deadlines are copied, with their table, for less than it costs to end one.
const COPIED_FOR_ONE_ENDED: usize = 64;

/// A copy of the table into which an entry is being applied. Until it is finished the table stays as it was for everybody.
#[derive(Debug)]
pub struct AppliedInSteps {
    table: LockTable,
    before: ClusterTime,
    step_len: usize,
}

impl LockTable {
    /// Begins to apply an entry to a copy, if a step's deadlines are over by its time and a copy costs little beside them;
    /// none otherwise, and then [`LockTable::apply`] is quick enough. `step_len` is at least one.
    pub fn apply_in_steps(&self, group: &Batch, step_len: usize) -> Option<AppliedInSteps> {
        let many = step_len.max(self.timers.len() / COPIED_FOR_ONE_ENDED);
        if !self.timers.are_due(group.now.max(self.now), many) {
            return None;
        }
        let mut table = self.clone();
        let before = table.begin(group);
        Some(AppliedInSteps { table, before, step_len })
    }
}

impl AppliedInSteps {
    /// Ends the next deadlines. Returns whether there may be more.
    pub fn step(&mut self) -> bool {
        self.table.end_due(self.step_len)
    }

    /// The table after the entry, and what that came to: the same as with [`LockTable::apply`].
    pub fn finish(mut self, group: &Batch) -> (LockTable, Applied) {
        let applied = self.table.finish(group, self.before);
        (self.table, applied)
    }
}
