//! Numbered permits.

use holdfast_core::{
    ClusterId, ClusterVersion, CommandOutput, Holds, LIMIT_MAX, Op, Reseed, Slots, SnapshotReader,
};

use crate::action::{
    ALICE, BOB, CAROL, DAVE, Person, acquire, end_session, force_release, open_session, release, renew,
    set_limit, unclaim,
};
use crate::many_action::{acquire_many, renew_many};
use crate::scenario::Scenario;

fn list(slots: &Slots) -> Vec<u32> {
    slots.iter().collect()
}

#[track_caller]
fn takes(scenario: &mut Scenario, at_ms: u64, who: Person, permits: u64, limit: u64) -> Vec<u32> {
    list(&scenario.grants(at_ms, acquire(who, "gpus").permits(permits, limit)).slots)
}

/// The slots of each holder, in the order of the grants.
fn held(scenario: &Scenario) -> Vec<Vec<u32>> {
    scenario.lock("gpus").holders.iter().map(|holder| list(&holder.slots)).collect()
}

/// Bob holds slot 1 of 4, and the others are free.
fn pool_with_a_gap() -> Scenario {
    let mut scenario = Scenario::at_version_3();
    assert_eq!(takes(&mut scenario, 0, ALICE, 1, 4), [0]);
    assert_eq!(takes(&mut scenario, 0, BOB, 1, 4), [1]);
    scenario.releases(0, release(ALICE, "gpus"));
    scenario
}

#[test]
fn a_grant_gets_the_lowest_free_slots() {
    assert_eq!(takes(&mut pool_with_a_gap(), 1, CAROL, 3, 4), [0, 2, 3]);
}

#[test]
fn holds_without_permits_have_no_slots() {
    let mut scenario = Scenario::at_version_3();
    assert!(scenario.grants(0, acquire(ALICE, "db")).slots.is_empty());
    assert!(scenario.grants(0, acquire(ALICE, "report").shared()).slots.is_empty());
}

#[test]
fn renewals_and_retried_acquires_keep_the_slots() {
    let mut scenario = pool_with_a_gap();
    assert_eq!(list(&scenario.renews(1, renew(BOB, "gpus")).slots), [1]);
    assert_eq!(takes(&mut scenario, 2, BOB, 1, 4), [1]);
}

#[test]
fn a_waiter_gets_the_slot_of_an_expired_hold_and_both_events_name_it() {
    let mut scenario = Scenario::at_version_3();
    takes(&mut scenario, 0, ALICE, 1, 2);
    scenario.grants(0, acquire(BOB, "gpus").permits(1, 2).ttl_ms(1_000));
    scenario.queues(0, acquire(CAROL, "gpus").permits(1, 2).wait_ms(9_000));
    let events = scenario.tick(1_000).0;
    let events: Vec<_> = events.iter().map(|(_, event)| (event.kind(), list(&event.slots))).collect();
    assert_eq!(events, [("expired", vec![1]), ("acquired", vec![1])]);
}

#[test]
fn an_unclaimed_grant_frees_its_slots() {
    let mut scenario = pool_with_a_gap();
    scenario.queues(0, acquire(CAROL, "gpus").permits(4, 4).wait_ms(9_000));
    scenario.queues(0, acquire(DAVE, "gpus").permits(1, 4).wait_ms(9_000).through(1));
    scenario.releases(1, release(BOB, "gpus"));
    assert_eq!(held(&scenario), [[0, 1, 2, 3]]);
    let fence = scenario.so_far().grant_to(CAROL).fence;
    scenario.leader_does(1, unclaim("gpus", fence)).unwrap();
    assert_eq!((scenario.holders("gpus"), held(&scenario)), (vec!["dave".into()], vec![vec![0]]));
}

#[test]
fn a_forced_release_and_the_end_of_a_session_free_the_slots() {
    let mut scenario = Scenario::at_version_3();
    let session = scenario.keeps(0, open_session(ALICE, 60_000)).id;
    assert_eq!(list(&scenario.grants(0, acquire(ALICE, "gpus").permits(1, 4).session(session)).slots), [0]);
    let fence = scenario.grants(0, acquire(BOB, "gpus").permits(1, 4)).fence;
    takes(&mut scenario, 0, CAROL, 1, 4);
    scenario.leader_does(1, end_session(ALICE, session)).unwrap();
    scenario.leader_does(1, force_release("gpus", fence)).unwrap();
    assert_eq!(takes(&mut scenario, 1, DAVE, 2, 4), [0, 1]);
}

#[test]
fn a_released_hold_keeps_its_slot_until_its_minimum_hold_ends() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "gpus").permits(1, 3).min_hold_ms(1_000));
    scenario.does(1, &release(ALICE, "gpus")).unwrap();
    assert_eq!(takes(&mut scenario, 999, BOB, 1, 3), [1]);
    assert_eq!(takes(&mut scenario, 1_000, CAROL, 1, 3), [0]);
}

#[test]
fn a_lowered_limit_moves_no_slot_and_new_slots_are_below_it() {
    let mut scenario = Scenario::at_version_3();
    takes(&mut scenario, 0, ALICE, 3, 4);
    assert_eq!(takes(&mut scenario, 0, BOB, 1, 4), [3]);
    scenario.leader_does(1, set_limit("gpus", 2)).unwrap();
    scenario.releases(2, release(ALICE, "gpus"));
    assert_eq!(takes(&mut scenario, 2, CAROL, 1, 2), [0]);
    scenario.leader_does(3, set_limit("gpus", 5)).unwrap();
    assert_eq!(takes(&mut scenario, 3, DAVE, 3, 5), [1, 2, 4]);
    assert_eq!(held(&scenario)[0], [3]);
}

#[test]
fn each_of_several_locks_has_its_own_slots() {
    let mut scenario = pool_with_a_gap();
    let all =
        acquire_many(CAROL, &["db", "gpus", "ports"]).permits_of("gpus", 2, 4).permits_of("ports", 1, 9);
    for action in [all.clone(), all, renew_many(CAROL)] {
        let Ok(CommandOutput::GrantedMany(grant)) = scenario.does_many(1, &action) else {
            panic!("not granted")
        };
        let slots: Vec<_> = grant.fences.iter().map(|(_, fence)| list(&grant.slots_of(*fence))).collect();
        assert_eq!(slots, [&[][..], &[0, 2], &[0]]);
    }
}

#[test]
fn existing_holds_get_their_slots_when_the_cluster_reaches_version_3() {
    for mut scenario in [Scenario::default(), Scenario::at_version_2()] {
        assert_eq!(takes(&mut scenario, 0, ALICE, 2, 5), []);
        assert_eq!(takes(&mut scenario, 0, BOB, 1, 5), []);
        for _ in 0..2 {
            scenario.leader_does(1, Op::RaiseVersion { to: ClusterVersion::THIRD }).unwrap();
        }
        assert_eq!(takes(&mut scenario, 2, CAROL, 1, 5), [3]);
        assert_eq!(list(&scenario.renews(2, renew(BOB, "gpus")).slots), [2]);
        scenario.releases(3, release(ALICE, "gpus"));
        assert_eq!(takes(&mut scenario, 3, DAVE, 3, 5), [0, 1, 4]);
    }
}

#[test]
fn slots_survive_a_snapshot_and_a_restore_into_a_new_cluster() {
    let mut scenario = pool_with_a_gap();
    let (mut view, mut reader) = (scenario.table.snapshot(), SnapshotReader::default());
    std::iter::from_fn(|| view.next_piece()).for_each(|piece| reader.push(&piece).unwrap());
    scenario.table = reader.finish().unwrap();
    let reseed =
        Reseed { cluster: ClusterId(2), since_unix_ms: 1_000, last_known_fence: None, holds: Holds::Kept };
    scenario.table.reseed(&reseed).unwrap();
    assert_eq!(list(&scenario.renews(1, renew(BOB, "gpus")).slots), [1]);
    assert_eq!(takes(&mut scenario, 1, CAROL, 2, 4), [0, 2]);
}

#[test]
fn a_million_slots_take_a_few_bytes_of_a_snapshot() {
    let (mut scenario, limit) = (Scenario::at_version_3(), u64::from(LIMIT_MAX));
    scenario.grants(0, acquire(ALICE, "gpus").permits(limit - 1, limit));
    assert_eq!(takes(&mut scenario, 0, BOB, 1, limit), [LIMIT_MAX - 1]);
    assert!(scenario.table.snapshot().next_piece().unwrap().len() < 1_000);
}
