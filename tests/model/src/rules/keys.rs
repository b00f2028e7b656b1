//! Keys in the model: how writes change them, and when a key counts as a Redis lock.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::keys::{Author, Change, Effect, Expiry, Key, Step};
use holdfast_core::{
    AttemptKey, Cause, ClusterTime, Event, EventKind, Fence, HolderSummary, Intervention, LockName, Metadata,
    Owner, Share, Slots, Ttl,
};

use crate::rules::Model;
use crate::rules::values::{Kind, Plain};

/// A key without a TTL is shown with the longest lease.
const DAY_MS: u64 = 86_400_000;

#[derive(Clone)]
pub(crate) struct StoredKey {
    pub(crate) value: Plain,
    pub(crate) version: u64,
    /// The TTL, and when it was set.
    lease: Option<(u64, u64)>,
    pub(crate) redis_lock: Option<RedisLock>,
    /// The caller who was the last to create or enlarge it.
    caller: Option<String>,
}

#[derive(Clone)]
pub(crate) struct RedisLock {
    pub(crate) fence: Fence,
    pub(crate) author: Author,
    pub(crate) granted_at: u64,
}

/// The state after some steps of a transaction.
pub(super) struct Staged {
    pub(super) keys: BTreeMap<Key, StoredKey>,
    pub(super) last_fence: u64,
    /// Each write, with the cause to report if the write ends a Redis lock.
    pub(super) writes: Vec<(Key, Option<StoredKey>, Cause)>,
}

impl StoredKey {
    pub(crate) fn deadline(&self) -> Option<u64> {
        self.lease.map(|(ttl_ms, since)| since + ttl_ms)
    }

    fn fence(&self) -> Option<Fence> {
        self.redis_lock.as_ref().map(|redis_lock| redis_lock.fence)
    }

    pub(crate) fn ttl(&self) -> Ttl {
        Ttl::from_ms(self.lease.map_or(DAY_MS, |(ttl_ms, _)| ttl_ms.clamp(100, DAY_MS))).unwrap()
    }

    pub(crate) fn metadata(&self) -> Metadata {
        let json =
            if self.lease.is_some() { r#"{"via":"redis"}"# } else { r#"{"via":"redis","expires":false}"# };
        Metadata::new(json).unwrap()
    }

    pub(crate) fn summary(&self, now: u64) -> HolderSummary {
        let owner = self.redis_lock.as_ref().map(|redis_lock| redis_lock.author.owner.clone());
        HolderSummary {
            owner: owner.unwrap_or_else(|| Owner::new("a Redis key").unwrap()),
            fence: self.fence().unwrap_or(Fence(0)),
            expires_in_ms: self.deadline().map_or(DAY_MS, |at| at.saturating_sub(now)),
        }
    }
}

pub(super) fn redis_locks_of(keys: &BTreeMap<Key, StoredKey>, caller: &str) -> usize {
    let redis_locks = keys.values().filter_map(|stored| stored.redis_lock.as_ref());
    redis_locks.filter(|redis_lock| redis_lock.author.owner.caller() == Some(caller)).count()
}

/// The bytes of one caller's keys, or of all.
pub(super) fn bytes_of(keys: &BTreeMap<Key, StoredKey>, caller: Option<&str>) -> u64 {
    let counted = keys.iter().filter(|(_, stored)| caller.is_none() || stored.caller.as_deref() == caller);
    counted.map(|(key, stored)| (256 + key.name().len() + stored.value.bytes()) as u64).sum()
}

fn expiry_of(change: &Change) -> Expiry {
    if let Change::Set(_, expiry) | Change::Expire(expiry) = change { *expiry } else { Expiry::Keep }
}

impl Model {
    pub(crate) fn key_of(&self, lock: &LockName) -> Option<&StoredKey> {
        self.keys.get(&Key::of_lock(lock))
    }

    /// Whether the lock of the key's name is held, is in its delay, or has a present waiter.
    pub(crate) fn is_locked(&self, key: &Key) -> bool {
        let lock = key.display_name();
        let is_used = !self.holders(&lock).is_empty() || !self.present_waiters(&lock).is_empty();
        key.lock_name().is_some() && (is_used || self.delay_of(&lock).is_some())
    }

    /// Runs the steps on a copy of the keys. None if one is refused.
    pub(super) fn stage(&self, author: &Author, steps: &[Step]) -> Option<Staged> {
        let mut staged = Staged { keys: self.keys.clone(), last_fence: self.fence, writes: Vec::new() };
        for step in steps {
            match &step.effect {
                Effect::Write(key, change) => self.stage_write(&mut staged, author, key, change, step)?,
                Effect::Flush(db) => {
                    let mut flushed: Vec<_> = staged.keys.keys().cloned().collect();
                    flushed.retain(|key| db.is_none_or(|db| key.db() == db));
                    flushed.sort_by_key(|key| !self.keys.contains_key(key));
                    for key in flushed {
                        self.stage_write(&mut staged, author, &key, &Change::Delete, step)?;
                    }
                }
                Effect::Publish { .. } => {}
            }
        }
        Some(staged)
    }

    fn stage_write(
        &self,
        staged: &mut Staged,
        author: &Author,
        key: &Key,
        change: &Change,
        step: &Step,
    ) -> Option<()> {
        let source = if let Change::CopyOf(source) = change { source } else { key };
        let source = staged.keys.get(source).cloned();
        let former = staged.keys.remove(key);
        if former.is_none() && self.is_locked(key) {
            return None;
        }
        let value = Plain::changed(source.as_ref().map(|source| &source.value), change)?;
        let mut redis_lock = source.as_ref().and_then(|source| source.redis_lock.clone());
        let is_blind =
            matches!(change, Change::Set(..) | Change::Delete | Change::CopyOf(_)) && !step.has_looked;
        let former_redis_lock = former.as_ref().and_then(|former| former.redis_lock.as_ref());
        let is_foreign =
            former_redis_lock.is_some_and(|redis_lock| redis_lock.author.connection != author.connection);
        let cause = if is_blind && is_foreign { Cause::Deleted } else { Cause::Released };
        if value.items.is_empty() {
            staged.writes.push((key.clone(), None, cause));
            return Some(());
        }
        let is_redis_lock = match &former {
            _ if matches!(change, Change::CopyOf(_)) => redis_lock.is_some(),
            Some(former) => {
                redis_lock.is_some() && matches!(change, Change::Set(..)) && former.value != value
            }
            None => step.has_looked && value.kind != Kind::List,
        };
        if matches!(change, Change::SetCounter(_)) {
            redis_lock = None;
        } else if is_redis_lock {
            if !self.prefixes.prefixes.owns(key.name()) {
                return None;
            }
            staged.last_fence += 1;
            redis_lock = Some(RedisLock {
                fence: Fence(staged.last_fence),
                author: author.clone(),
                granted_at: self.now,
            });
        }
        let lease = match expiry_of(change) {
            Expiry::Never => None,
            Expiry::AfterMs(after_ms) | Expiry::At { after_ms, .. } => Some((after_ms.max(1), self.now)),
            Expiry::Keep => source.as_ref().and_then(|source| source.lease),
        };
        let caller = if former.is_none_or(|former| former.value.bytes() < value.bytes()) {
            author.owner.caller().filter(|_| self.version.0 >= 4).map(str::to_owned)
        } else {
            source.and_then(|source| source.caller)
        };
        let stored = StoredKey { value, version: self.transactions.revision, lease, redis_lock, caller };
        staged.keys.insert(key.clone(), stored.clone());
        staged.writes.push((key.clone(), Some(stored), cause));
        Some(())
    }

    /// Applies the staged writes, then grants the locks that the deleted keys were blocking.
    pub(super) fn commit(&mut self, staged: &Staged) {
        self.fence = staged.last_fence;
        for (key, stored, cause) in &staged.writes {
            let former = self.keys.remove(key);
            self.keys.extend(stored.clone().map(|stored| (key.clone(), stored)));
            let fence = stored.as_ref().and_then(StoredKey::fence);
            if fence == former.as_ref().and_then(StoredKey::fence) {
                continue;
            }
            self.end_redis_lock(key, former, *cause);
            // If a later step changes the TTL of the same Redis lock, the event reports that TTL.
            let last = staged.keys.get(key).filter(|last| last.fence() == fence);
            if let Some(stored) = last.or(stored.as_ref()) {
                self.begin_redis_lock(key, stored);
            }
        }
        let mut written: Vec<_> = staged.writes.iter().map(|(key, ..)| key).collect();
        written.sort();
        for key in written {
            self.grant_next(&key.display_name());
        }
    }

    /// Expires the first key if it is due and no other deadline is earlier. Returns whether it did.
    pub(super) fn expire_key_before(&mut self, other: Option<u64>) -> bool {
        let deadlines = self.keys.iter().filter_map(|(key, stored)| Some((stored.deadline()?, key.clone())));
        let is_due = |at: u64| at <= self.now && other.is_none_or(|other| at <= other);
        let Some((_, key)) = deadlines.min().filter(|(at, _)| is_due(*at)) else { return false };
        self.remove_key(&key, Cause::Expired);
        true
    }

    pub(super) fn force_redis_lock(&mut self, lock: &LockName, fence: Fence, by: &Intervention) -> bool {
        let found = self
            .keys
            .iter()
            .find(|(key, stored)| key.display_name() == *lock && stored.fence() == Some(fence));
        let Some(key) = found.map(|(key, _)| key.clone()) else { return false };
        self.operator = Some(Arc::new(by.clone()));
        self.remove_key(&key, Cause::Forced);
        self.operator = None;
        true
    }

    pub(super) fn remove_key(&mut self, key: &Key, cause: Cause) {
        self.transactions.revision += 1;
        let former = self.keys.remove(key);
        self.end_redis_lock(key, former, cause);
        self.grant_next(&key.display_name());
    }

    fn begin_redis_lock(&mut self, key: &Key, stored: &StoredKey) {
        let Some(redis_lock) = &stored.redis_lock else { return };
        let what = EventKind::Acquired {
            fence: redis_lock.fence,
            ttl: stored.ttl(),
            expires_in_ms: stored.summary(self.now).expires_in_ms,
            metadata: stored.metadata(),
            from_queue: false,
            max_left_ms: None,
            waited_ms: None,
        };
        self.emit_of_redis_lock(key, redis_lock, what);
    }

    fn end_redis_lock(&mut self, key: &Key, former: Option<StoredKey>, cause: Cause) {
        let Some(redis_lock) = former.and_then(|former| former.redis_lock) else { return };
        let held_ms = self.now - redis_lock.granted_at;
        self.emit_of_redis_lock(
            key,
            &redis_lock,
            EventKind::Ended { fence: redis_lock.fence, cause, held_ms },
        );
    }

    fn emit_of_redis_lock(&mut self, key: &Key, redis_lock: &RedisLock, what: EventKind) {
        self.seq += 1;
        self.record(Event {
            run: None,
            seq: self.seq,
            at: ClusterTime(self.now),
            lock: key.display_name(),
            owner: redis_lock.author.owner.clone(),
            key: AttemptKey::of_redis_lock(redis_lock.fence),
            origin: None,
            share: Share::Exclusive,
            what,
            by: None,
            slots: Slots::NONE,
        });
    }
}
