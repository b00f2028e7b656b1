//! State shared by a node's key space requests: per-key write queues and transaction numbers.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};

use crate::requests::keys::key_queues::KeyQueues;

#[derive(Default)]
pub(crate) struct KeyCalls {
    pub(crate) key_queues: KeyQueues,
    last_number: AtomicU64,
    /// The numbers of the transactions whose verdict a call waits for.
    awaited: Mutex<BTreeSet<u64>>,
    /// The highest revision in a verdict. A follower gets a verdict before it has applied the entry.
    pub(crate) last_revision: AtomicU64,
}

/// The number of a transaction whose verdict is awaited.
pub(crate) struct PendingTransaction<'a> {
    calls: &'a KeyCalls,
    pub(crate) number: u64,
}

impl KeyCalls {
    pub(crate) fn next_number(&self) -> u64 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Numbers a transaction, and returns the lowest number that is awaited.
    pub(crate) fn await_next(&self) -> (PendingTransaction<'_>, u64) {
        // Allocate the number under the lock, so that a lower number cannot be inserted later.
        let mut awaited = self.awaited();
        let number = self.next_number();
        awaited.insert(number);
        (PendingTransaction { calls: self, number }, awaited.first().copied().unwrap_or(number))
    }

    fn awaited(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.awaited.lock().expect("the mutex is not poisoned")
    }
}

impl Drop for PendingTransaction<'_> {
    fn drop(&mut self) {
        self.calls.awaited().remove(&self.number);
    }
}
