//! Decides which waiters are only there in case the holder fails, and therefore do not make a lock contended or stuck.

use crate::locks::hold::Hold;
use crate::locks::lock::Lock;
use crate::locks::waiter::{WaitKind, Waiter};
use crate::time::hold_options::is_once;
use crate::values::version::ClusterVersion;
use crate::views::scan::{Entry, LockScan};

/// A client library's `once` call waits for the holder's remaining lease, its delay and this time, in case it has crashed.
const CRASH_WAIT_MARGIN_MS: u64 = 2_000;
/// If that wait would be longer than this, the library skips the run immediately.
const CRASH_WAIT_MAX_MS: u64 = 60_000;
/// The time that the requests of such a wait may take, also if one is resent.
const CRASH_WAIT_LATENCY_MS: u64 = 3_000;

/// The holders of a lock, if it has any and none of them is overdue.
pub(super) struct HealthyHolders {
    /// Whether all of them are `once` runs.
    is_run: bool,
    /// Whether all of them are `once` runs within their periods.
    is_run_in_period: bool,
    /// The longest that a client library waits to see whether they have crashed, or 0 if it does not wait.
    crash_wait_ms: u64,
    /// Whether every waiter counts as a candidate, because the cluster version does not mark campaigns.
    has_unmarked_candidates: bool,
}

impl HealthyHolders {
    /// Whether this is a `once` waiter behind a run that is within its period.
    pub(super) fn has_once_standby(&self, waiter: &Waiter) -> bool {
        self.is_run_in_period && is_once(waiter.options.as_deref())
    }

    /// Whether the waiter is on standby for a run or an election, or only waits to see whether the holder has crashed.
    pub(super) fn has_standby(&self, waiter: &Waiter) -> bool {
        let wait_ms = waiter.waiting.until.since(waiter.waiting.since);
        let is_crash_wait = is_once(waiter.options.as_deref()) && wait_ms <= self.crash_wait_ms;
        let is_candidate = waiter.waiting.kind == WaitKind::Campaign || self.has_unmarked_candidates;
        self.has_once_standby(waiter) || is_crash_wait || is_candidate
    }

    /// The longest time between the two refusals of one skipped run: its first request, and the timeout of its wait.
    pub(super) fn skip_ms(&self) -> u64 {
        if self.is_run { self.crash_wait_ms } else { 0 }
    }
}

impl LockScan {
    pub(super) fn healthy_holders(&self, entry: &Entry<'_>) -> Option<HealthyHolders> {
        let lock =
            entry.lock.filter(|lock| !lock.holders.is_empty() && self.overdue(entry).next().is_none())?;
        let crash_waits = lock.holders.iter().zip(entry.holders()).filter_map(|(hold, holder)| {
            let ttl_ms = self.span(&holder)?.ttl.ms();
            let beyond_ms = hold.options().unwrap_or_default().delay_ms() + CRASH_WAIT_MARGIN_MS;
            // At least half of a lease that is not overdue is left.
            let is_waited_for = ttl_ms / 2 + beyond_ms <= CRASH_WAIT_MAX_MS;
            is_waited_for.then(|| (ttl_ms + beyond_ms).min(CRASH_WAIT_MAX_MS) + CRASH_WAIT_LATENCY_MS)
        });
        Some(HealthyHolders {
            is_run: lock.holders.iter().all(|hold| self.is_past_period(hold).is_some()),
            is_run_in_period: lock.holders.iter().all(|hold| self.is_past_period(hold) == Some(false)),
            crash_wait_ms: crash_waits.max().unwrap_or(0),
            has_unmarked_candidates: self.version < ClusterVersion::CAMPAIGNS && is_election(lock),
        })
    }

    /// Whether a `once` hold has lasted longer than its period. `None` for other holds.
    pub(super) fn is_past_period(&self, hold: &Hold) -> Option<bool> {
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
