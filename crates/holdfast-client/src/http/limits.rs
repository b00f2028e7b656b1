//! Limits the calls in flight, so that many waiters still leave file descriptors for the renewals.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use tokio::sync::Semaphore;

use super::request::Purpose;

const DESCRIPTORS_MIN: u64 = 32;
const DESCRIPTORS_MAX: u64 = 32_768;

/// Each kind of call has its own permits, so none queues behind another kind.
#[derive(Debug)]
pub(crate) struct Limits {
    /// Limits the requests that wait in the cluster's queues.
    pub(crate) waits: Semaphore,
    /// Limits the polling requests of waiters that did not get a permit from `waits`.
    pub(crate) polls: Semaphore,
    /// Counts the polling waiters: each one holds a clone of this `Arc`.
    pub(crate) pollers: Arc<()>,
    renewals: Semaphore,
    releases: Semaphore,
    others: Semaphore,
    waits_per_lock: usize,
    /// The permits for each set of locks, and the number of its waiters.
    by_lock: Mutex<HashMap<String, (Arc<Semaphore>, usize)>>,
}

impl Limits {
    pub(crate) fn of_this_process() -> Self {
        let descriptors = holdfast_os::descriptors_max().unwrap_or(DESCRIPTORS_MAX);
        let descriptors = descriptors.clamp(DESCRIPTORS_MIN, DESCRIPTORS_MAX);
        let descriptors = usize::try_from(descriptors).expect("the maximum is small");
        Self {
            waits: Semaphore::new(descriptors / 8),
            polls: Semaphore::new(descriptors / 32),
            pollers: Arc::new(()),
            renewals: Semaphore::new(descriptors / 16),
            releases: Semaphore::new(descriptors / 16),
            others: Semaphore::new(descriptors / 16),
            waits_per_lock: descriptors / 32,
            by_lock: Mutex::default(),
        }
    }

    pub(crate) fn calls(&self, purpose: Purpose) -> &Semaphore {
        match purpose {
            Purpose::Renewal => &self.renewals,
            Purpose::Release => &self.releases,
            Purpose::Probe | Purpose::Other => &self.others,
        }
    }

    pub(crate) fn of_lock(&self, key: String) -> LockLimit<'_> {
        let mut by_lock = self.by_lock.lock().expect("the mutex is not poisoned");
        let unused = || (Arc::new(Semaphore::new(self.waits_per_lock)), 0);
        let (permits, waiters) = by_lock.entry(key.clone()).or_insert_with(unused);
        *waiters += 1;
        LockLimit { permits: permits.clone(), limits: self, key }
    }
}

/// A semaphore shared by all waiters for the same set of locks. It is removed when the last waiter leaves.
pub(crate) struct LockLimit<'a> {
    pub(crate) permits: Arc<Semaphore>,
    limits: &'a Limits,
    key: String,
}

impl Drop for LockLimit<'_> {
    fn drop(&mut self) {
        let mut by_lock = self.limits.by_lock.lock().expect("the mutex is not poisoned");
        let (_, waiters) = by_lock.get_mut(&self.key).expect("a lock with waiters has an entry");
        *waiters -= 1;
        if *waiters == 0 {
            by_lock.remove(&self.key);
        }
    }
}
