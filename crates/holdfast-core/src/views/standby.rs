//! Decides which waiters are only there in case the holder fails, and therefore do not make a lock contended or stuck.

use crate::locks::hold::Hold;
use crate::locks::lock::Lock;
use crate::locks::waiter::{WaitKind, Waiter};
use crate::time::hold_options::is_once;
use crate::values::version::ClusterVersion;
use crate::views::scan::{Entry, LockScan};

/// The holders of a lock, if it has any and none of them is overdue.
pub(super) struct HealthyHolders {
    /// Whether all of them are `once` runs within their periods.
    is_run_in_period: bool,
    /// Whether every waiter counts as a candidate, because the cluster version does not mark campaigns.
    has_unmarked_candidates: bool,
}

impl HealthyHolders {
    /// Whether the waiter is on standby for a run or an election.
    pub(super) fn has_standby(&self, waiter: &Waiter) -> bool {
        let is_candidate = waiter.waiting.kind == WaitKind::Campaign || self.has_unmarked_candidates;
        is_candidate || self.is_run_in_period && is_once(waiter.options.as_deref())
    }
}

impl LockScan {
    pub(super) fn healthy_holders(&self, entry: &Entry<'_>) -> Option<HealthyHolders> {
        let lock =
            entry.lock.filter(|lock| !lock.holders.is_empty() && self.overdue(entry).next().is_none())?;
        Some(HealthyHolders {
            is_run_in_period: lock.holders.iter().all(|hold| self.is_past_period(hold) == Some(false)),
            has_unmarked_candidates: self.version < ClusterVersion::CAMPAIGNS && is_election(lock),
        })
    }

    /// Whether a `once` hold has lasted longer than its period. `None` for other holds.
    fn is_past_period(&self, hold: &Hold) -> Option<bool> {
        Some(self.now.since(hold.granted_at) > hold.options()?.period_ms()?)
    }
}

/// Whether a lock is known to be an election. Holds are not marked as campaigns, but a leader without candidates is still
/// recognised if its value is not a JSON object, which only a campaign allows, or if it has proclaimed a new value.
pub(super) fn is_election(lock: &Lock) -> bool {
    let has_published = |leader: &Hold| {
        let [requested, current] = leader.known_metadata();
        requested != current || !current.as_json().starts_with('{')
    };
    lock.waiters().any(|waiter| waiter.waiting.kind == WaitKind::Campaign)
        || lock.holders.first().is_some_and(has_published)
}
