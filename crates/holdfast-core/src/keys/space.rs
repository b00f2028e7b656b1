//! All keys, with their indexes.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use triomphe::Arc;

use crate::comparison::{Difference, compare_fields};
use crate::keys::decisions::Decisions;
use crate::keys::reservations::Reservations;
use crate::time::epoch::Epoch;
use crate::time::units::{ClusterTime, Ttl};
use crate::transactions::entry::Entry;
use crate::transactions::key::{Blob, DATABASES, Key};
use crate::transactions::value::Value;
use crate::values::ids::Fence;
use crate::values::owner::Owner;
use crate::values::text::{LockName, Metadata};

pub(crate) type Entries = OrdMap<Key, Arc<Entry>>;

/// The key space of a table. Only [`KeySpace::put`] changes an entry.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeySpace {
    pub(crate) entries: Entries,
    pub(crate) state: KeyState,
    /// Derived.
    deadlines: BTreeSet<(ClusterTime, Key)>,
    /// The keys acquired as locks, sorted by name. Derived.
    redis_locks: OrdSet<Listed>,
    /// The number of keys in each database. Derived.
    pub(crate) lens: [u32; DATABASES as usize],
    /// The number of keys with a TTL in each database. Derived.
    pub(crate) expiring: [u32; DATABASES as usize],
    /// The cost of all keys. Derived.
    pub(crate) bytes: u64,
    /// The estimated memory of all keys. Derived.
    pub(crate) memory: u64,
    /// The changes of the entry that is being applied.
    pub(crate) changes: Vec<(u64, KeyChange)>,
}

/// The replicated state of the key space, other than its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyState {
    /// Counts transactions, whatever their verdict, and all other changes.
    pub(crate) revision: u64,
    pub(crate) epoch: Option<Epoch>,
    pub(crate) decisions: Decisions,
    pub(crate) reservations: Reservations,
}

/// A change that watchers, blocked pops and subscribers learn of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyChange {
    /// The key was written or deleted, or has expired.
    Key(Key),
    /// A list was removed before all its elements were popped. A blocked client may have missed them.
    ListDropped(Key),
    /// A message was published.
    Message {
        /// The channel.
        channel: Blob,
        /// The message.
        message: Blob,
    },
}

/// The size of the key space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyUsage {
    /// The keys of all databases.
    pub keys: u64,
    /// The number of keys with a TTL.
    pub expiring: u64,
    /// The number of keys acquired as locks.
    pub redis_locks: u64,
    /// Names and values, plus a fixed cost for each key and element.
    pub bytes: u64,
}

impl KeySpace {
    /// Replaces or removes an entry, and returns the former one.
    pub(crate) fn put(&mut self, key: &Key, entry: Option<Arc<Entry>>) -> Option<Arc<Entry>> {
        let (key, former) = match &entry {
            Some(entry) => {
                // The indexes share the stored key's memory.
                let key = self.entries.get_key_value(key).map_or(key, |(stored, _)| stored).clone();
                (key.clone(), self.entries.insert(key, entry.clone()))
            }
            None => (key.clone(), self.entries.remove(key)),
        };
        if let Some(former) = &former {
            self.unindex(&key, former);
        }
        if let Some(entry) = &entry {
            self.index(&key, entry);
        }
        let is_taken =
            |entry: &Option<Arc<Entry>>| entry.as_ref().is_some_and(|entry| entry.redis_lock.is_some());
        match (is_taken(&former), is_taken(&entry)) {
            (false, true) => drop(self.redis_locks.insert(Listed::of(key))),
            (true, false) => drop(self.redis_locks.remove(&Listed::of(key))),
            (false, false) | (true, true) => {}
        }
        former
    }

    fn index(&mut self, key: &Key, entry: &Entry) {
        let db = usize::from(key.db());
        self.lens[db] += 1;
        self.bytes += entry.cost(key);
        self.memory += entry.memory(key);
        if let Some(at) = entry.deadline() {
            self.expiring[db] += 1;
            self.deadlines.insert((at, key.clone()));
        }
    }

    fn unindex(&mut self, key: &Key, entry: &Entry) {
        let db = usize::from(key.db());
        self.lens[db] -= 1;
        self.bytes -= entry.cost(key);
        self.memory -= entry.memory(key);
        if let Some(at) = entry.deadline() {
            self.expiring[db] -= 1;
            self.deadlines.remove(&(at, key.clone()));
        }
    }

    /// The entry of the key with the same name as this lock.
    pub(crate) fn of_lock(&self, lock: &LockName) -> Option<&Entry> {
        if self.lens[0] == 0 {
            return None;
        }
        self.entries.get(&Key::of_lock(lock)).map(|entry| &**entry)
    }

    pub(crate) fn next_due(&self) -> Option<ClusterTime> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// The key with the earliest deadline.
    pub(crate) fn first_due(&self) -> Option<&Key> {
        self.deadlines.first().map(|(_, key)| key)
    }

    pub(crate) fn usage(&self) -> KeyUsage {
        KeyUsage {
            keys: self.entries.len() as u64,
            expiring: self.deadlines.len() as u64,
            redis_locks: self.redis_locks.len() as u64,
            bytes: self.bytes,
        }
    }

    pub(crate) fn redis_locks(&self) -> RedisLocks {
        RedisLocks { entries: self.entries.clone(), redis_locks: self.redis_locks.clone() }
    }

    /// See [`RedisLocks::from`].
    pub(crate) fn redis_locks_from(&self, name: &str) -> impl Iterator<Item = RedisLockView<'_>> + use<'_> {
        redis_locks_from(&self.entries, &self.redis_locks, name)
    }

    /// The Redis locks with this display name. There are several only if an escaped name collides with another name.
    pub(crate) fn redis_locks_named<'a>(
        &'a self,
        name: &'a LockName,
    ) -> impl Iterator<Item = RedisLockView<'a>> {
        let from = (!self.redis_locks.is_empty()).then(|| self.redis_locks_from(name.as_str()));
        from.into_iter().flatten().take_while(|redis_lock| redis_lock.name == name.as_str())
    }

    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        for (live, rebuilt) in self.entries.values().zip(rebuilt.entries.values()) {
            if let (Value::SortedSet(live), Value::SortedSet(rebuilt)) = (&live.value, &rebuilt.value) {
                live.compare_with(rebuilt)?;
            }
        }
        compare_fields! { self, rebuilt;
            equal: entries, state, deadlines, redis_locks, lens, expiring, bytes, memory, changes;
        }
    }
}

/// A copy of the keys that were taken as locks. It shares its memory with the table.
#[derive(Clone, Debug)]
pub struct RedisLocks {
    entries: Entries,
    redis_locks: OrdSet<Listed>,
}

impl RedisLocks {
    /// The Redis locks in the order of their names, from `name` on.
    pub fn from(&self, name: &str) -> impl Iterator<Item = RedisLockView<'_>> + use<'_> {
        redis_locks_from(&self.entries, &self.redis_locks, name)
    }
}

fn redis_locks_from<'a>(
    entries: &'a Entries,
    redis_locks: &'a OrdSet<Listed>,
    name: &str,
) -> impl Iterator<Item = RedisLockView<'a>> + use<'a> {
    let first = Listed { shown: Key::unchecked(name.as_bytes()), key: None };
    redis_locks.range(first..).filter_map(|Listed { shown, key }| {
        let (key, name) = (key.as_ref()?, str::from_utf8(shown.name()).ok()?);
        RedisLockView::of(name, key, entries.get(key)?)
    })
}

/// The public view of a key that was acquired as a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RedisLockView<'a> {
    /// See [`Key::display_name`].
    pub name: &'a str,
    /// The key.
    pub key: &'a Key,
    /// Public label.
    pub owner: &'a Owner,
    /// The grant's fence.
    pub fence: Fence,
    /// When it was taken.
    pub granted_at: ClusterTime,
    /// When it expires; none if it has no TTL.
    pub deadline: Option<ClusterTime>,
    /// The TTL, clamped to the range allowed for leases. A key without a TTL reports the maximum.
    pub ttl: Ttl,
}

impl<'a> RedisLockView<'a> {
    /// The [metadata](Self::metadata) of a Redis lock whose key never expires.
    pub const METADATA_WITHOUT_TTL: &'static str = r#"{"via":"redis","expires":false}"#;

    pub(crate) fn of(name: &'a str, key: &'a Key, entry: &'a Entry) -> Option<Self> {
        let redis_lock = entry.redis_lock.as_ref()?;
        let ttl_ms = entry.lease.map_or(u64::MAX, |lease| lease.ttl_ms.get());
        let ttl = Ttl::from_ms(ttl_ms.clamp(Ttl::MIN_MS.into(), Ttl::MAX_MS.into())).expect("TTL is clamped");
        let (fence, granted_at, deadline) = (redis_lock.fence, redis_lock.granted_at, entry.deadline());
        Some(Self { name, key, owner: &redis_lock.owner, fence, granted_at, deadline, ttl })
    }

    /// The key's display name, as a lock name.
    pub fn lock(&self) -> LockName {
        self.key.display_name()
    }

    /// The remaining TTL in milliseconds. A key without a TTL reports the maximum lease TTL.
    pub fn expires_in_ms(&self, now: ClusterTime) -> u64 {
        left_ms(self.deadline, now)
    }

    /// Says that the holder came through the Redis port, and whether its key never expires.
    pub fn metadata(&self) -> Metadata {
        let json = match self.deadline {
            Some(_) => r#"{"via":"redis"}"#,
            None => Self::METADATA_WITHOUT_TTL,
        };
        Metadata::new(json).expect("the metadata is short")
    }
}

/// See [`RedisLockView::expires_in_ms`]. Every JSON reader represents the result exactly.
pub(crate) fn left_ms(deadline: Option<ClusterTime>, now: ClusterTime) -> u64 {
    deadline.map_or(Ttl::MAX_MS.into(), |deadline| deadline.since(now).min(Fence::MAX.0))
}

/// An index entry for a Redis lock, ordered by display name.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Listed {
    /// The display name as a key. It equals `key` if that is a valid lock name in database 0.
    shown: Key,
    /// None only in the lower bound of a search.
    key: Option<Key>,
}

impl Listed {
    fn of(key: Key) -> Self {
        let shown = if key.lock_name().is_some() { key.clone() } else { Key::of_lock(&key.display_name()) };
        Self { shown, key: Some(key) }
    }
}

impl Ord for Listed {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.shown.name(), &self.key).cmp(&(other.shown.name(), &other.key))
    }
}

impl PartialOrd for Listed {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
