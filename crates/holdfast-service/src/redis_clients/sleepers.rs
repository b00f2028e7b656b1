//! The clients of this node that sleep on the [signal](super::signals) of a lock.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::keys::Key;
use holdfast_core::{LockName, Owner, RedisWaiter, WaitMethod};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::native_use::{LOOK_BACK, NativeUse, Poll, Wanted};
use super::{Blocker, RefusedAcquire, ms_since, selected};

/// A sleep is only linked to a failed lock attempt if it starts within this time.
const FOLLOWS_WITHIN: Duration = Duration::from_secs(2);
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
    locks: BTreeMap<LockName, BTreeMap<u64, Sleeper>>,
    last_id: u64,
    last_poll: Poll,
    /// Recent failed lock attempts, newest first.
    refusals: VecDeque<Refusal>,
    /// Recently ended blocking pops, newest first. A pop that times out and is retried counts as one wait.
    ended: VecDeque<EndedSleep>,
}

struct Refusal {
    key: Key,
    owner: Owner,
    connection: u64,
    at: Instant,
    /// Whether an operator has since revoked the hold.
    is_forced: bool,
    /// Whether native use was the cause. Cleared once a poll has learned that.
    is_native: bool,
}

struct EndedSleep {
    key: Key,
    connection: u64,
    since: Instant,
    signalled_in: Poll,
    at: Instant,
}

struct Sleeper {
    sleep: Sleep,
    since: Instant,
    /// Native use up to this poll needs no further signal.
    signalled_in: Poll,
}

/// A sleeper's registration, which is removed on drop.
pub(crate) struct Sleeping {
    sleepers: Arc<Sleepers>,
    pub(crate) key: Key,
    id: u64,
}

impl Sleepers {
    pub(crate) fn refused(&self, acquire: &RefusedAcquire, owner: &Owner, connection: u64) {
        let mut table = self.0.lock();
        let at = Instant::now();
        table.refusals.truncate(RECENT_MAX - 1);
        table.refusals.push_front(Refusal {
            key: acquire.key.clone(),
            owner: owner.clone(),
            connection,
            at,
            is_forced: false,
            is_native: acquire.blocker == Blocker::NativeLock,
        });
    }

    /// Records that the connection acquired the lock, so its next sleep is not part of this wait.
    pub(crate) fn granted(&self, key: &Key, connection: u64) {
        let mut table = self.0.lock();
        table.refusals.retain(|refusal| refusal.connection != connection || refusal.key != *key);
        table.ended.retain(|ended| ended.connection != connection || ended.key != *key);
    }

    /// Registers the client as a waiter, for [`Self::wake`]. Returns `None` if `sleep.locks` is empty.
    pub(crate) fn begin(self: &Arc<Self>, mut sleep: Sleep) -> Option<Sleeping> {
        let mut table = self.0.lock();
        table.prune();
        if let Some(refusal) = table.refusals.iter_mut().find(|refusal| sleep.follows(refusal)) {
            sleep.locks.insert(0, refusal.key.clone());
            if std::mem::take(&mut refusal.is_forced) {
                (sleep.wake)();
            }
        }
        let key = sleep.locks.first()?.clone();
        let earlier =
            table.ended.iter().find(|ended| ended.connection == sleep.connection && ended.key == key);
        let sleeper = Sleeper {
            sleep,
            since: earlier.map_or_else(Instant::now, |ended| ended.since),
            signalled_in: earlier
                .map_or(table.last_poll.saturating_sub(LOOK_BACK), |ended| ended.signalled_in),
        };
        table.last_id += 1;
        let id = table.last_id;
        table.locks.entry(key.display_name()).or_default().insert(id, sleeper);
        Some(Sleeping { sleepers: self.clone(), key, id })
    }

    /// The locks whose native use [`Self::wake`] needs to know.
    pub(crate) fn wanted(&self) -> Wanted {
        let mut table = self.0.lock();
        let sleepers = table.locks.values().flat_map(BTreeMap::values);
        let mut wanted: Wanted =
            sleepers.flat_map(|sleeper| &sleeper.sleep.locks).map(|key| (key.clone(), false)).collect();
        if !wanted.is_empty() {
            table.prune();
            for refusal in &mut table.refusals {
                if let Some(has_refused) = wanted.get_mut(&refusal.key) {
                    *has_refused |= std::mem::take(&mut refusal.is_native);
                }
            }
        }
        wanted
    }

    /// Wakes the clients whose lock has become free after native use, and those that are waiting for a `forced` lock or are
    /// about to.
    pub(crate) fn wake(&self, forced: &BTreeSet<LockName>, native: &NativeUse) {
        let mut table = self.0.lock();
        table.last_poll = native.poll();
        let is_forced = |key: &Key| !forced.is_empty() && forced.contains(&key.display_name());
        if !forced.is_empty() {
            table.refusals.iter_mut().for_each(|refusal| refusal.is_forced |= is_forced(&refusal.key));
        }
        for sleepers in table.locks.values_mut() {
            // python-redis-lock restarts its timeout at each signal, so a pop is woken only if it is likely to get the
            // lock: the oldest after one idle poll, and the others if the lock is still free at the next.
            let mut pop_idle_polls = 1;
            for Sleeper { sleep, signalled_in, .. } in sleepers.values_mut() {
                let is_pop = sleep.method == WaitMethod::Blocked;
                let idle_polls = if is_pop { pop_idle_polls } else { 0 };
                let is_freed =
                    sleep.locks.iter().any(|key| native.is_freed_after(key, *signalled_in, idle_polls));
                if is_freed {
                    *signalled_in = native.poll();
                }
                if is_freed && is_pop {
                    pop_idle_polls = 2;
                }
                if is_freed || sleep.locks.iter().any(is_forced) {
                    (sleep.wake)();
                }
            }
        }
    }

    pub(super) fn waiters(&self, only: Option<&LockName>) -> Vec<(LockName, RedisWaiter)> {
        let mut waiters = Vec::new();
        for (name, sleepers) in selected(&self.0.lock().locks, only) {
            for Sleeper { sleep: Sleep { owner, method, .. }, since, .. } in sleepers.values() {
                let waiter =
                    RedisWaiter { owner: owner.clone(), method: *method, waiting_ms: ms_since(*since) };
                waiters.push((name.clone(), waiter));
            }
        }
        waiters
    }
}

impl Table {
    fn prune(&mut self) {
        let is_recent = |at: Instant| at.elapsed() < FOLLOWS_WITHIN;
        self.refusals.truncate(self.refusals.partition_point(|refusal| is_recent(refusal.at)));
        self.ended.truncate(self.ended.partition_point(|ended| is_recent(ended.at)));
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
        let name = self.key.display_name();
        let Some(sleepers) = table.locks.get_mut(&name) else { return };
        let sleeper = sleepers.remove(&self.id);
        if sleepers.is_empty() {
            table.locks.remove(&name);
        }
        if let Some(Sleeper { sleep, since, signalled_in }) = sleeper
            && sleep.method == WaitMethod::Blocked
        {
            table.ended.truncate(RECENT_MAX - 1);
            table.ended.push_front(EndedSleep {
                key: self.key.clone(),
                connection: sleep.connection,
                since,
                signalled_in,
                at: Instant::now(),
            });
        }
    }
}
