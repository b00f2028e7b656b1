//! The index of multi-lock attempts.

use std::collections::BTreeMap;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use triomphe::Arc;

use crate::comparison::{Difference, compare_fields};
use crate::locks::lock::Lock;
use crate::values::ids::AttemptKey;
use crate::values::lock_list::AttemptRef;
use crate::values::text::LockName;

/// The locks that a multi-lock attempt waits for or still holds. Never empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MultiLock {
    /// One part for each lock, in the order of the request.
    pub(crate) parts: Vec<AttemptRef>,
}

/// All active multi-lock attempts.
#[derive(Clone, Debug, Default)]
pub(crate) struct MultiLockIndex {
    records: OrdMap<AttemptKey, Arc<MultiLock>>,
    /// Maps an attempt's key at one lock to the key of the whole attempt. Derived.
    of: BTreeMap<AttemptKey, AttemptKey>,
}

impl MultiLockIndex {
    pub(crate) fn restore(records: OrdMap<AttemptKey, Arc<MultiLock>>) -> Self {
        let of = records.iter().flat_map(|(key, many)| many.parts.iter().map(|part| (part.key, *key)));
        Self { of: of.collect(), records }
    }

    pub(crate) fn records(&self) -> &OrdMap<AttemptKey, Arc<MultiLock>> {
        &self.records
    }

    /// Validates a snapshot: each attempt waits for all its locks or holds all of them, and no two share a part.
    pub(crate) fn is_consistent_with(&self, locks: &OrdMap<LockName, Arc<Lock>>) -> bool {
        let is_hold =
            |part: &AttemptRef| locks.get(&part.lock).is_some_and(|lock| lock.hold(&part.key).is_some());
        let is_wait = |part: &AttemptRef| {
            locks.get(&part.lock).is_some_and(|lock| lock.waiters().any(|waiter| waiter.key == part.key))
        };
        let parts = self.records.values().map(|many| many.parts.len()).sum();
        self.of.len() == parts
            && self.records.values().all(|many| {
                !many.parts.is_empty() && (many.parts.iter().all(is_hold) || many.parts.iter().all(is_wait))
            })
    }

    /// The number of locks in all attempts.
    pub(crate) fn lock_count(&self) -> usize {
        self.of.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub(crate) fn get(&self, key: &AttemptKey) -> Option<&Arc<MultiLock>> {
        self.records.get(key)
    }

    /// Looks up a multi-lock attempt by one of its per-lock keys.
    pub(crate) fn of(&self, key: &AttemptKey) -> Option<&Arc<MultiLock>> {
        self.records.get(self.of.get(key)?)
    }

    /// Whether this key owns the wait's timer. In a multi-lock attempt, only the first lock's key does.
    pub(crate) fn has_timer_at(&self, key: &AttemptKey) -> bool {
        self.of(key).is_none_or(|many| many.parts[0].key == *key)
    }

    pub(crate) fn insert(&mut self, key: AttemptKey, parts: Vec<AttemptRef>) {
        self.of.extend(parts.iter().map(|part| (part.key, key)));
        self.records.insert(key, Arc::new(MultiLock { parts }));
    }

    pub(crate) fn remove_whole(&mut self, key: &AttemptKey) -> Option<(AttemptKey, Arc<MultiLock>)> {
        let whole = *self.of.get(key)?;
        let many = self.records.remove(&whole)?;
        for part in &many.parts {
            self.of.remove(&part.key);
        }
        Some((whole, many))
    }

    /// Removes one part. Returns the attempt's key and its first remaining part.
    pub(crate) fn remove_part(&mut self, key: &AttemptKey) -> Option<(AttemptKey, Option<AttemptRef>)> {
        let whole = self.of.remove(key)?;
        let many = Arc::make_mut(self.records.get_mut(&whole)?);
        many.parts.retain(|part| part.key != *key);
        if many.parts.len() < many.parts.capacity() / 4 {
            many.parts.shrink_to_fit();
        }
        let first = many.parts.first().cloned();
        if first.is_none() {
            self.records.remove(&whole);
        }
        Some((whole, first))
    }

    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare_fields! { self, rebuilt;
            equal: records, of;
        }
    }
}
