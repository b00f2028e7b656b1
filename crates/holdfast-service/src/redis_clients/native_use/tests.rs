use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use holdfast_core::{
    Acquire, Batch, ClusterTime, LockName, LockTable, Metadata, Op, Origin, Owner, Ttl, Wait, WaitMethod,
};

use super::super::{Blocker, RefusedAcquire, Registries, Registry, Sleep, Sleepers, Sleeping};
use super::*;

fn lock() -> LockName {
    LockName::new("app:job").unwrap()
}

fn refusal() -> RefusedAcquire {
    RefusedAcquire { key: Key::of_lock(&lock()), token: Some(1), blocker: Blocker::NativeLock }
}

/// One node, whose polls the test runs by hand.
#[derive(Default)]
struct Node {
    table: LockTable,
    native: NativeUse,
    sleepers: Arc<Sleepers>,
    registries: Registries,
    signals: Arc<AtomicUsize>,
}

impl Node {
    fn new() -> Self {
        let mut node = Self::default();
        node.poll();
        node
    }

    fn apply(&mut self, op: Op) {
        self.table.apply(&Batch { now: ClusterTime(0), ops: vec![op] });
    }

    fn acquire(&mut self, holder: u8) {
        self.apply(Op::Acquire(Acquire {
            lock: lock(),
            key: AttemptKey([holder; 16]),
            owner: Owner::default(),
            ttl: Ttl::default(),
            wait: Wait::NONE,
            metadata: Metadata::default(),
            origin: Origin { node: 1, boot: 1, call: 1 },
        }));
    }

    fn release(&mut self, holder: u8) {
        self.apply(Op::Release { lock: lock(), key: AttemptKey([holder; 16]) });
    }

    fn sleep(&self, connection: u64) -> Sleeping {
        self.sleep_with(WaitMethod::Subscribed, connection)
    }

    fn pop(&self, connection: u64) -> Sleeping {
        self.sleep_with(WaitMethod::Blocked, connection)
    }

    fn sleep_with(&self, method: WaitMethod, connection: u64) -> Sleeping {
        let signals = self.signals.clone();
        let wake = Box::new(move || {
            signals.fetch_add(1, Ordering::Relaxed);
        });
        // The second name is always free, like `{a}` for Redisson's lock `a`.
        let locks = vec![Key::of_lock(&lock()), Key::new(0, b"{app:job}").unwrap()];
        let sleep = Sleep { owner: Owner::default(), connection, method, locks, wake };
        self.sleepers.begin(sleep).unwrap()
    }

    /// Returns the number of signals that the poll sends.
    fn poll(&mut self) -> usize {
        let mut wanted = self.sleepers.wanted();
        let locks = self.registries.locks_to_review(&mut wanted);
        let holds: Vec<_> =
            locks.iter().map(|name| (name.clone(), self.table.highest_of_holders(name))).collect();
        self.native.update(wanted, Some(&self.table.draft(ClusterTime(0), 0)), &self.table.event_history());
        self.sleepers.wake(&BTreeSet::new(), &self.native);
        self.registries.review(&holds, &self.native).len() + self.signals.swap(0, Ordering::Relaxed)
    }
}

#[test]
fn a_sleeper_gets_one_signal_when_the_lock_is_free_and_none_between_holders() {
    let mut node = Node::new();
    node.acquire(1);
    let _sleeping = node.sleep(1);
    assert_eq!(node.poll(), 0);
    node.release(1);
    node.acquire(2);
    assert_eq!(node.poll(), 0);
    node.release(2);
    assert_eq!([node.poll(), node.poll()], [1, 0]);
}

#[test]
fn a_hold_between_two_polls_counts() {
    let mut node = Node::new();
    let _sleeping = node.sleep(1);
    assert_eq!(node.poll(), 0);
    node.acquire(1);
    node.release(1);
    assert_eq!([node.poll(), node.poll()], [1, 0]);
}

#[test]
fn a_hold_before_the_first_poll_counts() {
    let mut node = Node::default();
    let _sleeping = node.sleep(1);
    node.acquire(1);
    node.release(1);
    assert_eq!([node.poll(), node.poll()], [1, 0]);
}

#[test]
fn a_refusal_counts_if_the_use_has_ended_without_an_event() {
    let mut node = Node::new();
    node.sleepers.refused(&refusal(), &Owner::default(), 1);
    assert_eq!(node.poll(), 0);
    let _sleeping = node.sleep(1);
    assert_eq!([node.poll(), node.poll()], [1, 0]);
}

#[test]
fn a_client_that_begins_to_sleep_after_the_release_is_signalled_only_if_that_was_recent() {
    for (polls, signals) in [(0, 1), (LOOK_BACK - 1, 1), (LOOK_BACK, 0)] {
        let mut node = Node::new();
        node.acquire(1);
        node.release(1);
        assert_eq!((0..polls).map(|_| node.poll()).sum::<usize>(), 0);
        let _sleeping = node.sleep(1);
        assert_eq!([node.poll(), node.poll()], [signals, 0], "{polls} polls later");
    }
}

#[test]
fn a_connection_that_blocks_again_is_not_signalled_twice() {
    let mut node = Node::new();
    node.acquire(1);
    node.release(1);
    for signals in [0, 1, 0] {
        let _sleeping = node.pop(1);
        assert_eq!(node.poll(), signals);
    }
}

#[test]
fn a_pop_is_not_woken_in_the_short_gaps_of_a_native_worker() {
    let mut node = Node::new();
    let _sleeping = node.pop(1);
    for holder in 1..5 {
        node.acquire(holder);
        node.release(holder);
        assert_eq!(node.poll(), 0);
    }
    assert_eq!([node.poll(), node.poll()], [1, 0]);
}

#[test]
fn only_one_pop_is_woken_unless_the_lock_stays_free() {
    let mut node = Node::new();
    let _sleeping = [1, 2, 3].map(|connection| node.pop(connection));
    for (holder, signals) in [(1, &[0, 1][..]), (2, &[0, 1, 2, 0])] {
        node.acquire(holder);
        node.release(holder);
        assert_eq!(Vec::from_iter(signals.iter().map(|_| node.poll())), signals);
    }
}

#[test]
fn springs_waiter_is_remembered_while_native_holders_change() {
    let mut node = Node::new();
    let _registry = node.registries.subscribed(Registry::new(&Owner::default(), "app", None));
    node.acquire(1);
    node.registries.refused(&lock(), &refusal(), &Owner::default(), 1);
    assert_eq!(node.poll(), 0);
    node.release(1);
    node.acquire(2);
    assert_eq!([node.poll(), node.registries.waiters(None).len()], [0, 1]);
    node.release(2);
    assert_eq!([node.poll(), node.poll(), node.registries.waiters(None).len()], [1, 0, 0]);
}
