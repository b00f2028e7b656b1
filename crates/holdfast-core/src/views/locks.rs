//! The public views of locks.

use std::collections::BTreeSet;
use std::ops::Bound;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::locks::lock::Lock;
use crate::table::LockTable;
use crate::time::units::{ClusterTime, Ttl};
use crate::values::ids::{Fence, SessionId};
use crate::values::lock_list::AttemptRef;
use crate::values::owner::Owner;
use crate::values::share::Share;
use crate::values::slots::Slots;
use crate::values::text::{LockName, Metadata};

/// The maximum number of waiters listed in a view.
pub const WAITERS_LISTED_MAX: usize = 100;

/// The public view of a holder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderView {
    /// Public label.
    pub owner: Owner,
    /// The grant's fence.
    pub fence: Fence,
    /// The current TTL.
    pub ttl: Ttl,
    /// The remaining lease time, in milliseconds.
    pub expires_in_ms: u64,
    /// Since the grant, in milliseconds.
    pub held_ms: u64,
    /// The lock mode: exclusive, shared, or a number of permits.
    pub share: Share,
    /// The slot numbers of the hold's permits.
    pub slots: Slots,
    /// The hold's session, or `None` if the hold has its own lease.
    pub session: Option<SessionId>,
    /// The holder's metadata.
    pub metadata: Metadata,
    /// As in [`Grant`](crate::Grant).
    pub max_left_ms: Option<u64>,
    /// Whether the hold was released but still blocks the lock until its minimum duration has passed.
    pub is_releasing: bool,
}

/// The public view of a waiter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaiterView {
    /// Public label.
    pub owner: Owner,
    /// The time spent in the queue, in milliseconds.
    pub waiting_ms: u64,
}

/// The public view of a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockView {
    /// Its name.
    pub name: LockName,
    /// The current holders. Empty if the lock is free.
    pub holders: Vec<HolderView>,
    /// The number of permits, if the lock is used as a semaphore.
    pub limit: Option<u32>,
    /// The first [`WAITERS_LISTED_MAX`] present waiters.
    pub queue: Vec<WaiterView>,
    /// The number of present waiters.
    pub queue_length: u64,
    /// The number of the last event that this view includes.
    pub seq: u64,
    /// The remaining lock delay in milliseconds, if one is running.
    pub delay_ms: Option<u64>,
}

/// One page of locks, in the order of their names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockPage {
    /// The entries of this page, up to the requested limit.
    pub locks: Vec<LockView>,
    /// Where the next page begins: after this name. None on the last page.
    pub next: Option<LockName>,
    /// The number of the last event that this view includes.
    pub seq: u64,
}

impl LockView {
    /// How many permits are held; 0 where there is no limit.
    pub fn permits_out(&self) -> u64 {
        self.holders.iter().map(|holder| u64::from(holder.share.permits())).sum()
    }
}

/// The entries whose names begin with `prefix` and come after `after`, in order.
pub(super) fn with_prefix<'a, V>(
    map: &'a OrdMap<LockName, V>,
    prefix: &'a str,
    after: Option<&'a str>,
) -> impl Iterator<Item = (&'a LockName, &'a V)> {
    let from = after.filter(|after| *after >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
    map.range::<(Bound<&str>, Bound<&str>), str>((from, Bound::Unbounded))
        .take_while(move |(name, _)| name.as_str().starts_with(prefix))
}

impl LockTable {
    /// One lock; a name that was never used is free.
    ///
    /// `now` is the leader's cluster time. The table's time is used if it is later.
    pub fn view(&self, name: &LockName, now: ClusterTime) -> LockView {
        let now = now.max(self.now);
        self.view_of(name, self.locks.get(name).map_or(&Lock::default(), |lock| lock), now)
    }

    /// The cost of a lock's view, in rows. 256 bytes of metadata cost about as much as a row, and so does counting 64 waiters.
    pub fn view_rows(&self, name: &LockName) -> usize {
        let Some(lock) = self.locks.get(name) else { return 1 };
        let holders: usize =
            lock.holders.iter().map(|hold| 1 + hold.extras.metadata.as_json().len() / 256).sum();
        holders.max(1) + lock.queue_len().min(WAITERS_LISTED_MAX) + lock.queue_len() / 64
    }

    /// The cost of [`LockTable::list`], in rows.
    pub fn list_rows(&self, prefix: &str, after: Option<&str>, limit: usize) -> usize {
        self.names_in_use(prefix, after, limit).iter().take(limit).map(|name| self.view_rows(name)).sum()
    }

    /// Locks that have holders or waiters, or that are in a delay, whose names begin with `prefix` and come after
    /// `after`.
    pub fn list(&self, prefix: &str, after: Option<&str>, limit: usize, now: ClusterTime) -> LockPage {
        let names = self.names_in_use(prefix, after, limit.saturating_add(1));
        let locks: Vec<_> = names.iter().take(limit).map(|name| self.view(name, now)).collect();
        let next = locks.last().filter(|_| names.len() > limit).map(|last| last.name.clone());
        LockPage { locks, next, seq: self.counters.seq }
    }

    /// The names of the first `len` HTTP locks and the first `len` Redis locks.
    fn names_in_use(&self, prefix: &str, after: Option<&str>, len: usize) -> BTreeSet<LockName> {
        let locks = self
            .locks_with_prefix(prefix, after)
            .filter(|(_, lock)| !lock.is_unused() || lock.is_delayed())
            .map(|(name, _)| name.clone());
        let mut last = after;
        let redis_locks = self
            .keys
            .redis_locks_from(after.unwrap_or(prefix).max(prefix))
            .take_while(|redis_lock| redis_lock.name.starts_with(prefix))
            .filter(|redis_lock| last.replace(redis_lock.name) != Some(redis_lock.name))
            .map(|redis_lock| redis_lock.lock());
        locks.take(len).chain(redis_locks.take(len)).collect()
    }

    /// The lock records whose names begin with `prefix` and come after `after`, in order.
    pub(super) fn locks_with_prefix<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a LockName, &'a Lock)> {
        with_prefix(&self.locks, prefix, after).map(|(name, lock)| (name, &**lock))
    }

    /// The fence of the exclusive holder, if there is one.
    pub fn sole_holder(&self, name: &LockName) -> Option<Fence> {
        match self.locks.get(name).and_then(|lock| lock.holders.first()) {
            Some(hold) => (hold.share == Share::Exclusive).then_some(hold.fence),
            None => self.keys.redis_locks_named(name).next().map(|redis_lock| redis_lock.fence),
        }
    }

    /// The highest fence among the lock's holders.
    pub fn highest_of_holders(&self, name: &LockName) -> Option<Fence> {
        let holds = self.locks.get(name).into_iter().flat_map(|lock| lock.holders.iter());
        holds
            .map(|hold| hold.fence)
            .chain(self.keys.redis_locks_named(name).map(|redis_lock| redis_lock.fence))
            .max()
    }

    /// Whether the lock has both a holder and waiters.
    pub fn is_waited_for(&self, name: &LockName) -> bool {
        self.locks.get(name).is_some_and(|lock| !lock.holders.is_empty() && lock.queue_len() > 0)
    }

    /// How many locks are held, and how many attempts wait.
    pub fn counts(&self) -> (u64, u64) {
        let held = self.locks.len() - self.indexes.free_with_waiters.len() - self.indexes.cooling_down.len();
        let waiting = self.indexes.timers.len() - self.indexes.deadlines - self.sessions.live().len();
        (held as u64 + self.key_usage().redis_locks, waiting as u64)
    }

    /// The holder and waiter counts of each lock in use, including absent waiters. Redis locks are listed separately.
    pub fn occupancy(&self) -> impl Iterator<Item = (&str, u64, u64)> {
        let used = self.locks.iter().filter(|(_, lock)| !lock.is_unused());
        used.map(|(name, lock)| (name.as_str(), lock.holders.len() as u64, lock.queue_len() as u64))
            .chain(self.keys.redis_locks_from("").map(|redis_lock| (redis_lock.name, 1, 0)))
    }

    /// The hold's remaining lease at the leader's time `now`, and its TTL, in milliseconds. `None` if the attempt does
    /// not hold the lock or uses a session's lease.
    pub fn lease_left(&self, attempt: &AttemptRef, now: ClusterTime) -> Option<(u64, Ttl)> {
        let own = self.hold(attempt)?.lease.own()?;
        Some((own.deadline.since(now.max(self.now)), own.ttl))
    }

    fn view_of(&self, name: &LockName, lock: &Lock, now: ClusterTime) -> LockView {
        let mut present = self.present_waiters(lock);
        let queue: Vec<_> = present
            .by_ref()
            .take(WAITERS_LISTED_MAX)
            .map(|waiter| WaiterView {
                owner: waiter.owner.clone(),
                waiting_ms: now.since(waiter.waiting.since),
            })
            .collect();
        let queue_length = (queue.len() + present.count()) as u64;
        let holders = lock
            .holders
            .iter()
            .map(|hold| {
                let span = self.span_of(hold);
                HolderView {
                    owner: hold.owner.clone(),
                    fence: hold.fence,
                    ttl: span.ttl,
                    expires_in_ms: span.left_ms(now),
                    held_ms: now.since(hold.granted_at),
                    share: hold.share,
                    slots: hold.extras.slots.clone(),
                    session: hold.lease.session(),
                    metadata: hold.extras.metadata.clone(),
                    max_left_ms: hold.max_left_ms(now),
                    is_releasing: hold.is_releasing(),
                }
            })
            .chain(
                self.keys
                    .redis_locks_named(name)
                    .map(|redis_lock| HolderView::of_redis_lock(&redis_lock, now)),
            )
            .collect();
        let delay_ms = lock.delayed_until().map(|until| until.since(now)).filter(|left| *left > 0);
        LockView {
            name: name.clone(),
            holders,
            limit: lock.extras.limit,
            queue,
            queue_length,
            seq: self.counters.seq,
            delay_ms,
        }
    }
}
