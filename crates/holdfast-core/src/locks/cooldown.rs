//! State that outlasts a hold: the delay after a lost holder, and the period of a completed run.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::comparison::{Difference, compare_fields};
use crate::locks::periods::CallTime;
use crate::time::units::ClusterTime;
use crate::values::ids::Fence;
use crate::values::owner::Owner;
use crate::values::text::LockName;

/// A lock's cooldown. At least one field is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cooldown {
    /// The lock cannot be granted before this time.
    pub(crate) delayed_until: Option<ClusterTime>,
    pub(crate) done: Option<Done>,
}

/// A run that was completed, while its period lasts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Done {
    pub(crate) owner: Owner,
    pub(crate) fence: Fence,
    /// When the run was completed.
    pub(crate) at: ClusterTime,
    /// The grant plus the period.
    pub(crate) until: ClusterTime,
    /// If the run has a call time: the later of its grant and the end of its period, in Unix milliseconds. Snapshots encode
    /// it separately from the run.
    #[serde(skip)]
    pub(crate) covers_unix_ms: Option<u64>,
}

/// When the period of a `once` request begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeriodStart {
    /// With the grant of the completed run, in cluster time.
    Grant,
    /// With the job's first call, in Unix time. The request says how long ago its own call began.
    FirstCall,
}

impl Done {
    /// Whether this run has done the job of a `once` request that arrived at `since`.
    ///
    /// A wrong wall clock can make `covers_unix_ms` far too late, so `until` always limits the period.
    pub(crate) fn covers(&self, since: ClusterTime, called: Option<CallTime>) -> bool {
        match called.zip(self.covers_unix_ms) {
            Some((called, covers_unix_ms)) => called.unix_ms < covers_unix_ms && called.cluster < self.until,
            None => since < self.until,
        }
    }

    /// The time until a new call is no longer covered. `unix_ms` is `None` for a request without a call time.
    pub(crate) fn next_in_ms(&self, now: ClusterTime, unix_ms: Option<u64>) -> u64 {
        let in_real_time =
            self.covers_unix_ms.zip(unix_ms).map(|(covers, unix_ms)| covers.saturating_sub(unix_ms));
        self.until.since(now).min(in_real_time.unwrap_or(u64::MAX))
    }
}

/// The ends of all cooldowns, in order. Derived: not part of a snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct CooldownTimers {
    pub(crate) delays: BTreeSet<(ClusterTime, LockName)>,
    pub(crate) periods: BTreeSet<(ClusterTime, LockName)>,
}

impl CooldownTimers {
    pub(crate) fn next_due(&self) -> Option<ClusterTime> {
        let firsts = [self.delays.first(), self.periods.first()];
        firsts.into_iter().flatten().map(|(at, _)| *at).min()
    }

    /// Whether no delay timer is running.
    pub(crate) fn has_no_delay(&self) -> bool {
        self.delays.is_empty()
    }

    pub(crate) fn pop(&mut self) -> Option<(ClusterTime, LockName)> {
        let set = match (self.delays.first(), self.periods.first()) {
            (Some((delay, _)), Some((period, _))) if delay > period => &mut self.periods,
            (None, _) => &mut self.periods,
            _ => &mut self.delays,
        };
        set.pop_first()
    }

    /// Indexes a cooldown that was read from a snapshot.
    pub(crate) fn restore(&mut self, name: &LockName, cooldown: &Cooldown) {
        self.delays.extend(cooldown.delayed_until.map(|until| (until, name.clone())));
        self.periods.extend(cooldown.done.as_ref().map(|done| (done.until, name.clone())));
    }

    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare_fields! { self, rebuilt;
            equal: delays, periods;
        }
    }
}
