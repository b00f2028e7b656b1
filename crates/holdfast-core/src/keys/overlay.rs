//! Uncommitted writes on top of the entries. Drafts and the state machine compute them with the same code.

use std::collections::BTreeMap;

use imbl::OrdMap;
use triomphe::Arc;

use crate::keys::space::Entries;
use crate::locks::lock::Lock;
use crate::locks::presence::Nodes;
use crate::planted::{Bug, planted};
use crate::time::units::ClusterTime;
use crate::transactions::effect::{Change, Effect, Refusal};
use crate::transactions::entry::{Entry, RedisLock};
use crate::transactions::key::Key;
use crate::transactions::limits::VALUE_LEN_MAX;
use crate::transactions::transaction::Step;
use crate::values::caller::CallerName;
use crate::values::prefixes::Prefixes;
use crate::values::text::LockName;

/// Redisson checks for these keys before creating them, but they are not locks.
const NEVER_TAKEN: [&[u8]; 2] = [b"redisson_unlock_latch", b"redisson_lock_timeout"];

/// The committed state under an overlay.
#[derive(Clone, Copy)]
pub(crate) struct Base<'a> {
    pub(crate) entries: &'a Entries,
    pub(crate) locks: &'a OrdMap<LockName, Arc<Lock>>,
    pub(crate) nodes: &'a Nodes,
    pub(crate) prefixes: &'a Prefixes,
    pub(crate) now: ClusterTime,
}

impl<'a> Base<'a> {
    /// The lock with the same name as the key, if that lock is in use.
    pub(crate) fn lock_in_use(self, key: &Key) -> Option<&'a Lock> {
        if self.locks.is_empty() || planted(Bug::KeyIgnoresLock) {
            return None;
        }
        self.locks.get(key.lock_name()?).map(|lock| &**lock).filter(|lock| self.is_in_use(lock))
    }

    /// Whether a lock is held, delayed, or reserved for a present waiter.
    pub(crate) fn is_in_use(self, lock: &Lock) -> bool {
        let mut origins = lock.waiters().flat_map(|waiter| waiter.origins.iter());
        !lock.holders.is_empty() || lock.is_delayed() || origins.any(|at| self.nodes.is_present(at, self.now))
    }
}

/// The new state of a key; none if it is deleted.
pub(crate) type Written = Option<Arc<Entry>>;

#[derive(Clone, Debug)]
pub(crate) struct Overlay {
    pub(crate) written: BTreeMap<Key, Written>,
    /// The cost of all keys, with these writes.
    pub(crate) bytes: u64,
    pub(crate) bytes_max: u64,
    /// The version of the new entries.
    pub(crate) version: u64,
    /// The time from which TTLs count.
    pub(crate) now: ClusterTime,
    /// The template for the next Redis lock. Its fence is incremented after each use.
    pub(crate) next_redis_lock: RedisLock,
    /// The caller whose quota is charged for keys that grow.
    pub(crate) caller: Option<CallerName>,
}

impl Overlay {
    pub(crate) fn get<'a>(&'a self, base: Base<'a>, key: &Key) -> Option<&'a Entry> {
        self.written.get(key).map_or_else(|| base.entries.get(key), Option::as_ref).map(|entry| &**entry)
    }

    /// Applies a step, and passes each write to `report`. A refused step changes nothing.
    pub(crate) fn apply(
        &mut self,
        base: Base<'_>,
        step: &Step,
        mut report: impl FnMut(&Key, &Written),
    ) -> Result<(), Refusal> {
        if let Some(long) = step.effect.blobs().find(|blob| blob.len() > VALUE_LEN_MAX) {
            return Err(Refusal::ValueTooLong(long.len()));
        }
        match &step.effect {
            Effect::Write(key, change) => {
                self.write(base, key, change, step.has_looked)?;
                report(key, &self.written[key]);
            }
            Effect::Flush(db) => {
                let keys = base.entries.keys().chain(self.written.keys());
                let keys: Vec<_> = keys.filter(|key| db.is_none_or(|db| db == key.db())).cloned().collect();
                for key in keys {
                    if let Some(cost) = self.get(base, &key).map(|entry| entry.cost(&key)) {
                        self.bytes -= cost;
                        report(&key, &None);
                        self.written.insert(key, None);
                    }
                }
            }
            Effect::Publish { .. } => {}
        }
        Ok(())
    }

    fn write(&mut self, base: Base<'_>, key: &Key, change: &Change, has_looked: bool) -> Result<(), Refusal> {
        let former = self.get(base, key);
        if former.is_none() && base.lock_in_use(key).is_some() {
            return Err(Refusal::Locked);
        }
        let mut entry = match change {
            Change::CopyOf(source) => self.get(base, source).cloned(),
            _ => Entry::changed(former, change, self.now)?,
        };
        let cost = |entry: Option<&Entry>| entry.map_or(0, |entry| entry.cost(key));
        let bytes = self.bytes - cost(former) + cost(entry.as_ref());
        if bytes > self.bytes && bytes > self.bytes_max {
            return Err(Refusal::SpaceFull(self.bytes_max));
        }
        if let Some(entry) = &mut entry {
            entry.version = self.version;
            if bytes > self.bytes {
                entry.extras.caller.clone_from(&self.caller);
            }
            if matches!(change, Change::SetCounter(_)) {
                entry.redis_lock = None;
            } else if is_redis_lock(key, former, entry, change, has_looked) {
                if !base.prefixes.owns(key.name()) {
                    return Err(Refusal::WrongCluster);
                }
                entry.redis_lock = Some(self.next_redis_lock.clone());
                self.next_redis_lock.fence.0 += 1;
            }
        }
        self.bytes = bytes;
        self.written.insert(key.clone(), entry.map(Arc::new));
        Ok(())
    }
}

/// Whether a write acquires a Redis lock: it creates a key that the client checked first, replaces the value of a Redis lock, or
/// copies a Redis lock.
fn is_redis_lock(
    key: &Key,
    former: Option<&Entry>,
    entry: &Entry,
    change: &Change,
    has_looked: bool,
) -> bool {
    match former {
        _ if matches!(change, Change::CopyOf(_)) => entry.redis_lock.is_some(),
        Some(former) => {
            former.redis_lock.is_some() && matches!(change, Change::Set(..)) && former.value != entry.value
        }
        None => {
            let is_named =
                |word: &&[u8]| key.name().windows(word.len()).any(|part| part[0] == word[0] && part == *word);
            has_looked && !entry.is_list() && !NEVER_TAKEN.iter().any(is_named)
        }
    }
}
