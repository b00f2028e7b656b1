//! Hand-made entries for the invariants' own tests.

use holdfast_core::{
    Acquire, AcquireWithOptions, AttemptKey, Cause, ClusterTime, CommandOutput, Event, EventKind, Fence,
    Grant, HoldOptions, Intervention, Limit, LockName, Metadata, Op, Origin, Outcome, Owner, Share, Slots,
    Ttl, Wait,
};

use crate::executor::MS;
use crate::history::{Action, CallRecord, CallResult};
use crate::journal::{Entry, Journal};

pub(super) fn key(number: u8) -> AttemptKey {
    AttemptKey([number; 16])
}

fn lock() -> LockName {
    LockName::new("db").unwrap()
}

pub(super) fn origin(node: u64) -> Origin {
    Origin { node, boot: 1, call: 1 }
}

pub(super) fn origin_of_start(boot: u32) -> Origin {
    Origin { boot, ..origin(1) }
}

pub(super) fn acquire(number: u8, node: u64, ttl_ms: u64, wait_ms: u64) -> Op {
    Op::Acquire(attempt(number, node, ttl_ms, wait_ms))
}

fn attempt(number: u8, node: u64, ttl_ms: u64, wait_ms: u64) -> Acquire {
    Acquire {
        lock: lock(),
        key: key(number),
        owner: Owner::default(),
        ttl: Ttl::from_ms(ttl_ms).unwrap(),
        wait: Wait::from_ms(wait_ms).unwrap(),
        metadata: Metadata::default(),
        origin: origin(node),
    }
}

/// Acquires a share at node 1 for one second, with a long wait.
pub(super) fn acquire_share(number: u8, share: Share) -> Op {
    let attempt = attempt(number, 1, 1_000, 9_000);
    match share {
        Share::Exclusive => Op::Acquire(attempt),
        Share::Shared | Share::Permits(_) => Op::AcquireShare(attempt, share),
    }
}

pub(super) fn set_limit(limit: u64) -> Op {
    Op::SetLimit { lock: lock(), limit: Limit::new(limit).unwrap() }
}

pub(super) fn release(number: u8) -> Op {
    Op::Release { lock: lock(), key: key(number) }
}

pub(super) fn acquire_with_options(number: u8, options: HoldOptions) -> Op {
    let acquire = attempt(number, 1, 1_000, 9_000);
    Op::AcquireWithOptions(Box::new(AcquireWithOptions {
        acquire,
        share: Share::Exclusive,
        session: None,
        options,
    }))
}

/// A release that takes effect after `effective_in_ms`.
pub(super) fn release_early(number: u8, effective_in_ms: u64) -> Asked {
    let early = CommandOutput::ReleasedWithOptions { fence: Fence(1), effective_in_ms, is_done: false };
    (release(number), Ok(early))
}

fn event(number: u8, what: EventKind) -> Event {
    Event {
        seq: 0,
        at: ClusterTime(0),
        lock: lock(),
        owner: Owner::default(),
        key: key(number),
        origin: Some(origin(1)),
        share: Share::Exclusive,
        what,
        by: None,
        run: None,
        slots: Slots::NONE,
    }
}

pub(super) fn queued(number: u8) -> Event {
    event(number, EventKind::Queued)
}

pub(super) fn left(number: u8, cause: Cause) -> Event {
    event(number, EventKind::Left(cause))
}

pub(super) fn done_by(by: Intervention, event: Event) -> Event {
    Event { by: Some(std::sync::Arc::new(by)), ..event }
}

pub(super) fn acquired(number: u8, fence: u64, from_queue: bool) -> Event {
    let (fence, ttl, metadata) = (Fence(fence), Ttl::from_ms(1_000).unwrap(), Metadata::default());
    let expires_in_ms = ttl.ms();
    let waited_ms = from_queue.then_some(0);
    let max_left_ms = None;
    event(
        number,
        EventKind::Acquired { fence, ttl, expires_in_ms, metadata, from_queue, max_left_ms, waited_ms },
    )
}

pub(super) fn ended(number: u8, fence: u64, cause: Cause) -> Event {
    event(number, EventKind::Ended { fence: Fence(fence), cause, held_ms: 0 })
}

/// An acquire that is sent at this time, and returns immediately.
pub(super) fn call(number: u8, at_ms: u64, result: CallResult) -> CallRecord {
    CallRecord {
        client: 1,
        node: 1,
        lock: 0,
        attempt: key(number),
        owner: Owner::default(),
        session: None,
        share: Share::Exclusive,
        action: Action::Acquire { wait_ms: 0 },
        ttl_ms: 1_000,
        options: HoldOptions::default(),
        invoked: at_ms * MS,
        returned: at_ms * MS,
        result,
    }
}

/// An operation and its outcome.
pub(super) type Asked = (Op, Outcome);

/// A lock of its own for each number.
pub(super) fn lock_of(number: u8) -> LockName {
    LockName::new(&format!("db-{number}")).unwrap()
}

/// Moves an event to the lock with this number.
pub(super) fn at_lock(number: u8, event: Event) -> Event {
    Event { lock: lock_of(number), ..event }
}

/// A proclamation of the value `said`, whose response contains the value `told`.
pub(super) fn proclaim(number: u8, said: &str, told: &str) -> Asked {
    let metadata = Metadata::new(said).unwrap();
    let grant = Grant {
        fence: Fence(1),
        owner: Owner::default(),
        ttl: Ttl::default(),
        expires_in_ms: 1_000,
        metadata: Metadata::new(told).unwrap(),
        max_left_ms: None,
        slots: Slots::NONE,
    };
    (Op::Proclaim { lock: lock(), key: key(number), metadata }, Ok(CommandOutput::Granted(grant)))
}

/// The time, the operations with their outcomes, and the events.
pub(super) type Row = (u64, Vec<Asked>, Vec<Event>);

/// A journal of entries at these times, in milliseconds of true and cluster time alike.
pub(super) fn journal(entries: Vec<Row>) -> Journal {
    let mut journal = Journal::default();
    for (index, (at_ms, ops, events)) in (1..).zip(entries) {
        let (ops, outcomes) = ops.into_iter().unzip();
        let (first_at, cluster_ms) = (at_ms * MS, at_ms);
        journal.entries.insert(
            index,
            Entry { index, term: 1, first_at, cluster_ms, batch: None, ops, outcomes, events },
        );
    }
    journal
}
