//! Reads of the key space.

use crate::commands::outcome::HolderSummary;
use crate::keys::draft::{Draft, Source};
use crate::keys::space::{KeyUsage, RedisLockView, RedisLocks, left_ms};
use crate::table::LockTable;
use crate::time::epoch::Epoch;
use crate::time::units::ClusterTime;
use crate::transactions::entry::Entry;
use crate::transactions::key::DATABASES;
use crate::values::ids::Fence;
use crate::values::owner::Owner;
use crate::values::share::Share;
use crate::values::slots::Slots;
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;
use crate::views::locks::HolderView;

/// A Redis key that was not acquired as a lock, such as a counter. It blocks the lock with the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlainKey {
    /// What is left of its TTL, if it has one.
    pub expires_in_ms: Option<u64>,
}

impl PlainKey {
    pub(super) fn of(entry: &Entry, now: ClusterTime) -> Option<Self> {
        let expires_in_ms = entry.deadline().map(|deadline| left_ms(Some(deadline), now));
        entry.redis_lock.is_none().then_some(Self { expires_in_ms })
    }
}

impl LockTable {
    /// The plain key that blocks a lock. `now` is as for [`LockTable::view`].
    pub fn plain_key(&self, lock: &LockName, now: ClusterTime) -> Option<PlainKey> {
        PlainKey::of(self.keys.of_lock(lock)?, now.max(self.now))
    }

    /// Starts a draft in constant time. `now` is as for [`LockTable::view`], and `bytes_max` limits all keys together.
    pub fn draft(&self, now: ClusterTime, bytes_max: u64) -> Draft {
        let now = now.max(self.now);
        let source = Source {
            version: self.cluster.version,
            entries: self.keys.entries.clone(),
            locks: self.locks.clone(),
            sessions: self.sessions.live().clone(),
            nodes: self.cluster.nodes.clone(),
            prefixes: self.cluster.prefixes.prefixes.clone(),
            now: self.now,
            epoch_unix_ms: self.key_epoch().map_or(0, |epoch| epoch.at(now)),
            revision: self.key_revision(),
            lens: self.keys.lens,
            next_due: self.keys.next_due(),
            bytes: self.keys.bytes,
            upstream: self.cluster.upstream.clone(),
        };
        Draft::new(source, now, bytes_max)
    }

    /// The epoch of the key space, or `None` until a command sets it. Below version 4, it defaults to a leader's wall clock
    /// sample.
    pub fn key_epoch(&self) -> Option<Epoch> {
        if self.keys.state.epoch.is_some() || self.cluster.version >= ClusterVersion::QUORUM_TIME {
            return self.keys.state.epoch;
        }
        Some(Epoch::fixed(self.wall_clock(self.now)?.saturating_sub(self.now.0)))
    }

    /// The number of keys in each database, and of those with a TTL.
    pub fn keys_by_database(&self) -> [(u32, u32); DATABASES as usize] {
        std::array::from_fn(|db| (self.keys.lens[db], self.keys.expiring[db]))
    }

    /// The names of the keys that look like counters. This visits every key.
    pub fn counter_names(&self) -> impl Iterator<Item = LockName> {
        let counters = self.keys.entries.iter().filter(|(_, entry)| entry.may_be_counter());
        counters.map(|(key, _)| key.display_name())
    }

    /// Rises with every transaction, whatever its verdict, and with every other change of the key space.
    pub fn key_revision(&self) -> u64 {
        self.keys.state.revision
    }

    /// The size of the key space.
    pub fn key_usage(&self) -> KeyUsage {
        self.keys.usage()
    }

    /// Copies the Redis locks in constant time.
    pub fn redis_locks(&self) -> RedisLocks {
        self.keys.redis_locks()
    }

    /// Describes the key that blocks a lock. The fence is 0 if the key was not acquired as a lock.
    pub(crate) fn key_summary(&self, name: &LockName) -> Option<HolderSummary> {
        let entry = self.keys.of_lock(name)?;
        let (owner, fence) = entry
            .redis_lock
            .as_ref()
            .map_or((Owner::PLAIN_KEY, Fence(0)), |redis_lock| (redis_lock.owner.clone(), redis_lock.fence));
        Some(HolderSummary { owner, fence, expires_in_ms: left_ms(entry.deadline(), self.now) })
    }
}

impl HolderView {
    pub(crate) fn of_redis_lock(redis_lock: &RedisLockView<'_>, now: ClusterTime) -> Self {
        Self {
            owner: redis_lock.owner.clone(),
            fence: redis_lock.fence,
            ttl: redis_lock.ttl,
            expires_in_ms: redis_lock.expires_in_ms(now),
            held_ms: now.since(redis_lock.granted_at),
            share: Share::Exclusive,
            slots: Slots::NONE,
            session: None,
            metadata: redis_lock.metadata(),
            max_left_ms: None,
            is_releasing: false,
        }
    }
}
