//! Detects clients that poll for a held lock.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher;
use std::time::Duration;

use holdfast_core::keys::Key;
use holdfast_core::{LockName, Owner, RedisWaiter, WaitMethod};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{ms_since, selected};

/// Retries further apart than this count as separate attempts. It allows for a 5 s retry interval.
const PAUSE_MAX: Duration = Duration::from_secs(6);
/// A poller is assumed to have given up after twice its last retry interval plus this time.
const GRACE: Duration = Duration::from_secs(1);
/// How many times a client may try a lock before it blocks on a signal.
const ACQUIRES_BEFORE_SLEEP: u64 = 3;
const LOCKS_MAX: usize = 4_096;
const ATTEMPTS_MAX: usize = 32_768;
const ATTEMPTS_PER_LOCK_MAX: usize = 1_024;

/// A lock attempt that failed because the lock was held.
pub(crate) struct RefusedAcquire {
    pub(crate) key: Key,
    /// A hash of the attempt's value, if the value is long enough to be a random token.
    pub(crate) token: Option<u64>,
    pub(crate) blocker: Blocker,
    /// When the command ran, which is before the node waited to confirm its result.
    pub(crate) at: Instant,
}

/// What prevented a client from acquiring the lock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Blocker {
    NativeLock,
    Take {
        age: Duration,
    },
    /// A key that is not held as a lock. Counters and caches also use `SET NX`, so only a retry with the same token
    /// counts as polling.
    PlainKey,
}

#[derive(Default)]
pub(crate) struct Pollers(Mutex<Table>);

#[derive(Default)]
struct Table {
    locks: BTreeMap<LockName, HashMap<Identity, Attempt>>,
    /// An upper bound on the number of attempts. [`Pollers::prune`] makes it exact.
    len: usize,
}

/// Identifies a poller by its token, which most libraries reuse across connections, or else by its
/// connection.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Identity {
    /// A hash of the token and the owner.
    Token(u64),
    Connection(u64),
}

struct Attempt {
    owner: Owner,
    connection: u64,
    acquires: u64,
    first_at: Instant,
    last_at: Instant,
    pause: Duration,
}

impl Pollers {
    /// Records a failed lock attempt. Returns whether the same token has recently failed to acquire this lock.
    pub(super) fn refused(
        &self,
        name: &LockName,
        acquire: &RefusedAcquire,
        owner: &Owner,
        connection: u64,
    ) -> bool {
        let Table { locks, len } = &mut *self.0.lock();
        // A busy cache must leave room for the pollers of real locks.
        if acquire.blocker == Blocker::PlainKey && (locks.len() >= LOCKS_MAX / 4 || *len >= ATTEMPTS_MAX / 4)
        {
            return false;
        }
        if locks.len() >= LOCKS_MAX && !locks.contains_key(name) {
            return false;
        }
        let attempts = locks.entry(name.clone()).or_default();
        let token = acquire.token.map(|token| attempts.hasher().hash_one((token, owner.as_str())));
        let now = Instant::now();
        let mut repeats = |identity, pause_max| {
            if let Some(known) = attempts.get_mut(&identity).filter(|known| now - known.last_at <= pause_max)
            {
                known.acquires += 1;
                known.connection = connection;
                known.pause = now - std::mem::replace(&mut known.last_at, now);
                return true;
            }
            if *len < ATTEMPTS_MAX && attempts.len() < ATTEMPTS_PER_LOCK_MAX {
                *len += 1;
                let owner = owner.clone();
                attempts.insert(
                    identity,
                    Attempt {
                        owner,
                        connection,
                        acquires: 1,
                        first_at: now,
                        last_at: now,
                        pause: Duration::ZERO,
                    },
                );
            }
            false
        };
        if token.is_some_and(|token| repeats(Identity::Token(token), PAUSE_MAX)) {
            attempts.remove(&Identity::Connection(connection));
            return true;
        }
        let pause_max = match acquire.blocker {
            Blocker::NativeLock => PAUSE_MAX,
            // A client that loses to a different holder each time does not count as waiting.
            Blocker::Take { age } => age.min(PAUSE_MAX),
            Blocker::PlainKey => return false,
        };
        repeats(Identity::Connection(connection), pause_max);
        false
    }

    /// Stops counting a connection as a poller, because it has acquired the lock or is now waiting for a release signal.
    pub(crate) fn stop(&self, key: &Key, connection: u64) {
        let locks = &mut self.0.lock().locks;
        if !locks.is_empty()
            && let Some(attempts) = locks.get_mut(&key.display_name())
        {
            attempts.retain(|_, attempt| attempt.connection != connection);
        }
    }

    pub(crate) fn prune(&self) {
        let Table { locks, len } = &mut *self.0.lock();
        let now = Instant::now();
        locks.retain(|_, attempts| {
            attempts.retain(|_, attempt| now - attempt.last_at <= PAUSE_MAX);
            !attempts.is_empty()
        });
        *len = locks.values().map(HashMap::len).sum();
    }

    /// Lists the pollers. `sleeps` reports whether an owner is already blocked on the lock's signal.
    pub(super) fn waiters(
        &self,
        only: Option<&LockName>,
        sleeps: impl Fn(&LockName, &Owner) -> bool,
    ) -> Vec<(LockName, RedisWaiter)> {
        let mut waiters = Vec::new();
        for (name, attempts) in selected(&self.0.lock().locks, only) {
            for Attempt { owner, acquires, first_at, last_at, pause, .. } in attempts.values() {
                let is_polling = *acquires > 1 && last_at.elapsed() < 2 * *pause + GRACE;
                if is_polling && (*acquires > ACQUIRES_BEFORE_SLEEP || !sleeps(name, owner)) {
                    let waiter = RedisWaiter {
                        owner: owner.clone(),
                        method: WaitMethod::Polling,
                        waiting_ms: ms_since(*first_at),
                    };
                    waiters.push((name.clone(), waiter));
                }
            }
        }
        waiters
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn refusals_at_many_plain_keys_do_not_hide_a_locks_poller() {
        let pollers = Pollers::default();
        let owner = Owner::new("a").unwrap();
        let refuse = |name: &str, blocker| {
            let acquire = RefusedAcquire {
                key: Key::new(0, name.as_bytes()).unwrap(),
                token: Some(1),
                blocker,
                at: Instant::now(),
            };
            pollers.refused(&acquire.key.display_name(), &acquire, &owner, 1);
        };
        for number in 0..LOCKS_MAX {
            refuse(&format!("cache:{number}"), Blocker::PlainKey);
        }
        refuse("job", Blocker::NativeLock);
        refuse("job", Blocker::NativeLock);
        assert_eq!(pollers.waiters(None, |_, _| false).len(), 1);
    }
}
