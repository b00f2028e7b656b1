//! A reseed changes only what its documentation says, for any table.

use proptest::prelude::*;

use super::*;
use crate::*;

const LOCKS: [&str; 3] = ["a", "b", "c"];
const TTLS: [u64; 4] = [100, 400, 5_000, 80_000];

#[derive(Clone, Debug)]
struct Step {
    what: u8,
    lock: usize,
    who: u8,
    ttl: usize,
    node: u64,
    after_ms: u64,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = (0..11u8, 0..LOCKS.len(), 0..4u8, 0..TTLS.len(), 1..=3u64, 0..300u64);
    let step =
        step.prop_map(|(what, lock, who, ttl, node, after_ms)| Step { what, lock, who, ttl, node, after_ms });
    proptest::collection::vec(step, 1..60)
}

fn op(step: &Step, sessions: &[SessionId]) -> Op {
    let lock = LockName::new(LOCKS[step.lock]).expect("short");
    let key = AttemptKey([step.who + 1; 16]);
    let session_key = SessionKey([step.who + 100; 16]);
    let ttl = Ttl::from_ms(TTLS[step.ttl]).expect("within its limits");
    let owner = Owner::new("somebody").expect("short");
    let acquire = Acquire {
        lock: lock.clone(),
        key,
        owner: owner.clone(),
        ttl,
        wait: Wait::from_ms(if step.ttl == 0 { 0 } else { 3_000 }).expect("within its limits"),
        metadata: Metadata::default(),
        origin: Origin { node: step.node, boot: 1, call: step.who.into() },
    };
    let session = |id: &SessionId| SessionRef { id: *id, key: session_key };
    match (step.what, sessions.first()) {
        (0..=2, _) => Op::Acquire(acquire),
        (3, _) => Op::AcquireShare(acquire, Share::Shared),
        (4, _) => Op::AcquireShare(acquire, Share::Permits(Permits::new(3, 1).expect("one of three"))),
        (5, Some(id)) => Op::AcquireInSession(acquire, Share::Exclusive, session(id)),
        (6, _) => Op::OpenSession { key: session_key, owner, ttl },
        (7, _) => {
            let options = HoldOptions::new(700, 0, Some(2_000), Some(9_000)).expect("within their limits");
            let share = Share::Exclusive;
            Op::AcquireWithOptions(Box::new(AcquireWithOptions { acquire, share, session: None, options }))
        }
        (8, _) => Op::ReleaseDone { lock, key },
        (9, _) => Op::Release { lock, key },
        _ => Op::NodeHeartbeat { node: step.node, boot: 1 },
    }
}

fn lived(steps: &[Step]) -> LockTable {
    let mut table = LockTable::default();
    let storage = StorageId(7);
    let born = vec![Op::InitClusterId { cluster: ClusterId(1) }, Op::Register { node: 1, storage }];
    table.apply(&Batch { now: ClusterTime(0), ops: born });
    for step in steps {
        let sessions: Vec<_> = table.sessions.live().keys().copied().collect();
        let now = table.now.after(step.after_ms);
        table.apply(&Batch { now, ops: vec![op(step, &sessions)] });
    }
    table
}

fn reseeded(table: &LockTable, holds: Holds, last_known_fence: Option<Fence>) -> LockTable {
    let mut table = through_bytes(table);
    let reseed = Reseed { cluster: ClusterId(2), since_unix_ms: 5_000, last_known_fence, holds };
    table.reseed(&reseed).expect("there are fences enough");
    table
}

fn through_bytes(table: &LockTable) -> LockTable {
    let mut view = table.snapshot();
    let mut reader = SnapshotReader::default();
    while let Some(piece) = view.next_piece() {
        reader.push(&piece).expect("it was just written");
    }
    reader.finish().expect("it was just written")
}

/// Reverts exactly the documented changes.
fn undone(mut new: LockTable, old: &LockTable) -> LockTable {
    (new.cluster.id, new.counters.fence, new.counters.ticket, new.counters.seq) =
        (old.cluster.id, old.counters.fence, old.counters.ticket, old.counters.seq);
    (new.cluster.nodes, new.cluster.fence_advance_since_ms) =
        (old.cluster.nodes.clone(), old.cluster.fence_advance_since_ms);
    let shifted = new.history.kept().iter().zip(old.history.kept());
    shifted.for_each(|(new, old)| assert_eq!((new.seq, &new.what), (old.seq + JUMP, &old.what)));
    assert_eq!(new.history.kept().len(), old.history.kept().len());
    new.history = old.history.clone();
    for (name, old) in &old.locks {
        let lock = Arc::make_mut(new.locks.get_mut(name).expect("no lock is lost"));
        for (new, old) in lock.holders.iter_mut().zip(old.holders.iter()) {
            (new.lease, new.delivered_to) = (old.lease, old.delivered_to);
            let origins = old.extras.unclaimed.as_ref().map(|unclaimed| unclaimed.origins.clone());
            new.unclaimed_mut().into_iter().zip(origins).for_each(|(new, origins)| new.origins = origins);
        }
        lock.waiters_mut().zip(old.waiters()).for_each(|(new, old)| new.origins = old.origins.clone());
    }
    for (id, old) in old.sessions.live() {
        new.sessions.get_mut(*id).expect("no session is lost").span = old.span;
    }
    new
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_reseed_changes_only_the_documented_state(steps in steps()) {
        let old = lived(&steps);
        let new = reseeded(&old, Holds::Kept, None);
        prop_assert_eq!(undone(new.clone(), &old).digest(), old.digest());
        prop_assert_eq!(new.counts(), old.counts());
        for (_, lock) in &new.locks {
            for hold in lock.holders.iter() {
                let span = new.span_of(hold);
                let all = hold.max_left_ms(new.now).map_or(span.ttl.ms(), |most| most.min(span.ttl.ms()));
                prop_assert_eq!(span.left_ms(new.now), all, "the whole TTL, or the maximum hold");
            }
        }
    }

    /// The derived indexes equal those of a table restored from a snapshot.
    #[test]
    fn replicas_of_a_reseeded_cluster_stay_identical_and_grant_higher_fences(
        steps in steps(),
        drops in any::<bool>(),
        known in 0..20u64,
    ) {
        let (by, reason) = (Owner::new("op").expect("short"), Reason::new("why").expect("short"));
        let holds = if drops { Holds::Ended(Intervention { by, reason }) } else { Holds::Kept };
        let old = lived(&steps);
        let mut new = reseeded(&old, holds, Some(Fence(known)));
        let mut other = through_bytes(&new);
        let first_seq = new.counters.seq + 4_000 * FENCES_PER_MS;
        prop_assert_eq!((new.next_due(), new.counts()), (other.next_due(), other.counts()));
        if drops {
            prop_assert!(new.locks.values().all(|lock| lock.holders.is_empty()));
        }
        let mut later: Vec<_> = steps.iter().rev().map(|step| op(step, &[])).collect();
        later.push(Op::AdvanceFences { unix_ms: 9_000 });
        for now in [new.now, new.now.after(250), new.now.after(90_000)] {
            let batch = Batch { now, ops: later.clone() };
            let (one, two) = (new.apply(&batch), other.apply(&batch));
            prop_assert_eq!(one.outcomes, two.outcomes);
            prop_assert_eq!(one.events, two.events);
            prop_assert_eq!(new.digest(), other.digest());
        }
        let least = old.counters.fence + JUMP;
        let granted = new.history.kept().iter().filter(|event| event.seq > first_seq);
        let fences = granted.filter(|event| event.what.change().holders > 0).filter_map(|event| event.fence());
        prop_assert!(fences.into_iter().all(|fence| fence.0 > least + 4_000 * FENCES_PER_MS));
    }
}
