//! A fair throttle for expensive work, which keeps CPU time available for lease renewals.
//!
//! One task holds the permit at a time, and can impose a pause before the next one starts. Waiting tasks form a tree of
//! queues, for example one per caller and, below that, one per command. Only the head of a queue enters its parent
//! queue, so a hundred connections that send the same command get the same share as one.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::{Instant, sleep_until};

/// Lets one piece of work run at a time. A mutex of tokio serves as a queue, because it is fair.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    /// The root queue. Its value is the earliest time at which the next permit is issued.
    next_start: Arc<Mutex<Option<Instant>>>,
    /// The other queues, by the hash of their path.
    queues: parking_lot::Mutex<HashMap<u64, Weak<Mutex<()>>>>,
}

/// Allows its holder to run until it is dropped. Jobs release it before they wait for the network.
pub(crate) struct Permit {
    next_start: OwnedMutexGuard<Option<Instant>>,
    _places: Vec<OwnedMutexGuard<()>>,
}

impl Throttle {
    /// Waits in the queue at `path`, and then in each one above it. Cancel-safe.
    pub(crate) async fn wait(&self, path: &[&str]) -> Permit {
        let mut places = Vec::new();
        for len in (1..=path.len()).rev() {
            places.push(self.queue(&path[..len]).lock_owned().await);
        }
        let next_start = self.next_start.clone().lock_owned().await;
        if let Some(start) = next_start.filter(|start| *start > Instant::now()) {
            sleep_until(start).await;
        }
        Permit { next_start, _places: places }
    }

    fn queue(&self, path: &[&str]) -> Arc<Mutex<()>> {
        let mut queues = self.queues.lock();
        let hash = queues.hasher().hash_one(path);
        queues.get(&hash).and_then(Weak::upgrade).unwrap_or_else(|| {
            let queue = Arc::default();
            queues.retain(|_, other| other.strong_count() > 0);
            queues.insert(hash, Arc::downgrade(&queue));
            queue
        })
    }
}

impl Permit {
    /// Releases the permit, and delays the next one by `pause`.
    pub(crate) fn end_with_pause(mut self, pause: Duration) {
        *self.next_start = Some(Instant::now() + pause);
    }
}

/// About how long this much [work](holdfast_core::work) takes.
pub(crate) fn time_of_work(work: u64) -> Duration {
    Duration::from_nanos(work.saturating_mul(10))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::join_all;

    use super::*;

    /// When the last waiter gets its permit, in seconds, if each waiter takes one second.
    async fn start_of_last(paths: Vec<[&str; 2]>) -> u64 {
        let throttle = Throttle::default();
        let begun = Instant::now();
        let starts = paths.iter().map(async |path| {
            throttle.wait(path).await.end_with_pause(Duration::from_secs(1));
            begun.elapsed().as_secs()
        });
        join_all(starts).await.pop().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_hundred_waiters_of_one_queue_count_as_one() {
        let behind_many = |last| [vec![["alice", "keys"]; 100], vec![last]].concat();
        assert_eq!(start_of_last(behind_many(["alice", "keys"])).await, 100);
        assert_eq!(start_of_last(behind_many(["alice", "pexpire"])).await, 2);
        assert_eq!(start_of_last(behind_many(["bob", "keys"])).await, 2);
    }

    #[tokio::test(start_paused = true)]
    async fn many_different_commands_give_a_caller_no_extra_turns() {
        let scripts: Vec<_> = (0..100).map(|number| number.to_string()).collect();
        let of_alice = scripts.iter().map(|script| ["alice", script.as_str()]);
        assert_eq!(start_of_last(of_alice.chain([["bob", "keys"]]).collect()).await, 2);
    }

    #[tokio::test]
    async fn a_waiter_that_gives_up_leaves_nothing_behind() {
        let throttle = Throttle::default();
        let first = throttle.wait(&["a"]).await;
        assert!(throttle.wait(&["b"]).now_or_never().is_none());
        drop(first);
        assert!(throttle.wait(&["c"]).now_or_never().is_some());
        assert_eq!(throttle.queues.lock().len(), 1);
    }
}
