use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use holdfast_core::keys::{Author, CallId, KEY_BYTES_DEFAULT, Transaction, TransactionId};
use holdfast_core::{
    Acquire, Batch, ClusterVersion, EVENTS_KEPT, Metadata, Op, Origin, Owner, Ttl, Wait, WaitMethod,
};
use holdfast_redis::{Environment, execute};
use tokio::time::{Instant, advance};

use super::super::sleepers::LOOK_BACK;
use super::super::{Blocker, RefusedAcquire, Registry, Sleep, Sleeping};
use super::*;

const LOCK: &str = "app:job";

fn name(lock: &str) -> LockName {
    LockName::new(lock).unwrap()
}

/// One node, whose polls the test runs by hand.
struct Node {
    table: LockTable,
    clients: RedisClients,
    seen: u64,
    signals: Arc<AtomicUsize>,
}

impl Node {
    fn new() -> Self {
        let clients = RedisClients::new(1, Arc::default());
        Self {
            table: LockTable::default().at_version(ClusterVersion::FOURTH),
            clients,
            seen: 0,
            signals: Arc::default(),
        }
    }

    fn apply(&mut self, op: Op) {
        self.table.apply(&Batch { now: ClusterTime(0), ops: vec![op] });
    }

    fn acquire(&mut self, holder: u64) {
        self.acquire_lock(LOCK, holder);
    }

    fn acquire_lock(&mut self, lock: &str, holder: u64) {
        self.apply(Op::Acquire(Acquire {
            lock: name(lock),
            key: AttemptKey(u128::from(holder).to_le_bytes()),
            owner: Owner::default(),
            ttl: Ttl::default(),
            wait: Wait::NONE,
            metadata: Metadata::default(),
            origin: Origin { node: 1, boot: 1, call: 1 },
        }));
    }

    fn release(&mut self, holder: u64) {
        self.apply(Op::Release { lock: name(LOCK), key: AttemptKey(u128::from(holder).to_le_bytes()) });
    }

    fn native_turn(&mut self) {
        // A token that has been released cannot acquire the lock again.
        let holder = self.table.event_history().seq() + 100;
        self.acquire(holder);
        self.release(holder);
    }

    /// Commits Redis commands as one transaction.
    fn run(&mut self, commands: &[&str]) {
        let mut draft = self.table.draft(ClusterTime(0), KEY_BYTES_DEFAULT);
        for command in commands {
            let args = Vec::from_iter(command.split(' ').map(|word| Bytes::from(word.to_owned())));
            assert!(!execute(&mut draft, &args, &mut Environment::unrestricted(0)).is_error(), "{command}");
        }
        let number = self.table.key_revision() + 1;
        self.apply(Op::Transact(Box::new(Transaction {
            id: TransactionId { call: CallId { node: 1, boot: 1, number }, number, oldest_awaited: 0 },
            reserves: false,
            author: Author { owner: Owner::default(), connection: 1 },
            proposal: draft.into_proposal().unwrap(),
        })));
    }

    /// A lock attempt that native use has refused.
    fn refuse(&self) {
        let key = Key::of_lock(&name(LOCK));
        let acquire =
            RefusedAcquire { key, token: Some(1), blocker: Blocker::NativeLock, at: Instant::now() };
        self.clients.refused(&acquire, &Owner::default(), 1);
    }

    fn spring_subscribes(&self) -> Arc<Registry> {
        self.clients.registries.subscribed(Registry::new(&Owner::default(), "app", None))
    }

    fn sleep(&self, connection: u64) -> Sleeping {
        self.sleep_on(LOCK, WaitMethod::Subscribed, connection)
    }

    fn pop(&self, connection: u64) -> Sleeping {
        self.sleep_on(LOCK, WaitMethod::Blocked, connection)
    }

    fn sleep_on(&self, lock: &str, method: WaitMethod, connection: u64) -> Sleeping {
        let signals = self.signals.clone();
        let wake = Box::new(move || {
            signals.fetch_add(1, Ordering::Relaxed);
        });
        // The second name is always free, like `{a}` for Redisson's lock `a`.
        let locks = [lock, &format!("{{{lock}}}")].map(|lock| Key::of_lock(&name(lock))).into();
        self.clients
            .sleepers
            .begin(Sleep { owner: Owner::default(), connection, method, locks, wake })
            .unwrap()
    }

    /// Returns the number of signals that each of the next polls sends.
    async fn polls<const N: usize>(&mut self) -> [usize; N] {
        let mut signals = [0; N];
        for sent in &mut signals {
            advance(POLL_INTERVAL).await;
            let table = self.clients.copy_table(&self.table, ClusterTime(0));
            *sent = self.clients.poll(&table, &mut self.seen).len() + self.signals.swap(0, Ordering::Relaxed);
        }
        signals
    }

    /// The number of locks that a poll without events looks up.
    fn lookups(&self) -> usize {
        let (keys, count) = (self.table.draft(ClusterTime(0), 0), Cell::new(0));
        self.clients.sleepers.wake(std::iter::empty(), |key| {
            count.update(|count| count + 1);
            Availability::of(&keys, key)
        });
        count.get()
    }
}

#[tokio::test(start_paused = true)]
async fn a_sleeper_gets_one_signal_when_the_lock_is_free_and_none_between_holders() {
    let mut node = Node::new();
    node.acquire(1);
    node.polls::<10>().await;
    let _sleeping = node.sleep(1);
    assert_eq!(node.polls().await, [0]);
    node.release(1);
    node.acquire(2);
    assert_eq!(node.polls().await, [0]);
    node.release(2);
    assert_eq!(node.polls().await, [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_hold_between_two_polls_counts_as_does_one_before_the_first() {
    let mut node = Node::new();
    let _sleeping = node.sleep(1);
    for _ in 0..2 {
        node.native_turn();
        assert_eq!(node.polls().await, [1, 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_counts_if_the_use_has_ended_without_an_event() {
    let mut node = Node::new();
    node.refuse();
    assert_eq!(node.polls().await, [0]);
    let _sleeping = node.sleep(1);
    assert_eq!(node.polls().await, [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_hold_whose_event_was_missed_is_found_in_the_table() {
    let mut node = Node::new();
    let _sleeping = node.sleep_on("other", WaitMethod::Subscribed, 1);
    node.polls::<1>().await;
    node.acquire_lock("other", 1);
    (0..EVENTS_KEPT / 2).for_each(|_| node.native_turn());
    assert_eq!((node.polls().await, node.lookups()), ([0], 1));
}

#[tokio::test(start_paused = true)]
async fn a_client_that_begins_to_sleep_after_the_release_is_signalled_only_if_that_was_recent() {
    let look_back = LOOK_BACK.div_duration_f32(POLL_INTERVAL).round() as usize;
    for (polls, signals) in [(0, 1), (look_back, 1), (look_back + 1, 0)] {
        let mut node = Node::new();
        node.native_turn();
        for _ in 0..polls {
            assert_eq!(node.polls().await, [0]);
        }
        let _sleeping = node.sleep(1);
        assert_eq!(node.polls().await, [signals, 0], "{polls} polls later");
    }
}

#[tokio::test(start_paused = true)]
async fn a_connection_that_blocks_again_is_not_signalled_twice() {
    let mut node = Node::new();
    node.native_turn();
    for signals in [0, 1, 0] {
        let _sleeping = node.pop(1);
        assert_eq!(node.polls().await, [signals]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_pop_is_not_woken_in_the_short_gaps_of_a_native_worker() {
    let mut node = Node::new();
    let _sleeping = node.pop(1);
    for _ in 0..4 {
        node.native_turn();
        assert_eq!(node.polls().await, [0]);
    }
    assert_eq!(node.polls().await, [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn only_one_pop_is_woken_unless_the_lock_stays_free() {
    let mut node = Node::new();
    let _sleeping = [1, 2, 3].map(|connection| node.pop(connection));
    node.native_turn();
    assert_eq!(node.polls().await, [0, 1]);
    node.native_turn();
    assert_eq!(node.polls().await, [0, 1, 2, 0]);
}

#[tokio::test(start_paused = true)]
async fn no_pop_is_woken_while_redis_clients_take_turns_between_the_polls() {
    let mut node = Node::new();
    let _sleeping = [1, 2, 3, 4].map(|connection| node.pop(connection));
    node.native_turn();
    assert_eq!(node.polls().await, [0, 1]);
    for _ in 0..4 {
        node.run(&["SET app:job token NX"]);
        node.run(&["DEL app:job"]);
        assert_eq!(node.polls().await, [0]);
    }
    assert_eq!(node.polls().await, [1, 2, 0]);
}

#[tokio::test(start_paused = true)]
async fn readers_are_woken_although_a_reader_at_another_node_was_faster() {
    for (mode, signals) in [("read", [1, 0]), ("write", [0, 1])] {
        let mut node = Node::new();
        let _sleeping = node.sleep(1);
        node.native_turn();
        node.run(&["EXISTS app:job", &format!("HSET app:job mode {mode}"), "PEXPIRE app:job 30000"]);
        let [while_held] = node.polls().await;
        node.run(&["DEL app:job"]);
        assert_eq!([while_held, node.polls::<1>().await[0]], signals, "{mode}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_poll_looks_only_at_new_sleepers_and_at_locks_in_native_use() {
    let mut node = Node::new();
    let sleep = |number| node.sleep_on(&format!("idle:{number}"), WaitMethod::Subscribed, number);
    let _idle = Vec::from_iter((0..10_000).map(sleep));
    assert_eq!([node.lookups(), node.lookups()], [20_000, 0]);

    let _sleeping = node.pop(1);
    node.acquire(1);
    assert_eq!((node.polls().await, node.lookups()), ([0], 1));
    node.release(1);
    node.run(&["SET app:job token NX"]);
    assert_eq!((node.polls().await, node.lookups()), ([0], 0));
}

#[tokio::test(start_paused = true)]
async fn springs_waiter_is_remembered_while_native_holders_change() {
    let mut node = Node::new();
    node.acquire(1);
    node.refuse();
    let _registry = node.spring_subscribes();
    node.refuse();
    assert_eq!(node.polls().await, [0]);
    node.release(1);
    node.acquire(2);
    assert_eq!((node.polls().await, node.clients.registries.waiters(None).len()), ([0], 1));
    node.release(2);
    assert_eq!((node.polls().await, node.clients.registries.waiters(None).len()), ([1, 0], 0));
}

#[tokio::test(start_paused = true)]
async fn springs_waiter_gets_one_signal_however_its_attempts_are_spaced() {
    for (call, pauses_ms) in [
        ("lock", &[0, 0][..]),
        ("lock after a tryLock", &[0; 5]),
        ("lock after many tryLocks", &[10; 20]),
        ("lock over a slow link", &[0, 70]),
    ] {
        let mut node = Node::new();
        let _registry = node.spring_subscribes();
        node.acquire(1);
        for pause_ms in pauses_ms {
            advance(Duration::from_millis(*pause_ms)).await;
            node.refuse();
        }
        node.release(1);
        assert_eq!(node.polls().await, [1, 0], "{call}");
    }
}
