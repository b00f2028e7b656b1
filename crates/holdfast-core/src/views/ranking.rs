//! Ranks locks by their longest wait and by their longest hold.

use std::collections::BinaryHeap;
use std::ops::Bound;

use imbl::OrdMap;
use triomphe::Arc;

use crate::locks::lock::Lock;
use crate::locks::presence::Nodes;
use crate::locks::waiter::Waiter;
use crate::table::LockTable;
use crate::time::units::ClusterTime;
use crate::values::text::LockName;

/// The most locks in a ranking.
pub const RANKED_MAX: usize = 50;

/// A copy of the locks that shares their memory, so that a scan does not block the table.
#[derive(Debug)]
pub struct LockScan {
    locks: OrdMap<LockName, Arc<Lock>>,
    nodes: Nodes,
    now: ClusterTime,
}

/// The result of a scan.
#[derive(Debug)]
pub struct Rankings {
    /// The locks with a present waiter, the longest wait first.
    pub waiting: Ranking,
    /// The held locks, the longest hold first.
    pub held: Ranking,
}

/// The first locks in some order. Ties are ordered by name.
#[derive(Debug)]
pub struct Ranking {
    /// At most [`RANKED_MAX`].
    pub first: Vec<LockName>,
    /// How many locks were ranked.
    pub total: u64,
}

impl LockTable {
    /// Copies the locks in constant time.
    pub fn scan(&self) -> LockScan {
        LockScan { locks: self.locks.clone(), nodes: self.nodes.clone(), now: self.now }
    }
}

impl LockScan {
    /// Ranks the locks from the name `from` on, as long as `is_wanted` accepts their names.
    pub fn rank(&self, from: &str, is_wanted: impl Fn(&str) -> bool) -> Rankings {
        let is_present =
            |waiter: &&Waiter| waiter.origins.iter().any(|at| self.nodes.is_present(at, self.now));
        let (mut waiting, mut held) = (Oldest::default(), Oldest::default());
        let locks = self.locks.range::<_, str>((Bound::Included(from), Bound::Unbounded));
        for (name, lock) in locks.take_while(|(name, _)| is_wanted(name.as_str())) {
            if let Some(waiter) = lock.waiters().find(is_present) {
                waiting.add(waiter.waiting.since, name);
            }
            if let Some(since) = lock.holders.iter().map(|hold| hold.granted_at).min() {
                held.add(since, name);
            }
        }
        Rankings { waiting: waiting.finish(), held: held.finish() }
    }
}

/// Keeps the [`RANKED_MAX`] entries with the earliest times.
#[derive(Default)]
struct Oldest<'a> {
    heap: BinaryHeap<(ClusterTime, &'a LockName)>,
    total: u64,
}

impl<'a> Oldest<'a> {
    fn add(&mut self, since: ClusterTime, name: &'a LockName) {
        self.total += 1;
        if self.heap.len() < RANKED_MAX {
            self.heap.push((since, name));
        } else if let Some(mut newest) = self.heap.peek_mut().filter(|newest| since < newest.0) {
            *newest = (since, name);
        }
    }

    fn finish(self) -> Ranking {
        let first = self.heap.into_sorted_vec().into_iter().map(|(_, name)| name.clone()).collect();
        Ranking { first, total: self.total }
    }
}
