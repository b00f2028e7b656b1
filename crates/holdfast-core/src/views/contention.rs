//! Contention statistics for a lock, and the sort orders based on them.

use crate::activity::by_lock::Tally;
use crate::locks::lock::Lock;
use crate::values::ids::{Fence, SessionId};
use crate::values::owner::Owner;
use crate::views::filter::Filter;
use crate::views::keys::PlainKey;
use crate::views::scan::{Entry, Holder, LockScan, Wait};
use crate::views::standby::is_election;

/// A refusal makes a lock contended for this long, and beyond that while the hold that caused it lasts.
pub(super) const RECENT_REFUSAL_MS: u64 = 5 * 60_000;

/// What locks are sorted by. Ties are in the order of the names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// The stuck locks first, then the other contended ones: by time without progress, then by waiters and by refusals.
    #[default]
    Contention,
    /// Byte by byte.
    Name,
    /// The longest queue first.
    Waiters,
    /// The longest current wait first.
    LongestWait,
    /// The most refusals first.
    Refused,
    /// The most time waited first.
    Waited,
    /// The oldest hold first.
    Held,
    /// The lowest [`LockRow::expires_in_ms`] first.
    Expiry,
    /// The most losses first.
    Lost,
}

/// Contention for the lock. Counters cover the last hour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ContentionStats {
    /// Whether a client is waiting or was refused recently. Waiters on standby do not count.
    pub is_contended: bool,
    /// Present waiters, in the queue and at the Redis ports.
    pub waiters: u64,
    /// The longest current wait, in milliseconds.
    pub longest_wait_ms: u64,
    /// The waiters that are only there in case a holder fails, while no holder is overdue: the candidates of an election,
    /// and the `once` waiters behind `once` runs that are within their periods.
    pub standby: u64,
    /// The longest wait among the waiters that are not on standby.
    pub longest_blocked_ms: u64,
    /// The sum of the current waits, and of those that ended with a grant.
    pub waited_ms: u64,
    /// Refusals.
    pub refused: u64,
    /// Refusals since the oldest current hold began, however long ago.
    pub refused_during_hold: u64,
    /// How long clients have been trying to acquire the lock since its last grant.
    pub no_progress_ms: u64,
    /// Holds whose renewal is overdue.
    pub overdue: u64,
    /// Expired holds.
    pub lost: u64,
}

/// One lock in a lock report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockRow {
    /// Its name.
    pub name: String,
    /// The number of holders.
    pub holders: u64,
    /// The oldest hold that matches the owner filter, if any.
    pub hold: Option<HoldRow>,
    /// The time until the first overdue hold expires, or the first of all holds if none is overdue.
    pub expires_in_ms: Option<u64>,
    /// Whether it is known to be an election.
    pub is_election: bool,
    /// Whether the lock was acquired through the Redis port.
    pub is_redis_lock: bool,
    /// The Redis key that blocks the lock, if any.
    pub plain_key: Option<PlainKey>,
    /// The number of permits in use, and the limit.
    pub permits: Option<(u64, u32)>,
    /// The remaining lock delay in milliseconds, if one is running.
    pub delay_ms: Option<u64>,
    /// Contention for the lock. Counters cover the last hour.
    pub stats: ContentionStats,
    /// Who was refused last, and how long ago.
    pub last_refusal: Option<(Owner, u64)>,
}

/// One hold in a lock report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HoldRow {
    /// Public label.
    pub owner: Owner,
    /// The grant's fence.
    pub fence: Fence,
    /// The time since the grant.
    pub held_ms: u64,
    /// The TTL and what is left of it, in milliseconds. None if the hold does not expire.
    pub lease: Option<(u64, u64)>,
    /// The session that provides the lease, if any.
    pub session: Option<SessionId>,
}

/// A sort key. Higher ranks come first.
pub(super) type Rank = [u64; 4];

impl LockScan {
    pub(super) fn stats(&self, entry: &Entry<'_>) -> ContentionStats {
        let (now, recent) = (self.now, entry.recent);
        let mut stats = ContentionStats {
            waited_ms: recent.waits.map_or(0, |tally| tally.total(now)),
            lost: recent.losses.map_or(0, |tally| tally.total(now)),
            overdue: self.overdue(entry).count() as u64,
            ..ContentionStats::default()
        };
        let is_wanted = recent.refusals.is_some() || self.waits(entry).next().is_some();
        let healthy = is_wanted.then(|| self.healthy_holders(entry)).flatten();
        for Wait { waiting_ms, queued, .. } in self.waits(entry) {
            stats.waiters += 1;
            stats.longest_wait_ms = stats.longest_wait_ms.max(waiting_ms);
            stats.waited_ms = stats.waited_ms.saturating_add(waiting_ms);
            match healthy.as_ref().zip(queued) {
                Some((holders, waiter)) if holders.has_standby(waiter) => stats.standby += 1,
                _ => stats.longest_blocked_ms = stats.longest_blocked_ms.max(waiting_ms),
            }
        }
        let mut refusing_ms = 0;
        if let Some(refusals @ Tally { last_at, note, .. }) = recent.refusals {
            stats.refused = refusals.total(now);
            if entry.holders().next().is_some_and(|oldest| Some(oldest.fence) == note.blocker) {
                stats.refused_during_hold = note.streak.0;
            }
            // Refusals do not record whether they were campaigns, so all those of a healthy election are taken as such.
            if healthy.is_none() || !entry.lock.is_some_and(is_election) {
                stats.is_contended = stats.refused_during_hold > 0 || now.since(*last_at) < RECENT_REFUSAL_MS;
                refusing_ms = self.refusing_ms(entry, &stats);
            }
        }
        stats.is_contended |= stats.blocked() > 0;
        if stats.is_contended {
            stats.no_progress_ms = self.no_progress_ms(entry, stats.longest_blocked_ms.max(refusing_ms));
        }
        stats
    }

    /// The owner of each hold whose renewal is overdue, and what is left of its lease.
    pub(super) fn overdue<'a>(
        &'a self,
        entry: &Entry<'a>,
    ) -> impl Iterator<Item = (&'a Owner, u64)> + use<'a> {
        entry.holders().filter_map(|holder| {
            let span = self.span(&holder)?;
            let left_ms = span.left_ms(self.now);
            (left_ms < holder.renewal.overdue_below_ms(span.ttl)).then_some((holder.owner, left_ms))
        })
    }

    /// An overdue hold comes first, because a lease that is being renewed does not reach its deadline.
    fn expires_in_ms(&self, entry: &Entry<'_>) -> Option<u64> {
        let all = entry.holders().filter_map(|holder| Some(self.span(&holder)?.left_ms(self.now)));
        self.overdue(entry).map(|(_, left_ms)| left_ms).min().or_else(|| all.min())
    }

    /// `position` counts the entries in the order of their names.
    pub(super) fn rank(
        &self,
        order: Order,
        entry: &Entry<'_>,
        stats: &ContentionStats,
        position: u64,
    ) -> Rank {
        let ContentionStats { waiters, longest_wait_ms, waited_ms, refused, no_progress_ms, .. } = *stats;
        let if_held = |value: Option<u64>| value.map_or([0; 4], |value| [1, value, 0, 0]);
        match order {
            Order::Contention if stats.is_contended => {
                let kept_out = stats.blocked().max(stats.refused_during_hold.min(1));
                [1 + u64::from(stats.is_stuck()), no_progress_ms, kept_out, refused]
            }
            Order::Contention => [0, 0, refused, waited_ms],
            Order::Name => [!position, 0, 0, 0],
            Order::Waiters => [waiters, longest_wait_ms, 0, 0],
            Order::LongestWait => [longest_wait_ms, waiters, 0, 0],
            Order::Refused => [refused, 0, 0, 0],
            Order::Waited => [waited_ms, 0, 0, 0],
            Order::Lost => [stats.lost, 0, 0, 0],
            Order::Held => if_held(entry.holders().next().map(|oldest| self.now.since(oldest.granted_at))),
            Order::Expiry => {
                if_held(entry.holders().next().map(|_| !self.expires_in_ms(entry).unwrap_or(u64::MAX)))
            }
        }
    }

    pub(super) fn row(&self, filter: &Filter, entry: &Entry<'_>) -> LockRow {
        let (now, stats) = (self.now, self.stats(entry));
        let hold = |holder: Holder<'_>| HoldRow {
            owner: holder.owner.clone(),
            fence: holder.fence,
            held_ms: now.since(holder.granted_at),
            lease: self.span(&holder).map(|span| (span.ttl.ms(), span.left_ms(now))),
            session: holder.lease.and_then(|lease| lease.session()),
        };
        let refusals = entry.recent.refusals.filter(|_| stats.refused > 0 || stats.refused_during_hold > 0);
        LockRow {
            name: entry.name.to_owned(),
            holders: entry.holders().count() as u64,
            hold: entry.holders().find(|holder| filter.is_owner(holder.owner)).map(hold),
            expires_in_ms: self.expires_in_ms(entry),
            is_election: entry.lock.is_some_and(is_election),
            is_redis_lock: entry.redis_lock.is_some(),
            plain_key: self.plain_key(entry),
            permits: entry.lock.and_then(|lock| Some((lock.permits_out(), lock.extras.limit?))),
            delay_ms: entry.lock.and_then(Lock::delayed_until).map(|until| until.since(now)),
            stats,
            last_refusal: refusals.map(|last| (last.note.owner.clone(), now.since(last.last_at))),
        }
    }
}
