//! Wakes Redis clients when their library's release script does not: after a force-release, and after native use.
//!
//! A lock is in native use while it is held over HTTP, delayed, or reserved for a waiter. The node polls its table, so
//! that this adds no work to granting a lock. Each poll reads the events since the last one, and looks up only the
//! locks whose waiters may need a signal.
//!
//! See `docs/design/redis-waiters.md`.

use std::time::Duration;

use holdfast_core::keys::{Draft, Found, Key, Value};
use holdfast_core::{AttemptKey, Cause, ClusterTime, Event, EventHistory, Fence, LockName, LockTable};

use super::{RedisClients, ReleaseMessage};

/// The time between two polls.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What a poll needs of the table. It is a copy, so that looking up many locks does not delay the state machine.
pub(crate) struct TableCopy {
    events: EventHistory,
    keys: Draft,
    /// The current hold of each lock that Spring has failed to acquire.
    holds: Vec<(LockName, Option<Fence>)>,
}

/// Whether a Redis client could acquire a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Availability {
    /// The lock is free, or Redisson's readers hold it, whom other readers can join.
    Open,
    InNativeUse,
    HeldByRedisClient,
}

/// What an event means for the lock's waiters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Activity {
    /// A Redis client has acquired the lock, or its hold has ended as it could on Redis.
    Redis,
    /// Native use or a force-release, after which no library's script sends a signal.
    Unsignalled,
}

impl RedisClients {
    pub(crate) fn copy_table(&self, table: &LockTable, now: ClusterTime) -> TableCopy {
        let with_hold = |name| {
            let hold = table.highest_of_holders(&name);
            (name, hold)
        };
        let holds = self.registries.locks().into_iter().map(with_hold).collect();
        TableCopy { events: table.event_history(), keys: table.draft(now, 0), holds }
    }

    /// Signals the sleepers, and returns the messages for Spring's registries. `seen` is the number of the last event
    /// that a poll has read.
    pub(crate) fn poll(&self, table: &TableCopy, seen: &mut u64) -> Vec<ReleaseMessage> {
        let TableCopy { events, keys, holds } = table;
        let from = std::mem::replace(seen, events.seq());
        let activities = || events.rest_after(from).map(|event| (&event.lock, Activity::of(event)));
        let availability = |key: &Key| Availability::of(keys, key);
        if events.after(from).is_none() {
            self.sleepers.watch_all();
        }
        self.pollers.prune();
        self.sleepers.wake(activities(), availability);
        self.registries.review(activities(), holds, availability)
    }
}

impl Availability {
    fn of(keys: &Draft, key: &Key) -> Self {
        match keys.find(key) {
            Found::Absent => Self::Open,
            Found::Value(Value::Hash(hash))
                if hash.get(&b"mode"[..]).is_some_and(|mode| **mode == *b"read") =>
            {
                Self::Open
            }
            Found::Value(_) => Self::HeldByRedisClient,
            Found::Locked => Self::InNativeUse,
        }
    }
}

impl Activity {
    fn of(event: &Event) -> Self {
        let is_of_redis = event.fence().is_some_and(|fence| event.key == AttemptKey::of_redis_lock(fence));
        if is_of_redis && event.cause() != Some(Cause::Forced) { Self::Redis } else { Self::Unsignalled }
    }
}

#[cfg(test)]
mod tests;
