//! Fencing tokens.

use holdfast_core::{Fence, LockName, LockTable, Op, Rejection, SnapshotReader};

use crate::action::{ALICE, BOB, CAROL, abandon, acquire, release, renew};
use crate::scenario::Scenario;

fn restored(table: &LockTable) -> LockTable {
    let mut view = table.snapshot();
    let mut reader = SnapshotReader::default();
    while let Some(piece) = view.next_piece() {
        reader.push(&piece).unwrap();
    }
    reader.finish().unwrap()
}

#[test]
fn fences_increase_by_one_across_all_locks() {
    let mut scenario = Scenario::default();
    let mut expected = 0;
    for round in 0..500_u64 {
        let (at_ms, lock) = (round * 200_000, ["a", "b", "c"][(round % 3) as usize]);
        let attempt = acquire(ALICE, lock).token(&format!("round {round}"));
        expected += 1;
        assert_eq!(scenario.grants(at_ms, attempt.clone()).fence, Fence(expected));
        match round % 4 {
            0 => scenario.abandons(at_ms, abandon(ALICE, lock).token(&format!("round {round}"))),
            // The lease and its tombstone expire, so the table has no record of the lock.
            1 => assert!(!scenario.tick(at_ms + 150_000).is_empty()),
            2 => scenario.table = restored(&scenario.table),
            _ => assert!(
                scenario.releases(at_ms, release(ALICE, lock).token(&format!("round {round}"))).is_some()
            ),
        }
    }
    assert_eq!(scenario.table.last_fence(), 500);
}

#[test]
fn reads_change_neither_the_fence_counter_nor_the_digest() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    let digest = scenario.table.digest();
    for _ in 0..10 {
        assert_eq!(scenario.lock("db").holders[0].fence, Fence(1));
        assert!(scenario.lock("never used").holders.is_empty());
        scenario.table.list("", None, 10, scenario.table.now());
    }
    assert_eq!((scenario.table.last_fence(), scenario.table.digest()), (1, digest));
}

#[test]
fn refusals_and_waiting_use_up_no_fence() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.refuses(0, acquire(BOB, "db"));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(100));
    scenario.tick(200);
    scenario.releases(200, release(ALICE, "db"));
    assert_eq!(scenario.grants(200, acquire(BOB, "db").token("another")).fence, Fence(2));
}

#[test]
fn a_hold_keeps_its_fence_through_renewals_and_repeated_acquires() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(0, acquire(ALICE, "db")).fence;
    for n in 1..=3 {
        assert_eq!(scenario.renews(n, renew(ALICE, "db")).fence, fence);
        assert_eq!(scenario.grants(n, acquire(ALICE, "db")).fence, fence);
    }
    assert_eq!(scenario.releases(4, release(ALICE, "db")), Some(fence));
    assert_eq!(scenario.holder("db"), None); // Repeated acquires are not counted, so one release is enough.
}

/// The owner is only a label, so attempts with the same owner still exclude each other.
#[test]
fn the_same_owner_with_another_token_finds_the_lock_busy() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    let again = acquire(ALICE, "db").token("another");
    assert!(matches!(scenario.refuses(0, again.clone()), Rejection::Held { .. }));
    assert_eq!(scenario.queues(0, again.wait_ms(2_000)), 1);
    scenario.releases(1_000, release(ALICE, "db"));
    assert_eq!(scenario.lock("db").holders[0].fence, Fence(2));
}

/// The fence distinguishes a holder that was paused beyond its lease from the current one.
#[test]
fn only_the_last_grant_is_current() {
    let mut scenario = Scenario::default();
    let old = scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000)).fence;
    let new = scenario.grants(2_000, acquire(BOB, "db")).fence;
    let db = LockName::new("db").unwrap();
    assert!(new > old);
    assert!(!scenario.table.is_held_by(&db, old));
    assert!(scenario.table.is_held_by(&db, new));
    assert!(!scenario.table.is_held_by(&LockName::new("web").unwrap(), new));
}

#[test]
fn a_fence_is_compared_as_a_number() {
    assert!(Fence(10) > Fence(9));
    assert!(Fence::MAX > Fence(9_007_199_254_740_990));
}

/// A table whose last fence was `fence`.
fn table_after(fence: u64) -> LockTable {
    // Header of a snapshot: format, time, cluster, fence, ticket, seq, nodes, how many records of each kind follow, no
    // note of a wall clock.
    let header = (0_u8, 1_u16, 0_u64, None::<u128>, fence, 7_u64, 9_u64, (0_u8, [0_u8; 7]));
    let body = postcard::to_vec(&header).unwrap();
    let mut reader = SnapshotReader::default();
    reader.push(&(body.len() as u32).to_le_bytes()).unwrap();
    reader.push(&body).unwrap();
    reader.finish().unwrap()
}

#[test]
fn no_lock_is_granted_once_the_fence_counter_is_exhausted() {
    let mut scenario = Scenario::default();
    scenario.table = table_after(Fence::MAX.0 - 1);
    assert_eq!(scenario.grants(0, acquire(ALICE, "db")).fence, Fence::MAX);
    assert_eq!(scenario.refuses(0, acquire(BOB, "web")), Rejection::FencesExhausted);
    scenario.queues(0, acquire(CAROL, "db").wait_ms(5_000));
    scenario.renews(1, renew(ALICE, "db"));
    scenario.releases(2, release(ALICE, "db"));
    // The lock is never granted, and the wait times out normally.
    assert_eq!((scenario.holder("db"), scenario.queue("db")), (None, vec!["carol".to_owned()]));
    scenario.leader_does(3, Op::NodeHeartbeat { node: 2, boot: 1 }).unwrap();
    assert_eq!(scenario.tick(5_000).wait_ends_of(CAROL).len(), 1);
    assert_eq!(scenario.table.last_fence(), Fence::MAX.0);
}
