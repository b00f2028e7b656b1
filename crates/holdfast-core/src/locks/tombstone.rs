//! Tombstones record how attempts and sessions ended, so that retries get a consistent response.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Debug;
use std::num::NonZeroU64;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::commands::outcome::Rejection;
use crate::comparison::{Difference, compare, compare_fields};
use crate::events::cause::Cause;
use crate::time::units::ClusterTime;
use crate::values::ids::{AttemptKey, Fence};
use crate::values::owner::Owner;

/// How long a tombstone is kept, in milliseconds of cluster time.
pub const TOMBSTONE_TTL_MS: u64 = 75_000;
/// About how many tombstones one entry prunes, which bounds the first entry after a long pause. It is twice what a
/// batch can add, so memory does not grow under load.
pub(crate) const PRUNED_PER_ENTRY: usize = 1_024;

/// The record of an ended attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tombstone {
    pub(crate) cause: Cause,
    /// None for an attempt that was only queued. Fences begin at 1, so that this takes no more room than a number.
    fence: Option<NonZeroU64>,
    pub(crate) at: ClusterTime,
    /// The owner that the lock was handed over to.
    pub(crate) successor: Option<Box<Owner>>,
}

impl Tombstone {
    pub(crate) fn new(cause: Cause, fence: Option<Fence>, at: ClusterTime) -> Self {
        Self { cause, fence: fence.and_then(|fence| NonZeroU64::new(fence.0)), at, successor: None }
    }

    pub(crate) fn fence(&self) -> Option<Fence> {
        self.fence.map(|fence| Fence(fence.get()))
    }

    /// The rejection for a later renewal or acquire with the same token.
    pub(crate) fn rejection(&self) -> Rejection {
        match self.cause {
            // The attempt was queued but never granted.
            Cause::SessionExpired | Cause::SessionEnded if self.fence.is_none() => Rejection::SessionExpired,
            Cause::Expired | Cause::SessionExpired => Rejection::LeaseExpired,
            Cause::Forced => Rejection::LeaseForced,
            Cause::HandedOver => Rejection::HandedOver,
            // The causes that only apply to waits never leave a tombstone.
            Cause::Released
            | Cause::Abandoned
            | Cause::WaitTimeout
            | Cause::Unclaimed
            | Cause::LimitChanged
            | Cause::SessionEnded
            | Cause::AlreadyDone
            | Cause::QuotaFull
            | Cause::Deleted
            | Cause::WrongCluster => Rejection::LeaseReleased,
        }
    }
}

/// A tombstone that records when its attempt or session ended.
pub(crate) trait Timestamped {
    fn at(&self) -> ClusterTime;

    fn is_remembered(&self, now: ClusterTime) -> bool {
        self.at().after(TOMBSTONE_TTL_MS) > now
    }
}

impl Timestamped for Tombstone {
    fn at(&self) -> ClusterTime {
        self.at
    }
}

/// The tombstones of attempts.
pub(crate) type Tombstones = TombstoneMap<AttemptKey, Tombstone>;

impl Tombstones {
    /// Records the successor of an attempt that just handed its lock over.
    pub(crate) fn set_successor(&mut self, key: &AttemptKey, successor: &Owner) {
        let tombstone = self.by_key.get_mut(key).expect("the tombstone exists");
        tombstone.successor = Some(Box::new(successor.clone()));
    }

    /// Changes the cause in an attempt's tombstone to a release.
    pub(crate) fn set_released(&mut self, key: &AttemptKey) {
        if let Some(tombstone) = self.by_key.get_mut(key) {
            tombstone.cause = Cause::Released;
        }
    }
}

/// The tombstones of the last [`TOMBSTONE_TTL_MS`].
#[derive(Clone, Debug)]
pub(crate) struct TombstoneMap<K: Ord, V> {
    by_key: OrdMap<K, V>,
    /// Sorted by time only. Derived: not part of a snapshot.
    order: VecDeque<(ClusterTime, K)>,
}

impl<K: Ord, V> Default for TombstoneMap<K, V> {
    fn default() -> Self {
        Self { by_key: OrdMap::default(), order: VecDeque::new() }
    }
}

impl<K: Copy + Ord, V: Clone + Timestamped> TombstoneMap<K, V> {
    pub(crate) fn insert(&mut self, key: K, ended: V) {
        self.order.push_back((ended.at(), key));
        self.by_key.insert(key, ended);
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.by_key.remove(key)
    }

    /// The tombstone, unless it has expired by `now`.
    pub(crate) fn get(&self, key: &K, now: ClusterTime) -> Option<&V> {
        self.by_key.get(key).filter(|ended| ended.is_remembered(now))
    }

    /// Drops the oldest expired tombstones and passes each to the callback.
    ///
    /// All tombstones of one millisecond go together, because a replica restored from a snapshot orders them
    /// differently.
    pub(crate) fn prune(&mut self, now: ClusterTime, mut on_pruned: impl FnMut(K, V)) {
        if self.order.len().max(PRUNED_PER_ENTRY) < self.order.capacity() / 4 {
            self.order.shrink_to_fit();
        }
        let mut forgotten = 0;
        let mut last = None;
        while let Some((at, key)) = self.order.front().copied() {
            let enough = forgotten >= PRUNED_PER_ENTRY && last != Some(at);
            if enough || at.after(TOMBSTONE_TTL_MS) > now {
                return;
            }
            self.order.pop_front();
            // The key may have a newer tombstone by now.
            if self.by_key.get(&key).is_some_and(|ended| ended.at() == at) {
                let ended = self.by_key.remove(&key).expect("the tombstone exists");
                on_pruned(key, ended);
                forgotten += 1;
                last = Some(at);
            }
        }
    }

    pub(crate) fn first_expiry(&self) -> Option<ClusterTime> {
        self.order.front().map(|(at, _)| at.after(TOMBSTONE_TTL_MS))
    }

    pub(crate) fn map(&self) -> &OrdMap<K, V> {
        &self.by_key
    }

    pub(crate) fn restore(by_key: OrdMap<K, V>) -> Self {
        let mut order: Vec<_> = by_key.iter().map(|(key, ended)| (ended.at(), *key)).collect();
        order.sort_unstable();
        Self { by_key, order: order.into() }
    }

    /// Allows the differences in `order` that [`Self::prune`] ignores: the order within one millisecond, and entries
    /// whose tombstone was replaced or removed.
    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference>
    where
        K: Debug,
        V: Debug + PartialEq,
    {
        let order = |map: &Self| {
            let is_current = |(at, key): &(ClusterTime, K)| map.by_key.get(key).map(V::at) == Some(*at);
            let current: BTreeSet<_> = map.order.iter().copied().filter(is_current).collect();
            (current, map.order.iter().is_sorted_by_key(|(at, _)| *at))
        };
        compare("order", &order(self), &order(rebuilt))?;
        compare_fields! { self, rebuilt;
            equal: by_key;
            custom: order;
        }
    }
}
