//! Compares the lock table with the model in edge cases that random scripts rarely reach.

use holdfast_core::{
    Acquire, AcquireWithOptions, AttemptKey, Batch, ClusterTime, EventKind, HoldOptions, LockTable, Metadata,
    Op, Origin, Owner, Share, Ttl, Wait,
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
    let (mut table, mut model) = (LockTable::default(), Model::default());
    let mut apply = |now, ops| {
        let batch = Batch { now: ClusterTime(now), ops };
        let applied = table.apply(&batch);
        model.expect(&batch, &applied.outcomes, &applied.events).unwrap();
        Vec::from_iter(applied.events.into_iter().map(|event| event.what))
    };
    apply(0, first);
    apply(1_000, vec![Op::NodeHeartbeat { node: 1, boot: 1 }]);
    let events = apply(2_500, Vec::new());
    assert!(matches!(events[..], [EventKind::Acquired { .. }, EventKind::Ended { .. }]), "{events:?}");
}
