//! Remembers which completed run dismissed a `once` waiter, so that a retry does not repeat the job.
//!
//! The lock's own record of the run is not enough, because it ends with the period. These records last as long as
//! tombstones do, but are kept apart from them, because only a `once` request may see them. An attempt refers to its run by
//! the fence, so that clearing the run does not have to search for its attempts.

use serde::{Deserialize, Serialize};

use crate::comparison::{Difference, compare_fields};
use crate::locks::cooldown::Done;
use crate::locks::tombstone::{Timestamped, TombstoneMap};
use crate::time::units::ClusterTime;
use crate::values::ids::{AttemptKey, Fence};

/// The memory of a dismissed attempt.
const ATTEMPT_BYTES: u64 = 112;
/// The memory of a run, without its owner.
const RUN_BYTES: u64 = 192;

/// The recently dismissed attempts, and the runs that dismissed them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dismissals {
    pub(crate) attempts: TombstoneMap<AttemptKey, DismissedAttempt>,
    pub(crate) runs: TombstoneMap<Fence, DismissingRun>,
    /// The memory of the runs' owners. Derived: not part of a snapshot.
    owner_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DismissedAttempt {
    run: Fence,
    at: ClusterTime,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DismissingRun {
    pub(crate) done: Done,
    /// When the run last dismissed an attempt.
    at: ClusterTime,
}

impl Dismissals {
    pub(crate) fn insert(&mut self, key: AttemptKey, done: &Done, now: ClusterTime) {
        self.attempts.insert(key, DismissedAttempt { run: done.fence, at: now });
        if self.runs.get(&done.fence, now).is_none_or(|run| run.at < now) {
            self.remove_run(done.fence);
            self.owner_bytes += done.owner.memory();
            self.runs.insert(done.fence, DismissingRun { done: done.clone(), at: now });
        }
    }

    /// The run that dismissed this attempt, unless the record has expired or the run was cleared.
    pub(crate) fn get(&self, key: &AttemptKey, now: ClusterTime) -> Option<&Done> {
        let attempt = self.attempts.get(key, now)?;
        Some(&self.runs.get(&attempt.run, now)?.done)
    }

    pub(crate) fn remove_run(&mut self, fence: Fence) {
        self.owner_bytes -= self.runs.remove(&fence).map_or(0, |run| run.done.owner.memory());
    }

    pub(crate) fn prune(&mut self, now: ClusterTime) {
        self.attempts.prune(now, |_, _| {});
        self.runs.prune(now, |_, run| self.owner_bytes -= run.done.owner.memory());
    }

    pub(crate) fn memory(&self) -> u64 {
        ATTEMPT_BYTES * self.attempts.map().len() as u64
            + RUN_BYTES * self.runs.map().len() as u64
            + self.owner_bytes
    }

    pub(crate) fn restore(
        attempts: TombstoneMap<AttemptKey, DismissedAttempt>,
        runs: TombstoneMap<Fence, DismissingRun>,
    ) -> Self {
        let owner_bytes = runs.map().values().map(|run| run.done.owner.memory()).sum();
        Self { attempts, runs, owner_bytes }
    }

    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare_fields! { self, rebuilt;
            equal: owner_bytes;
            nested: attempts, runs;
        }
    }
}

impl Timestamped for DismissedAttempt {
    fn at(&self) -> ClusterTime {
        self.at
    }
}

impl Timestamped for DismissingRun {
    fn at(&self) -> ClusterTime {
        self.at
    }
}
