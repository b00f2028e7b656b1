//! Detects stuck locks by measuring how long clients have been blocked without any grant.

use crate::values::text::LockName;
use crate::views::contention::{ContentionStats, RECENT_REFUSAL_MS};
use crate::views::filter::{Criteria, Filter, NameRange};
use crate::views::redis_waiters::WaitMethod;
use crate::views::scan::{Entry, LockScan};

/// A lock with a waiter is stuck after this time without progress.
const STUCK_WITH_WAITERS_MS: u64 = 10_000;
/// The threshold is higher for clients that do not wait, because instances of a cron job start seconds apart.
const STUCK_WITH_REFUSALS_MS: u64 = 60_000;
/// How many of the latest events are searched for the release of a lock that is between two holders.
const EVENTS_SEARCHED: usize = 256;

/// The worst cases among some locks. Waiters on standby do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The longest current wait.
    pub longest_wait_ms: u64,
    /// The longest [`ContentionStats::no_progress_ms`].
    pub no_progress_ms: u64,
    /// The holds whose renewal is overdue.
    pub overdue: u64,
    /// The clients that wait at the Redis ports.
    pub redis_waiters: u64,
}

impl ContentionStats {
    /// The number of waiters, not counting [`Self::standby`].
    pub fn blocked(&self) -> u64 {
        self.waiters - self.standby
    }

    /// Whether the lock has gone without progress for so long that an operator should look.
    pub fn is_stuck(&self) -> bool {
        self.no_progress_ms >= if self.blocked() > 0 { STUCK_WITH_WAITERS_MS } else { STUCK_WITH_REFUSALS_MS }
    }
}

impl LockScan {
    /// Sums up all locks in `groups` groups. `group_of` gives the index for a name.
    pub fn progress(&self, groups: usize, group_of: impl Fn(&str) -> usize) -> Vec<Progress> {
        let mut all = vec![Progress::default(); groups];
        let filter = Filter::new(vec![NameRange::ALL], Criteria::default());
        for entry in self.entries(&filter, None) {
            let stats = self.stats(&entry);
            if stats.is_contended {
                let group = &mut all[group_of(entry.name)];
                group.longest_wait_ms = group.longest_wait_ms.max(stats.longest_blocked_ms);
                group.no_progress_ms = group.no_progress_ms.max(stats.no_progress_ms);
                group.redis_waiters += entry.recent.redis_waiters.len() as u64;
            }
            if stats.overdue > 0 {
                all[group_of(entry.name)].overdue += stats.overdue;
            }
        }
        all
    }

    /// The contention for this lock, or `None` if there is no record of it.
    pub fn contention_stats_of(&self, lock: &LockName) -> Option<ContentionStats> {
        let filter = Filter::new(vec![NameRange::Name(lock.to_string())], Criteria::default());
        self.entries(&filter, None).next().map(|entry| self.stats(&entry))
    }

    /// How long clients have been trying to acquire the lock since its last grant, if they began `wanted_ms` ago.
    pub(super) fn no_progress_ms(&self, entry: &Entry<'_>, wanted_ms: u64) -> u64 {
        if wanted_ms == 0 {
            return 0;
        }
        if let Some(granted_at) = entry.holders().map(|holder| holder.granted_at).max() {
            return wanted_ms.min(self.now.since(granted_at));
        }
        let is_polled = entry.recent.redis_waiters.iter().any(|waiter| waiter.method == WaitMethod::Polling);
        if is_polled && entry.lock.is_none() && self.plain_key(entry).is_none() {
            return 0; // The next poll gets it.
        }
        let mut latest = self.events.kept().iter().rev().take(EVENTS_SEARCHED);
        let release = latest.find(|event| event.lock.as_str() == entry.name && event.fence().is_some());
        release.map_or(wanted_ms, |event| wanted_ms.min(self.now.since(event.at)))
    }

    /// The time between the first and last refusal during the current hold. It is near 0 if clients only raced once.
    pub(super) fn refusing_ms(&self, entry: &Entry<'_>, stats: &ContentionStats) -> u64 {
        let Some(refusals) = entry.recent.refusals.filter(|_| stats.refused_during_hold > 0) else {
            return 0;
        };
        let has_permits = entry.lock.is_some_and(|lock| lock.extras.limit.is_some() && !lock.is_full());
        let is_released =
            entry.lock.and_then(|lock| lock.holders.first()).is_some_and(|hold| hold.is_releasing());
        let span_ms = refusals.last_at.since(refusals.note.streak.1);
        let have_given_up = self.now.since(refusals.last_at) > RECENT_REFUSAL_MS.max(2 * span_ms);
        if has_permits || is_released || have_given_up { 0 } else { span_ms }
    }
}
