//! Detects waiters of Spring Integration's `RedisLockRegistry`, which shares one subscription among all its locks.
//!
//! The subscription does not show who is waiting, but the pattern of lock attempts does. Spring tries twice in quick
//! succession before it sleeps. A call that does not wait tries once or three times, and a call that times out tries
//! one last time. Consecutive calls can look like one, so the count is an estimate.
//!
//! Only the count depends on that timing. Every registry that was refused a lock gets the release signal, because a slow
//! link stretches a burst, and a missed signal leaves the client asleep.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::keys::Key;
use holdfast_core::{Fence, LockName, Owner, RedisWaiter, WaitMethod};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::wakeups::{Activity, Availability};
use super::{Blocker, RefusedAcquire, ms_since, selected};

/// Lock attempts within this interval of each other belong to one burst.
const BURST_GAP: Duration = Duration::from_millis(50);
/// A client whose last attempt is more recent than this may be about to try again.
const SILENCE: Duration = Duration::from_millis(150);
/// The maximum delay from a registry's subscription to its second lock attempt. Spring subscribes after the first attempt.
const SUBSCRIPTION_GAP: Duration = Duration::from_secs(2);
const REGISTRIES_MAX: usize = 1_024;
const ATTEMPTS_MAX: usize = 4_096;

/// One owner's registry, shared by its subscriptions. Its waiters are counted until the last subscription ends.
#[derive(PartialEq, Eq)]
pub(crate) struct Registry {
    owner: Owner,
    /// The keys of its locks begin with this name and a colon.
    name: Vec<u8>,
    /// Newer versions subscribe to the pattern `NAME-channel:*`, older ones to the channel `NAME-channel`.
    pattern: Option<Bytes>,
}

/// What a registry gets when one of its locks is released.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReleaseMessage {
    pub(crate) pattern: Option<Bytes>,
    pub(crate) channel: Bytes,
    pub(crate) payload: Bytes,
}

impl Registry {
    pub(crate) fn new(owner: &Owner, name: &str, pattern: Option<Bytes>) -> Self {
        Self { owner: owner.clone(), name: name.into(), pattern }
    }

    fn release_message(&self, key: &Key) -> ReleaseMessage {
        let channel = match self.pattern {
            Some(_) => [&self.name[..], b"-channel:", key.name()].concat(),
            None => [&self.name[..], b"-channel"].concat(),
        };
        ReleaseMessage {
            pattern: self.pattern.clone(),
            channel: channel.into(),
            payload: Bytes::copy_from_slice(key.name()),
        }
    }

    fn covers(&self, owner: &Owner, key: &Key) -> bool {
        self.owner == *owner
            && key.name().strip_prefix(&self.name[..]).is_some_and(|rest| rest.starts_with(b":"))
    }
}

#[derive(Default)]
pub(crate) struct Registries(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// Each registry, with the time of its last subscription.
    registries: Vec<(Weak<Registry>, Instant)>,
    /// The attempts, by lock and token. A registry instance has one token, and only one of its threads tries a lock at a time.
    attempts: BTreeMap<LockName, BTreeMap<u64, Attempt>>,
    /// An upper bound on the number of attempts. `review` resets it to the exact count.
    len: usize,
}

struct Attempt {
    registry: Weak<Registry>,
    key: Key,
    connection: u64,
    since: Instant,
    last_at: Instant,
    acquires_in_burst: u64,
    /// The client slept before this burst, so the burst may start with the final try of an earlier call.
    has_slept: bool,
    /// The fencing token of the blocking hold, once known.
    hold: Option<Fence>,
    /// The lock has been in native use or force-released, which publishes nothing. The attempt then lasts until the lock
    /// is free.
    is_owed: bool,
}

impl Attempt {
    /// Returns `None` if the registry's subscription has ended.
    fn release_message(&self) -> Option<ReleaseMessage> {
        Some(self.registry.upgrade()?.release_message(&self.key))
    }

    fn is_asleep(&self) -> bool {
        self.acquires_in_burst == 2 || (self.has_slept && self.acquires_in_burst == 3)
    }

    fn count_acquire(&mut self, at: Instant, connection: u64, follows_subscription: bool) {
        if at - self.last_at > BURST_GAP {
            self.has_slept = self.is_asleep();
            self.acquires_in_burst = 0;
            if !self.has_slept {
                self.since = Instant::now();
            }
        }
        self.acquires_in_burst = if follows_subscription { 2 } else { self.acquires_in_burst + 1 };
        self.connection = connection;
        self.last_at = Instant::now();
        self.hold = None;
    }
}

impl Registries {
    pub(crate) fn subscribed(&self, new: Registry) -> Arc<Registry> {
        let registries = &mut self.0.lock().registries;
        for (known, subscribed_at) in registries.iter_mut() {
            if let Some(known) = known.upgrade().filter(|known| **known == new) {
                *subscribed_at = Instant::now();
                return known;
            }
        }
        let new = Arc::new(new);
        if registries.len() < REGISTRIES_MAX {
            registries.push((Arc::downgrade(&new), Instant::now()));
        }
        new
    }

    /// Records a failed lock attempt. `is_retry` says whether its token has tried before, possibly without a subscription.
    /// Returns whether the client now appears to be waiting for a release signal.
    pub(super) fn refused(
        &self,
        acquire: &RefusedAcquire,
        owner: &Owner,
        connection: u64,
        is_retry: bool,
    ) -> bool {
        let Some(token) = acquire.token else { return false };
        let mut table = self.0.lock();
        let Some((registry, subscribed_at)) = table.registry_of(owner, &acquire.key) else {
            return false;
        };
        let follows_subscription = is_retry && subscribed_at.elapsed() < SUBSCRIPTION_GAP;
        let (name, is_owed) = (acquire.key.display_name(), acquire.blocker == Blocker::NativeLock);
        if let Some(attempt) = table.attempts.get_mut(&name).and_then(|attempts| attempts.get_mut(&token)) {
            let follows_subscription = follows_subscription && subscribed_at > attempt.last_at;
            attempt.count_acquire(acquire.at, connection, follows_subscription);
            attempt.is_owed |= is_owed;
            return attempt.is_asleep();
        }
        if table.len >= ATTEMPTS_MAX {
            return false;
        }
        let attempt = Attempt {
            registry: Arc::downgrade(&registry),
            key: acquire.key.clone(),
            connection,
            since: Instant::now(),
            last_at: Instant::now(),
            acquires_in_burst: if follows_subscription { 2 } else { 1 },
            has_slept: false,
            hold: None,
            is_owed,
        };
        table.attempts.entry(name).or_default().insert(token, attempt);
        table.len += 1;
        follows_subscription
    }

    pub(super) fn granted(&self, key: &Key, connection: u64) {
        let locks = &mut self.0.lock().attempts;
        if !locks.is_empty()
            && let Some(attempts) = locks.get_mut(&key.display_name())
        {
            attempts.retain(|_, attempt| attempt.connection != connection);
        }
    }

    /// The locks whose holds [`Self::review`] needs to know.
    pub(super) fn locks(&self) -> Vec<LockName> {
        self.0.lock().attempts.keys().cloned().collect()
    }

    /// Forgets the attempts whose subscription or wait is over. Returns the release messages for the locks that have become
    /// free after native use or a force-release.
    pub(super) fn review<'a>(
        &self,
        activities: impl Iterator<Item = (&'a LockName, Activity)>,
        holds: &[(LockName, Option<Fence>)],
        availability: impl Fn(&Key) -> Availability,
    ) -> Vec<ReleaseMessage> {
        let mut messages = BTreeSet::new();
        let Table { registries, attempts, len } = &mut *self.0.lock();
        registries.retain(|(registry, _)| registry.strong_count() > 0);
        for (name, _) in activities.filter(|(_, activity)| *activity == Activity::Unsignalled) {
            for attempt in attempts.get_mut(name).into_iter().flat_map(BTreeMap::values_mut) {
                attempt.is_owed = true;
            }
        }
        for (name, hold) in holds {
            let Some(attempts) = attempts.get_mut(name) else { continue };
            attempts.retain(|_, attempt| {
                let is_blocked = match attempt.is_owed {
                    true => availability(&attempt.key) != Availability::Open,
                    false => hold.is_some_and(|hold| *attempt.hold.get_or_insert(hold) == hold),
                };
                let is_over = !is_blocked && attempt.last_at.elapsed() >= SILENCE;
                if is_over && attempt.is_owed {
                    messages.extend(attempt.release_message());
                }
                !is_over && attempt.registry.strong_count() > 0
            });
        }
        attempts.retain(|_, attempts| !attempts.is_empty());
        *len = attempts.values().map(BTreeMap::len).sum();
        Vec::from_iter(messages)
    }

    pub(super) fn waiters(&self, only: Option<&LockName>) -> Vec<(LockName, RedisWaiter)> {
        let mut waiters = Vec::new();
        for (name, attempts) in selected(&self.0.lock().attempts, only) {
            for attempt in attempts.values().filter(|attempt| attempt.is_asleep()) {
                let Some(registry) = attempt.registry.upgrade() else { continue };
                let waiter = RedisWaiter {
                    owner: registry.owner.clone(),
                    method: WaitMethod::Subscribed,
                    waiting_ms: ms_since(attempt.since),
                };
                waiters.push((name.clone(), waiter));
            }
        }
        waiters
    }
}

impl Table {
    /// Finds the registry that made a lock attempt, and the time of its last subscription.
    fn registry_of(&self, owner: &Owner, key: &Key) -> Option<(Arc<Registry>, Instant)> {
        self.registries
            .iter()
            .filter_map(|(registry, subscribed_at)| Some((registry.upgrade()?, *subscribed_at)))
            .filter(|(registry, _)| registry.covers(owner, key))
            .max_by_key(|(registry, _)| registry.name.len())
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    fn owner() -> Owner {
        Owner::new("a").unwrap()
    }

    fn key() -> Key {
        Key::new(0, b"app:job").unwrap()
    }

    /// Records bursts of rejected Redis lock attempts, ten seconds apart.
    async fn after_bursts(name: &str, bursts: &[usize]) -> (Registries, Arc<Registry>) {
        let registries = Registries::default();
        let registry = registries.subscribed(Registry::new(&owner(), name, None));
        let blocker = Blocker::Take { age: Duration::ZERO };
        for acquires in bursts {
            sleep(Duration::from_secs(10)).await;
            for _ in 0..*acquires {
                let acquire = RefusedAcquire { key: key(), token: Some(1), blocker, at: Instant::now() };
                registries.refused(&acquire, &owner(), 1, true);
            }
        }
        (registries, registry)
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_call_that_blocks_counts_as_a_waiter() {
        for (call, bursts, waiting_ms) in [
            ("lock", &[2, 2][..], Some(10_000)),
            ("tryLock without a wait", &[1, 1], None),
            ("tryLock with a very short wait", &[3], None),
            ("tryLock that has given up", &[2, 1], None),
            ("tryLock in a loop", &[2, 3, 3], Some(20_000)),
            ("lock after a tryLock", &[1, 2], Some(0)),
        ] {
            let (registries, _registry) = after_bursts("app", bursts).await;
            assert_eq!(
                registries.waiters(None).pop().map(|(_, waiter)| waiter.waiting_ms),
                waiting_ms,
                "{call}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_call_of_a_registry_counts_from_its_subscription_until_it_gives_up() {
        let (registries, _registry) = after_bursts("app", &[]).await;
        let acquire =
            RefusedAcquire { key: key(), token: Some(1), blocker: Blocker::NativeLock, at: Instant::now() };
        let is_asleep = [(); 2].map(|()| registries.refused(&acquire, &owner(), 1, true));
        assert_eq!(is_asleep, [true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn all_threads_that_have_waited_for_the_subscription_count() {
        let (registries, _registry) = after_bursts("app", &[]).await;
        for name in ["app:a", "app:b"] {
            let key = Key::new(0, name.as_bytes()).unwrap();
            let acquire =
                RefusedAcquire { key, token: Some(1), blocker: Blocker::NativeLock, at: Instant::now() };
            assert!(registries.refused(&acquire, &owner(), 1, true), "{name}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiter_counts_until_the_hold_or_its_subscription_ends() {
        let (registries, _registry) = after_bursts("app", &[2]).await;
        for (fence, waiters) in [(7, 1), (7, 1), (8, 0)] {
            sleep(SILENCE).await;
            let holds = [(key().display_name(), Some(Fence(fence)))];
            registries.review(std::iter::empty(), &holds, |_| Availability::HeldByRedisClient);
            assert_eq!(registries.waiters(None).len(), waiters);
        }
        let (unsubscribed, _) = after_bursts("app", &[2]).await;
        assert!(unsubscribed.waiters(None).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_force_release_wakes_only_a_registry_that_was_refused_the_lock() {
        for (name, acquires, messages) in [("app", 2, 1), ("app", 1, 1), ("app", 0, 0), ("ap", 2, 0)] {
            let (registries, _registry) = after_bursts(name, &[acquires]).await;
            sleep(SILENCE).await;
            let lock = key().display_name();
            let forced = [(&lock, Activity::Unsignalled)].into_iter();
            let sent = registries.review(forced, &[(lock.clone(), None)], |_| Availability::Open);
            assert_eq!(sent.len(), messages);
        }
    }
}
