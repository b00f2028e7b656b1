//! Compares the lock table with the model in edge cases that random scripts rarely reach.

use holdfast_core::{
    Acquire, AcquireMany, AcquireWithOptions, AttemptKey, AttemptRef, Batch, Caller, CallerName, Cause,
    ClusterTime, ClusterVersion, EventKind, Fence, HoldOptions, Item, LockList, LockTable, Metadata, Op,
    Origin, Owner, Permits, Quota, Share, Ttl, Wait,
};

use crate::rules::Model;
use crate::tests::script::lock_name;

fn attempt(person: u8, node: u64) -> Acquire {
    Acquire {
        lock: lock_name(0),
        key: AttemptKey([person; 16]),
        owner: Owner::new(&person.to_string()).unwrap(),
        ttl: Ttl::from_ms(1_800).unwrap(),
        wait: Wait::from_ms(60_000).unwrap(),
        metadata: Metadata::default(),
        origin: Origin { node, boot: 1, call: person.into() },
    }
}

/// Person 2 requests locks 1 and 0, in this order.
fn multi_lock_request(node: u64) -> Op {
    let Acquire { key, owner, ttl, wait, origin, .. } = attempt(2, node);
    let items = [1, 0].map(|lock: u8| Item {
        part: AttemptRef { lock: lock_name(lock.into()), key: AttemptKey([10 + lock; 16]) },
        share: Share::Exclusive,
    });
    let items = LockList::new(items.into()).unwrap();
    Op::AcquireMany(AcquireMany { key, items, owner, ttl, wait, origin })
}

/// Returns a function that applies an entry to both, asserts that they agree, and returns the events.
fn table_and_model() -> impl FnMut(u64, Vec<Op>) -> Vec<EventKind> {
    let (mut table, mut model) = (LockTable::default(), Model::default());
    move |now, ops| {
        let batch = Batch { now: ClusterTime(now), ops };
        let applied = table.apply(&batch);
        model.expect(&batch, &applied.outcomes, &applied.events).unwrap();
        Vec::from_iter(applied.events.into_iter().map(|event| event.what))
    }
}

#[test]
fn a_reader_passes_an_absent_writer_at_the_end_of_a_period_before_a_later_expiry() {
    let options = HoldOptions::new(0, 0, None, Some(1_500)).unwrap();
    let run = AcquireWithOptions { acquire: attempt(1, 1), share: Share::Shared, session: None, options };
    let first = vec![
        Op::AcquireWithOptions(Box::new(run)),
        Op::ReleaseDone { lock: lock_name(0), key: AttemptKey([1; 16]) },
        Op::AcquireShare(attempt(2, 1), Share::Shared),
        Op::Acquire(attempt(3, 2)),
        Op::AcquireShare(attempt(4, 1), Share::Shared),
    ];
    let mut apply = table_and_model();
    apply(0, first);
    apply(1_000, vec![Op::NodeHeartbeat { node: 1, boot: 1 }]);
    let events = apply(2_500, Vec::new());
    assert!(matches!(events[..], [EventKind::Acquired { .. }, EventKind::Ended { .. }]), "{events:?}");
}

#[test]
fn from_version_8_a_grant_that_is_taken_back_after_a_slow_shared_run_is_dismissed() {
    let (lock, options) = (lock_name(0), HoldOptions::new(0, 0, None, Some(100)).unwrap());
    let run = |person| {
        let share = Share::Permits(Permits::new(2, 1).unwrap());
        Op::AcquireWithOptions(Box::new(AcquireWithOptions {
            acquire: attempt(person, 1),
            share,
            session: None,
            options,
        }))
    };
    for (to, is_dismissed) in [(ClusterVersion::SEVENTH, false), (ClusterVersion::EIGHTH, true)] {
        let mut apply = table_and_model();
        apply(0, vec![Op::RaiseVersion { to }, run(1), run(2), run(3)]);
        apply(200, vec![Op::Release { lock: lock.clone(), key: AttemptKey([2; 16]) }]);
        apply(210, vec![Op::ReleaseDone { lock: lock.clone(), key: AttemptKey([1; 16]) }]);
        let events = apply(220, vec![Op::Unclaim { lock: lock.clone(), fence: Fence(3) }]);
        assert_eq!(events.contains(&EventKind::Left(Cause::AlreadyDone)), is_dismissed);
        assert_eq!(apply(230, vec![run(3)]).is_empty(), is_dismissed);
    }
}

#[test]
fn a_multi_lock_retry_over_its_quota_leaves_its_queues_in_the_requested_order() {
    let request = |node| {
        let quota = Quota { holds: Some(1), ..Quota::default() };
        Op::AsCaller {
            caller: Caller { name: CallerName::new("billing").unwrap(), quota },
            op: Box::new(multi_lock_request(node)),
        }
    };
    let mut apply = table_and_model();
    apply(0, vec![Op::RaiseVersion { to: ClusterVersion::SECOND }, Op::Acquire(attempt(1, 1)), request(2)]);
    // The hold expires while the waiter's node is absent.
    apply(2_500, vec![Op::NodeHeartbeat { node: 1, boot: 1 }]);
    let events = apply(2_600, vec![request(1)]);
    assert!(matches!(events[..], [EventKind::Left(_), EventKind::Left(_)]), "{events:?}");
}

#[test]
fn a_multi_lock_grant_that_is_taken_back_keeps_the_value_proclaimed_at_its_second_lock() {
    let value = Metadata::new("7").unwrap();
    let mut apply = table_and_model();
    apply(0, vec![Op::Acquire(attempt(1, 1)), multi_lock_request(2)]);
    apply(10, vec![Op::Release { lock: lock_name(0), key: AttemptKey([1; 16]) }]);
    apply(20, vec![Op::Proclaim { lock: lock_name(0), key: AttemptKey([10; 16]), metadata: value.clone() }]);
    apply(30, vec![Op::Unclaim { lock: lock_name(1), fence: Fence(2) }]);
    let events = apply(40, vec![multi_lock_request(1)]);
    assert!(
        matches!(&events[..], [_, EventKind::Acquired { metadata, .. }] if *metadata == value),
        "{events:?}"
    );
}

#[test]
fn from_version_7_a_proclamation_at_the_second_lock_makes_a_multi_lock_grant_final() {
    for (to, is_final) in [(ClusterVersion::SIXTH, false), (ClusterVersion::SEVENTH, true)] {
        let mut apply = table_and_model();
        apply(0, vec![Op::RaiseVersion { to }, Op::Acquire(attempt(1, 1)), multi_lock_request(2)]);
        apply(10, vec![Op::Release { lock: lock_name(0), key: AttemptKey([1; 16]) }]);
        apply(
            20,
            vec![Op::Proclaim { lock: lock_name(0), key: AttemptKey([10; 16]), metadata: Metadata::NONE }],
        );
        assert_eq!(apply(30, vec![Op::Unclaim { lock: lock_name(1), fence: Fence(2) }]).is_empty(), is_final);
    }
}
