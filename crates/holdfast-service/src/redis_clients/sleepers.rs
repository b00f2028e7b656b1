//! The clients of this node that sleep on the [signal](super::signals) of a lock.
//!
//! Native use or a force-release of a lock makes all its sleepers *owed* a signal, which they get once the lock is
//! open. A poll looks only at the *watched* locks: those that have had an event or a new sleeper since the last
//! poll, are in native use, or are open and still have owed sleepers. All other sleepers cost nothing.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::keys::Key;
use holdfast_core::{LockName, Owner, RedisWaiter, WaitMethod};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::wakeups::{Activity, Availability};
use super::{Blocker, RefusedAcquire, ms_since, selected};

/// A sleep is only linked to a failed lock attempt if it starts within this time.
const FOLLOWS_WITHIN: Duration = Duration::from_secs(2);
/// A new sleeper is also owed a signal for native use this long before it arrived, because it may have been refused at
/// another node or on an earlier connection. python-redis-lock keeps its own signal for about as long.
pub(super) const LOOK_BACK: Duration = Duration::from_millis(1_200);
/// How many of the latest refusals, and of the latest sleeps, are remembered.
const RECENT_MAX: usize = 512;

/// A client's wait for a signal.
pub(crate) struct Sleep {
    pub(crate) owner: Owner,
    pub(crate) connection: u64,
    pub(crate) method: WaitMethod,
    /// The locks whose release sends the signal, the likeliest first.
    pub(crate) locks: Vec<Key>,
    /// Sends the signal to this client.
    pub(crate) wake: Box<dyn Fn() + Send>,
}

#[derive(Default)]
pub(crate) struct Sleepers(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// The sleepers by their ids, which grow in the order of arrival.
    sleepers: HashMap<u64, Sleeper>,
    last_id: u64,
    /// Each sleeper is listed under all the locks of its signal.
    locks: BTreeMap<LockName, Lock>,
    /// The locks that the next poll looks at.
    watched: BTreeSet<LockName>,
    /// When locks were last seen in native use or force-released, for [`LOOK_BACK`]. This includes locks without sleepers.
    used_at: HashMap<LockName, Instant>,
    /// Recent failed lock attempts, newest first.
    refusals: VecDeque<Refusal>,
    /// Recently ended blocking pops, newest first. A pop that times out and is retried counts as one wait.
    ended: VecDeque<EndedSleep>,
}

struct Lock {
    key: Key,
    owed: BTreeSet<u64>,
    settled: BTreeSet<u64>,
    /// How many polls have looked at the lock since anything last happened to it.
    quiet_polls: u32,
}

struct Refusal {
    key: Key,
    owner: Owner,
    connection: u64,
    at: Instant,
}

struct EndedSleep {
    key: Key,
    connection: u64,
    since: Instant,
    was_owed: bool,
    at: Instant,
}

struct Sleeper {
    sleep: Sleep,
    since: Instant,
}

/// A sleeper's registration, which is removed on drop.
pub(crate) struct Sleeping {
    sleepers: Arc<Sleepers>,
    pub(crate) key: Key,
    id: u64,
}

impl Sleepers {
    pub(super) fn refused(&self, acquire: &RefusedAcquire, owner: &Owner, connection: u64) {
        let mut table = self.0.lock();
        let (key, at) = (acquire.key.clone(), Instant::now());
        // Some native use has no event, such as the rest of a lock-delay.
        if acquire.blocker == Blocker::NativeLock {
            table.owe_signal(&key.display_name(), at);
        }
        table.refusals.truncate(RECENT_MAX - 1);
        table.refusals.push_front(Refusal { key, owner: owner.clone(), connection, at });
    }

    /// Records that the connection acquired the lock, so its next sleep is not part of this wait.
    pub(super) fn granted(&self, key: &Key, connection: u64) {
        let mut table = self.0.lock();
        table.refusals.retain(|refusal| refusal.connection != connection || refusal.key != *key);
        table.ended.retain(|ended| ended.connection != connection || ended.key != *key);
    }

    /// Registers the client as a waiter, for [`Self::wake`]. Returns `None` if `sleep.locks` is empty.
    pub(crate) fn begin(self: &Arc<Self>, mut sleep: Sleep) -> Option<Sleeping> {
        let table = &mut *self.0.lock();
        table.prune();
        if let Some(refusal) = table.refusals.iter().find(|refusal| sleep.follows(refusal)) {
            sleep.locks.retain(|key| *key != refusal.key);
            sleep.locks.insert(0, refusal.key.clone());
        }
        let key = sleep.locks.first()?.clone();
        let earlier =
            table.ended.iter().find(|ended| ended.connection == sleep.connection && ended.key == key);
        table.last_id += 1;
        let id = table.last_id;
        for key in &sleep.locks {
            let name = key.display_name();
            let used_at = table.used_at.get(&name);
            let is_owed = match earlier.filter(|earlier| earlier.key == *key) {
                Some(earlier) => earlier.was_owed || used_at.is_some_and(|at| *at > earlier.at),
                None => used_at.is_some(),
            };
            let lock = table.locks.entry(name.clone()).or_insert_with(|| Lock::new(key));
            if is_owed { &mut lock.owed } else { &mut lock.settled }.insert(id);
            table.watched.insert(name);
        }
        let since = earlier.map_or_else(Instant::now, |ended| ended.since);
        table.sleepers.insert(id, Sleeper { sleep, since });
        Some(Sleeping { sleepers: self.clone(), key, id })
    }

    /// Makes the next poll look at every lock, because events were missed.
    pub(super) fn watch_all(&self) {
        let table = &mut *self.0.lock();
        table.watched = table.locks.keys().cloned().collect();
    }

    /// Wakes the clients whose lock is open to them after native use or a force-release.
    pub(super) fn wake<'a>(
        &self,
        activities: impl Iterator<Item = (&'a LockName, Activity)>,
        availability: impl Fn(&Key) -> Availability,
    ) {
        let table = &mut *self.0.lock();
        let now = Instant::now();
        for (name, activity) in activities {
            match activity {
                Activity::Redis => drop(table.note_progress(name)),
                Activity::Unsignalled => table.owe_signal(name, now),
            }
        }
        for name in std::mem::take(&mut table.watched) {
            let Some(lock) = table.locks.get_mut(&name) else { continue };
            let is_watched = match availability(&lock.key) {
                Availability::Open => {
                    lock.wake_owed(&table.sleepers);
                    !lock.owed.is_empty()
                }
                Availability::InNativeUse => {
                    lock.owe_all();
                    table.used_at.insert(name.clone(), now);
                    true
                }
                // The end of that hold is an event.
                Availability::HeldByRedisClient => false,
            };
            lock.quiet_polls = lock.quiet_polls.saturating_add(1);
            if is_watched {
                table.watched.insert(name);
            }
        }
        table.used_at.retain(|_, at| now - *at < LOOK_BACK);
        table.used_at.shrink_to(2 * table.used_at.len());
    }

    pub(super) fn waiters(&self, only: Option<&LockName>) -> Vec<(LockName, RedisWaiter)> {
        let table = self.0.lock();
        let mut waiters = Vec::new();
        for (name, lock) in selected(&table.locks, only) {
            for Sleeper { sleep, since } in lock.owed.union(&lock.settled).map(|id| &table.sleepers[id]) {
                if sleep.locks[0] == lock.key {
                    let (owner, method) = (sleep.owner.clone(), sleep.method);
                    waiters.push((name.clone(), RedisWaiter { owner, method, waiting_ms: ms_since(*since) }));
                }
            }
        }
        waiters
    }
}

impl Table {
    /// Records that something has happened to a lock. Returns the lock if it has sleepers.
    fn note_progress(&mut self, name: &LockName) -> Option<&mut Lock> {
        let lock = self.locks.get_mut(name)?;
        lock.quiet_polls = 0;
        self.watched.insert(name.clone());
        Some(lock)
    }

    fn owe_signal(&mut self, name: &LockName, at: Instant) {
        self.used_at.insert(name.clone(), at);
        if let Some(lock) = self.note_progress(name) {
            lock.owe_all();
        }
    }

    fn prune(&mut self) {
        let is_recent = |at: Instant| at.elapsed() < FOLLOWS_WITHIN;
        self.refusals.truncate(self.refusals.partition_point(|refusal| is_recent(refusal.at)));
        self.ended.truncate(self.ended.partition_point(|ended| is_recent(ended.at)));
    }
}

impl Lock {
    /// The lock counts as quiet since the last poll, until the next poll reads an event of it.
    fn new(key: &Key) -> Self {
        Self { key: key.clone(), owed: BTreeSet::new(), settled: BTreeSet::new(), quiet_polls: 1 }
    }

    fn owe_all(&mut self) {
        self.owed.extend(std::mem::take(&mut self.settled));
        self.quiet_polls = 0;
    }

    /// python-redis-lock restarts its timeout at each signal, so a pop is woken only if it is likely to get the lock:
    /// the oldest after one quiet poll, and the others if nothing has happened by the next.
    fn wake_owed(&mut self, sleepers: &HashMap<u64, Sleeper>) {
        let mut pops_left = match self.quiet_polls {
            0 => 0,
            1 => 1,
            _ => usize::MAX,
        };
        self.owed.retain(|id| {
            let sleep = &sleepers[id].sleep;
            if sleep.method == WaitMethod::Blocked {
                let Some(left) = pops_left.checked_sub(1) else { return true };
                pops_left = left;
            }
            (sleep.wake)();
            self.settled.insert(*id);
            false
        });
    }
}

impl Sleep {
    /// Whether the failed attempt has the same owner and is for one of these locks. Channels match keys in any database.
    fn follows(&self, refusal: &Refusal) -> bool {
        let is_refused = |key: &Key| {
            key.name() == refusal.key.name()
                && (self.method == WaitMethod::Subscribed || key.db() == refusal.key.db())
        };
        refusal.owner == self.owner && self.locks.iter().any(is_refused)
    }
}

impl Drop for Sleeping {
    fn drop(&mut self) {
        let mut table = self.sleepers.0.lock();
        let Some(Sleeper { sleep, since }) = table.sleepers.remove(&self.id) else { return };
        let mut was_owed = false;
        for name in sleep.locks.iter().map(Key::display_name) {
            let Some(lock) = table.locks.get_mut(&name) else { continue };
            was_owed |= lock.owed.remove(&self.id);
            lock.settled.remove(&self.id);
            if lock.owed.is_empty() && lock.settled.is_empty() {
                table.locks.remove(&name);
            }
        }
        if sleep.method == WaitMethod::Blocked {
            let (key, connection) = (self.key.clone(), sleep.connection);
            table.ended.truncate(RECENT_MAX - 1);
            table.ended.push_front(EndedSleep { key, connection, since, was_owed, at: Instant::now() });
        }
    }
}
