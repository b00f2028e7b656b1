//! The clients of this node that block on a list, or subscribe to a channel, until a lock is released.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::keys::Key;
use holdfast_core::{Fence, LockName, Owner, RedisWaiter, WaitMethod};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{ms_since, selected};

/// A sleep that begins later than this after a refusal has nothing to do with it.
const FOLLOWS_WITHIN: Duration = Duration::from_secs(2);
/// How many of the latest refusals, and of the latest sleeps, are remembered.
const RECENT_MAX: usize = 512;
const LOCK_WORDS: [&[u8]; 3] = [b"lock", b"locks", b"mutex"];

/// The list or the channel on which a client sleeps.
pub(crate) struct Signal<'a> {
    pub(crate) method: WaitMethod,
    pub(crate) db: u8,
    pub(crate) name: &'a [u8],
}

impl Signal<'_> {
    /// The lock that python-redis-lock or Redisson means by this name.
    pub(crate) fn known_lock(&self) -> Option<Key> {
        let name = str::from_utf8(self.name).ok()?;
        if self.method == WaitMethod::Blocked {
            return Key::new(self.db, format!("lock:{}", name.strip_prefix("lock-signal:")?).as_bytes()).ok();
        }
        let rest =
            name.strip_prefix("redisson_lock__channel:").or_else(|| name.strip_prefix("redisson_rwlock:"))?;
        let in_braces = rest.strip_prefix('{').and_then(|rest| rest.split_once('}'));
        Key::new(self.db, in_braces.map_or(rest, |(lock, _)| lock).as_bytes()).ok()
    }

    /// Whether the key's name is a part of this name, and not just a part of a word in it.
    fn mentions(&self, key: &Key) -> bool {
        let (Ok(name), Ok(part)) = (str::from_utf8(self.name), str::from_utf8(key.name())) else {
            return false;
        };
        name.match_indices(part).any(|(at, _)| {
            !name[..at].ends_with(char::is_alphanumeric)
                && !name[at + part.len()..].starts_with(char::is_alphanumeric)
        })
    }

    /// Whether this name has the key's words, but another in place of `lock`, as `signal:report` for `lock:report`.
    fn resembles(&self, key: &Key) -> bool {
        let own: BTreeSet<_> = words(self.name).collect();
        let subject: BTreeSet<_> = words(key.name()).filter(|word| !LOCK_WORDS.contains(word)).collect();
        !subject.is_empty() && subject.len() < own.len() && subject.is_subset(&own)
    }
}

fn words(name: &[u8]) -> impl Iterator<Item = &[u8]> {
    name.split(u8::is_ascii_punctuation).filter(|word| !word.is_empty())
}

#[derive(Default)]
pub(crate) struct Sleepers(Mutex<Table>);

#[derive(Default)]
struct Table {
    locks: BTreeMap<LockName, BTreeMap<u64, Sleeper>>,
    last_id: u64,
    /// The newest first.
    refusals: VecDeque<Refusal>,
    /// The newest first. A pop that times out and is repeated is one wait.
    ended: VecDeque<EndedSleep>,
}

struct Refusal {
    key: Key,
    owner: Owner,
    connection: u64,
    at: Instant,
    /// An operator has ended the hold since.
    is_forced: bool,
}

struct EndedSleep {
    key: Key,
    connection: u64,
    since: Instant,
    at: Instant,
}

struct Sleeper {
    owner: Owner,
    connection: u64,
    method: WaitMethod,
    since: Instant,
    evidence: Evidence,
    wake: Box<dyn Fn() + Send>,
}

/// Why a sleeper counts as a waiter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Evidence {
    /// Its signal is a known library's for this lock.
    Name,
    /// It was refused, and its list is named after the lock. That may be a queue of jobs, so it counts only during a hold.
    List { is_held: bool },
    /// It was refused. It may sleep for another reason, so it counts only during that hold, once that is known.
    Refusal(Option<Fence>),
    /// That hold is over. It counts again at its next refusal.
    Lapsed,
}

impl Sleeper {
    fn is_waiting(&self) -> bool {
        !matches!(self.evidence, Evidence::Lapsed | Evidence::List { is_held: false })
    }
}

/// One sleeper, until this is dropped.
pub(crate) struct Sleeping {
    sleepers: Arc<Sleepers>,
    pub(crate) key: Key,
    id: u64,
}

impl Sleepers {
    pub(crate) fn refused(&self, name: &LockName, key: &Key, owner: &Owner, connection: u64) {
        let mut table = self.0.lock();
        let at = Instant::now();
        table.refusals.truncate(RECENT_MAX - 1);
        table.refusals.push_front(Refusal {
            key: key.clone(),
            owner: owner.clone(),
            connection,
            at,
            is_forced: false,
        });
        for sleeper in table.locks.get_mut(name).into_iter().flat_map(BTreeMap::values_mut) {
            // A subscriber takes on another connection. A blocked client cannot have been the one that was refused.
            if sleeper.method == WaitMethod::Subscribed
                && sleeper.evidence != Evidence::Name
                && sleeper.owner == *owner
            {
                let before = std::mem::replace(&mut sleeper.evidence, Evidence::Refusal(None));
                if before == Evidence::Lapsed {
                    sleeper.since = at;
                }
            }
        }
    }

    /// The connection has got the lock, so its next sleep is no part of this wait.
    pub(crate) fn granted(&self, key: &Key, connection: u64) {
        let mut table = self.0.lock();
        table.refusals.retain(|refusal| refusal.connection != connection || refusal.key != *key);
        table.ended.retain(|ended| ended.connection != connection || ended.key != *key);
    }

    /// None if the client does not seem to wait for a lock. `wake` is called when an operator ends a hold of that lock.
    pub(crate) fn begin(
        self: &Arc<Self>,
        signal: &Signal<'_>,
        owner: &Owner,
        connection: u64,
        wake: impl Fn() + Send + 'static,
    ) -> Option<Sleeping> {
        let mut table = self.0.lock();
        table.prune();
        let (key, evidence) = table.lock_of(signal, owner, connection)?;
        let own = table.refusals.iter_mut().find(|refusal| refusal.key == key && refusal.owner == *owner);
        if own.is_some_and(|refusal| std::mem::take(&mut refusal.is_forced)) {
            wake();
        }
        let earlier = table.ended.iter().find(|ended| ended.connection == connection && ended.key == key);
        let since = earlier.map_or_else(Instant::now, |ended| ended.since);
        let sleeper = Sleeper {
            owner: owner.clone(),
            connection,
            method: signal.method,
            since,
            evidence,
            wake: Box::new(wake),
        };
        table.last_id += 1;
        let id = table.last_id;
        table.locks.entry(key.display_name()).or_default().insert(id, sleeper);
        Some(Sleeping { sleepers: self.clone(), key, id })
    }

    /// Wakes those who sleep for these locks, or are about to.
    pub(crate) fn wake(&self, forced: &BTreeSet<LockName>) {
        let mut table = self.0.lock();
        for refusal in &mut table.refusals {
            refusal.is_forced |= forced.contains(&refusal.key.display_name());
        }
        let sleepers = forced.iter().filter_map(|name| table.locks.get(name)).flat_map(BTreeMap::values);
        sleepers.filter(|sleeper| sleeper.is_waiting()).for_each(|sleeper| (sleeper.wake)());
    }

    /// The locks whose holds [`Self::review`] needs to know.
    pub(crate) fn locks_to_review(&self) -> Vec<LockName> {
        let table = self.0.lock();
        let is_guess =
            |sleeper: &Sleeper| matches!(sleeper.evidence, Evidence::Refusal(_) | Evidence::List { .. });
        let locks = table.locks.iter().filter(|(_, sleepers)| sleepers.values().any(is_guess));
        locks.map(|(name, _)| name.clone()).collect()
    }

    /// Stops counting the sleepers whose only evidence is a refusal by a hold that is over.
    pub(crate) fn review(&self, holds: Vec<(LockName, Option<Fence>)>) {
        let mut table = self.0.lock();
        table.prune();
        for (name, hold) in holds {
            for sleeper in table.locks.get_mut(&name).into_iter().flat_map(BTreeMap::values_mut) {
                sleeper.evidence = match sleeper.evidence {
                    Evidence::Name => Evidence::Name,
                    Evidence::List { .. } => Evidence::List { is_held: hold.is_some() },
                    Evidence::Refusal(known) if hold.is_some() && known.or(hold) == hold => {
                        Evidence::Refusal(hold)
                    }
                    Evidence::Refusal(_) | Evidence::Lapsed => Evidence::Lapsed,
                };
            }
        }
    }

    pub(super) fn waiters(&self, only: Option<&LockName>) -> Vec<(LockName, RedisWaiter)> {
        let mut waiters = Vec::new();
        for (name, sleepers) in selected(&self.0.lock().locks, only) {
            for Sleeper { owner, method, since, .. } in sleepers.values().filter(|it| it.is_waiting()) {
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

    fn lock_of(&self, signal: &Signal<'_>, owner: &Owner, connection: u64) -> Option<(Key, Evidence)> {
        let known = signal.known_lock();
        let of_owner =
            self.refusals.iter().filter(|refusal| refusal.owner == *owner).map(|refusal| &refusal.key);
        let named =
            of_owner.filter(|key| signal.mentions(key)).chain(&known).max_by_key(|key| key.name().len());
        if let Some(key) = named {
            let evidence = match signal.method {
                _ if known.is_some() => Evidence::Name,
                WaitMethod::Blocked => Evidence::List { is_held: true },
                // A subscription may outlast the wait.
                WaitMethod::Subscribed | WaitMethod::Polling => Evidence::Refusal(None),
            };
            return Some((key.clone(), evidence));
        }
        let last = self.refusals.iter().find(|refusal| refusal.connection == connection)?;
        signal.resembles(&last.key).then(|| (last.key.clone(), Evidence::Refusal(None)))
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
        if let Some(Sleeper { connection, since, method: WaitMethod::Blocked, .. }) = sleeper {
            table.ended.truncate(RECENT_MAX - 1);
            table.ended.push_front(EndedSleep {
                key: self.key.clone(),
                connection,
                since,
                at: Instant::now(),
            });
        }
    }
}
