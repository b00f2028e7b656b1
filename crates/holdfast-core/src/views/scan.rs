//! Scans all locks on a copy of the table, so that the scan does not block grants.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use imbl::OrdMap;
use triomphe::Arc;

use crate::activity::by_lock::Tally;
use crate::activity::recent::{Activity, Lost, Refused};
use crate::events::history::EventHistory;
use crate::keys::space::{Entries, RedisLockView, RedisLocks};
use crate::locks::hold::Hold;
use crate::locks::lock::Lock;
use crate::locks::presence::Nodes;
use crate::locks::waiter::Waiter;
use crate::sessions::session::Session;
use crate::table::LockTable;
use crate::time::lease::{Lease, LeaseSpan};
use crate::time::units::{ClusterTime, Ttl};
use crate::transactions::key::Key;
use crate::values::ids::{Fence, SessionId};
use crate::values::owner::Owner;
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;
use crate::views::filter::{Filter, NameRange};
use crate::views::keys::PlainKey;
use crate::views::redis_waiters::{RedisWaiter, RedisWaiters};

/// A TTL set this soon after acquiring a Redis lock is not a renewal, as with `SETNX` followed by `EXPIRE`.
const FIRST_TTL_WITHIN_MS: u64 = 1_000;

/// A copy of the table that shares its memory.
#[derive(Debug)]
pub struct LockScan {
    locks: OrdMap<LockName, Arc<Lock>>,
    redis_locks: RedisLocks,
    pub(super) keys: Entries,
    redis_waiters: RedisWaiters,
    nodes: Nodes,
    pub(super) version: ClusterVersion,
    pub(super) sessions: OrdMap<SessionId, Session>,
    pub(super) activity: Activity,
    pub(super) events: EventHistory,
    /// The time of the last applied entry, used to decide which waiters are present, as in [`LockTable::view`].
    applied_at: ClusterTime,
    pub(super) now: ClusterTime,
}

/// The state and statistics for one lock name.
#[derive(Clone, Copy)]
pub(super) struct Entry<'a> {
    pub(super) name: &'a str,
    pub(super) lock: Option<&'a Lock>,
    /// The Redis lock with this name, if any.
    pub(super) redis_lock: Option<RedisLockView<'a>>,
    pub(super) recent: RecentStats<'a>,
}

/// The recent statistics of one lock, and the Redis clients that are waiting for it.
#[derive(Clone, Copy, Default)]
pub(super) struct RecentStats<'a> {
    pub(super) redis_waiters: &'a [RedisWaiter],
    pub(super) refusals: Option<&'a Tally<Refused>>,
    pub(super) losses: Option<&'a Tally<Lost>>,
    pub(super) waits: Option<&'a Tally<()>>,
}

/// What a scan needs to know of a hold.
#[derive(Clone, Copy)]
pub(super) struct Holder<'a> {
    pub(super) owner: &'a Owner,
    pub(super) fence: Fence,
    pub(super) granted_at: ClusterTime,
    /// None if the hold does not expire.
    pub(super) lease: Option<Lease>,
    pub(super) renewal: Renewal,
}

/// What a scan needs to know about a waiter.
pub(super) struct Wait<'a> {
    pub(super) owner: &'a Owner,
    pub(super) waiting_ms: u64,
    /// The waiter in the queue, or `None` for a client of a Redis port.
    pub(super) queued: Option<&'a Waiter>,
}

/// When a holder is expected to renew.
#[derive(Clone, Copy)]
pub(super) enum Renewal {
    Never,
    /// Holdfast's clients renew after a third of the TTL.
    AfterOneThird,
    /// Redis libraries that renew do so within two thirds of the TTL.
    AfterTwoThirds,
}

impl Renewal {
    /// A renewal does not change a lease that already ends at the maximum hold, so a missed one cannot be seen.
    fn of_hold(hold: &Hold) -> Self {
        if hold.is_releasing() || hold.is_lease_capped() { Self::Never } else { Self::AfterOneThird }
    }

    /// Most Redis clients never renew, so renewals are only expected from a client that has already renewed.
    fn of_redis_lock(redis_lock: &RedisLockView<'_>) -> Self {
        let first_deadline = redis_lock.granted_at.after(redis_lock.ttl.ms() + FIRST_TTL_WITHIN_MS);
        let is_ttl_exact = redis_lock.ttl.ms() < u64::from(Ttl::MAX_MS);
        if is_ttl_exact && redis_lock.deadline > Some(first_deadline) {
            Self::AfterTwoThirds
        } else {
            Self::Never
        }
    }

    /// The renewal is overdue once less than this is left of the lease.
    pub(super) fn overdue_below_ms(self, ttl: Ttl) -> u64 {
        match self {
            Self::Never => 0,
            Self::AfterOneThird => ttl.ms() / 2,
            Self::AfterTwoThirds => ttl.ms() / 4,
        }
    }
}

/// What a lease indicates about the liveness of its holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RenewalState {
    /// It was renewed, and the next renewal is not overdue.
    Renewed {
        /// The time since the renewal.
        ago_ms: u64,
    },
    /// Its first renewal is not overdue yet.
    NotDue,
    /// Its holder has missed a renewal.
    Overdue,
    /// No renewal is expected, as for most Redis clients and for a lease that ends at the maximum hold.
    Unknown,
}

/// One hold of an owner.
#[derive(Debug)]
pub struct OwnedHold {
    /// The lock.
    pub lock: LockName,
    /// The whole label.
    pub owner: Owner,
    /// The fence of the grant.
    pub fence: Fence,
    /// Whether the holder is still renewing.
    pub renewal: RenewalState,
}

/// The holds and waits of one owner.
#[derive(Debug, Default)]
pub struct Attempts {
    /// The first holds, by name.
    pub holds: Vec<OwnedHold>,
    /// The first locks that the owner waits for, by name, with one entry per label.
    pub waits: Vec<(LockName, Owner)>,
    /// How many holds there are.
    pub holds_total: u64,
    /// The number of holds that are still being renewed.
    pub renewed_total: u64,
    /// The number of holds that have missed a renewal.
    pub overdue_total: u64,
    /// How many waiters there are.
    pub waits_total: u64,
    /// The highest fence of all those holds.
    pub highest_fence: Option<Fence>,
    /// How many holds and waits were left out because their lock is not allowed.
    pub skipped: u64,
    /// The Redis connections that have taken those holds.
    pub takers: BTreeSet<u64>,
}

impl LockTable {
    /// Copies the table in constant time. `now` is as for [`LockTable::view`].
    pub fn scan(&self, now: ClusterTime) -> LockScan {
        LockScan {
            locks: self.locks.clone(),
            redis_locks: self.redis_locks(),
            keys: self.keys.entries.clone(),
            redis_waiters: RedisWaiters::new(),
            nodes: self.cluster.nodes.clone(),
            version: self.cluster.version,
            sessions: self.sessions.live().clone(),
            activity: self.activity.clone(),
            events: self.history.clone(),
            applied_at: self.now,
            now: now.max(self.now),
        }
    }
}

impl<'a> Entry<'a> {
    /// The oldest hold first.
    pub(super) fn holders(&self) -> impl Iterator<Item = Holder<'a>> + use<'a> {
        let redis_lock = self.redis_lock.map(|redis_lock| Holder {
            owner: redis_lock.owner,
            fence: redis_lock.fence,
            granted_at: redis_lock.granted_at,
            lease: redis_lock.deadline.map(|deadline| Lease::Own { ttl: redis_lock.ttl, deadline }),
            renewal: Renewal::of_redis_lock(&redis_lock),
        });
        let holds = self.lock.into_iter().flat_map(|lock| lock.holders.iter()).map(|hold| Holder {
            owner: &hold.owner,
            fence: hold.fence,
            granted_at: hold.granted_at,
            lease: Some(hold.lease),
            renewal: Renewal::of_hold(hold),
        });
        holds.chain(redis_lock)
    }

    /// Whether it is held, waited for or delayed.
    pub(super) fn is_in_use(&self) -> bool {
        self.redis_lock.is_some()
            || !self.recent.redis_waiters.is_empty()
            || self.lock.is_some_and(|lock| !lock.is_unused() || lock.is_delayed())
    }

    pub(super) fn never_expires(&self) -> bool {
        self.redis_lock.is_some_and(|redis_lock| redis_lock.deadline.is_none())
    }
}

impl LockScan {
    /// Counts these clients as waiters too.
    #[must_use]
    pub fn with_redis_waiters(self, redis_waiters: RedisWaiters) -> Self {
        Self { redis_waiters, ..self }
    }

    pub(super) fn plain_key(&self, entry: &Entry<'_>) -> Option<PlainKey> {
        PlainKey::of(self.keys.get(&Key::unchecked(entry.name.as_bytes()))?, self.now)
    }

    /// The number of the last event that the copy includes.
    pub fn seq(&self) -> u64 {
        self.events.seq()
    }

    /// The time of the copy.
    pub fn now(&self) -> ClusterTime {
        self.now
    }

    pub(super) fn is_held(&self, name: &LockName) -> bool {
        self.locks.get(name).is_some_and(|lock| !lock.holders.is_empty())
            || self
                .redis_locks
                .from(name.as_str())
                .next()
                .is_some_and(|redis_lock| redis_lock.name == name.as_str())
    }

    /// The first `limit` names after `after` of the locks in use that pass the filter.
    pub fn names(&self, filter: &Filter, after: Option<&str>, limit: usize) -> Vec<LockName> {
        let entries = self.entries(filter, after).filter(Entry::is_in_use);
        entries.filter_map(|entry| LockName::new(entry.name).ok()).take(limit).collect()
    }

    /// Lists the holds (up to `max_fence`) and the waits of the filter's owner, with at most `limit` entries in each
    /// list. Holds and waits on locks outside `allowed` are only counted, as `skipped`.
    pub fn attempts(
        &self,
        filter: &Filter,
        max_fence: Fence,
        allowed: &[NameRange],
        limit: usize,
    ) -> Attempts {
        let mut found = Attempts::default();
        for entry in filter.ranges.iter().flat_map(|range| self.range(range, None)) {
            let holds = entry.holders().filter(|hold| hold.fence <= max_fence && filter.is_owner(hold.owner));
            let waiters = entry.lock.into_iter().flat_map(Lock::waiters);
            let waits = waiters.map(|waiter| &waiter.owner).filter(|owner| filter.is_owner(owner));
            if !allowed.iter().any(|range| range.contains(entry.name)) {
                found.skipped += (holds.count() + waits.count()) as u64;
                continue;
            }
            let name = || LockName::new(entry.name).expect("a scan has valid names only");
            for hold in holds {
                found.holds_total += 1;
                let redis_lock = entry
                    .redis_lock
                    .and_then(|redis_lock| self.keys.get(redis_lock.key)?.redis_lock.as_ref());
                found.takers.extend(redis_lock.map(|redis_lock| redis_lock.connection));
                found.highest_fence = found.highest_fence.max(Some(hold.fence));
                let renewal = self.renewal_state(&hold);
                found.renewed_total += u64::from(matches!(renewal, RenewalState::Renewed { .. }));
                found.overdue_total += u64::from(renewal == RenewalState::Overdue);
                if found.holds.len() < limit {
                    found.holds.push(OwnedHold {
                        lock: name(),
                        owner: hold.owner.clone(),
                        fence: hold.fence,
                        renewal,
                    });
                }
            }
            let mut owners: Vec<_> = waits.collect();
            found.waits_total += owners.len() as u64;
            owners.sort_unstable();
            owners.dedup();
            let room = limit - found.waits.len();
            found.waits.extend(owners.into_iter().take(room).map(|owner| (name(), owner.clone())));
        }
        found
    }

    fn renewal_state(&self, holder: &Holder<'_>) -> RenewalState {
        let Some(span) = self.span(holder) else { return RenewalState::Unknown };
        let left_ms = span.left_ms(self.now);
        let ago_ms = span.ttl.ms().saturating_sub(left_ms);
        match holder.renewal {
            Renewal::Never => RenewalState::Unknown,
            renewal if left_ms < renewal.overdue_below_ms(span.ttl) => RenewalState::Overdue,
            _ if ago_ms < self.now.since(holder.granted_at) => RenewalState::Renewed { ago_ms },
            _ => RenewalState::NotDue,
        }
    }

    /// The matching locks after `after` that have state or statistics, in name order.
    pub(super) fn entries<'a>(
        &'a self,
        filter: &'a Filter,
        after: Option<&'a str>,
    ) -> impl Iterator<Item = Entry<'a>> {
        let entries = filter.ranges.iter().flat_map(move |range| self.range(range, after));
        entries.filter(|entry| self.passes(filter, entry))
    }

    /// Whether the lock with this name passes the filter.
    pub(super) fn selects(&self, filter: &Filter, name: &str) -> bool {
        filter.ranges.iter().any(|range| range.contains(name))
            && self.range(&NameRange::Name(name.into()), None).any(|entry| self.passes(filter, &entry))
    }

    fn passes(&self, filter: &Filter, entry: &Entry<'_>) -> bool {
        let criteria = &filter.criteria;
        let has_owner = || {
            let holders = entry.holders().map(|holder| holder.owner);
            let waiters = self.waits(entry).map(|wait| wait.owner);
            let refused = entry.recent.refusals.map(|last| &last.note.owner);
            let lost = entry.recent.losses.map(|last| &last.note.owner);
            holders.chain(waiters).chain(refused).chain(lost).any(|owner| filter.finds(owner.as_str()))
        };
        (!criteria.is_waited_for || self.waits(entry).next().is_some())
            && (!criteria.is_overdue || self.overdue(entry).next().is_some())
            && (!criteria.never_expires || entry.never_expires())
            && (!criteria.is_stuck || self.stats(entry).is_stuck())
            && (criteria.owner.is_none() || entry.holders().any(|holder| filter.is_owner(holder.owner)))
            && (filter.finds(entry.name) || has_owner())
    }

    /// Merges the locks, the Redis locks and the counts of a range.
    fn range<'a>(&'a self, range: &'a NameRange, after: Option<&'a str>) -> impl Iterator<Item = Entry<'a>> {
        let from = match after {
            Some(after) if after >= range.start() => Bound::Excluded(after),
            _ => Bound::Included(range.start()),
        };
        let mut recent = BTreeMap::<&str, RecentStats<'a>>::new();
        for (name, tally) in within(&self.activity.refusals.locks, range, from) {
            recent.entry(name).or_default().refusals = Some(tally);
        }
        for (name, tally) in within(&self.activity.losses.locks, range, from) {
            recent.entry(name).or_default().losses = Some(tally);
        }
        for (name, tally) in within(&self.activity.waits.locks, range, from) {
            recent.entry(name).or_default().waits = Some(tally);
        }
        let waited_for = self.redis_waiters.range::<str, _>((from, Bound::Unbounded));
        for (name, waiters) in waited_for.take_while(|(name, _)| range.contains(name.as_str())) {
            recent.entry(name.as_str()).or_default().redis_waiters = waiters;
        }
        let (mut locks, mut recent) =
            (within(&self.locks, range, from).peekable(), recent.into_iter().peekable());
        let redis_locks = self.redis_locks.from(after.unwrap_or_default().max(range.start()));
        let redis_locks = redis_locks.skip_while(move |redis_lock| Some(redis_lock.name) == after);
        let mut redis_locks = redis_locks.take_while(|redis_lock| range.contains(redis_lock.name)).peekable();
        std::iter::from_fn(move || {
            let heads = [
                locks.peek().map(|next| next.0),
                redis_locks.peek().map(|next| next.name),
                recent.peek().map(|next| next.0),
            ];
            let name = heads.into_iter().flatten().min()?;
            Some(Entry {
                name,
                lock: locks.next_if(|next| next.0 == name).map(|next| next.1),
                redis_lock: redis_locks.next_if(|next| next.name == name),
                recent: recent.next_if(|next| next.0 == name).map(|next| next.1).unwrap_or_default(),
            })
        })
    }

    /// Who waits in the queue or at a Redis port, and for how long.
    pub(super) fn waits<'a>(&'a self, entry: &Entry<'a>) -> impl Iterator<Item = Wait<'a>> + use<'a> {
        let queued = self.waiters(entry).map(|waiter| Wait {
            owner: &waiter.owner,
            waiting_ms: self.now.since(waiter.waiting.since),
            queued: Some(waiter),
        });
        queued.chain(entry.recent.redis_waiters.iter().map(|waiter| Wait {
            owner: &waiter.owner,
            waiting_ms: waiter.waiting_ms,
            queued: None,
        }))
    }

    /// The present waiters of the queue, in order.
    pub(super) fn waiters<'a>(&'a self, entry: &Entry<'a>) -> impl Iterator<Item = &'a Waiter> + use<'a> {
        let is_present = |at| self.nodes.is_present(at, self.applied_at);
        let waiters = entry.lock.into_iter().flat_map(Lock::waiters);
        waiters.filter(move |waiter| waiter.origins.iter().any(is_present))
    }

    pub(super) fn span(&self, holder: &Holder<'_>) -> Option<LeaseSpan> {
        let lease = holder.lease?;
        lease.own().or_else(|| Some(self.sessions.get(&lease.session()?)?.span))
    }
}

fn within<'a, V>(
    map: &'a OrdMap<LockName, Arc<V>>,
    range: &'a NameRange,
    from: Bound<&'a str>,
) -> impl Iterator<Item = (&'a str, &'a V)> {
    let all = map.range::<_, str>((from, Bound::Unbounded)).map(|(name, value)| (name.as_str(), &**value));
    all.take_while(|(name, _)| range.contains(name))
}
