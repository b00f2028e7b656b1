//! State that outlasts a hold: the delay after a lost holder, and the period of a completed run.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::commands::outcome::Rejection;
use crate::comparison::{Difference, compare_fields};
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
    /// The end of the period, which began with the grant.
    pub(crate) until: ClusterTime,
}

impl Done {
    pub(crate) fn rejection(&self, now: ClusterTime) -> Rejection {
        Rejection::AlreadyDone {
            owner: self.owner.clone(),
            fence: self.fence,
            next_in_ms: self.until.since(now),
            done_ms_ago: now.since(self.at),
        }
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
