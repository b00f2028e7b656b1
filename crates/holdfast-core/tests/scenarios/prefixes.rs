//! The prefixes that a cluster owns.

use holdfast_core::{
    Cause, ClusterId, CommandOutput, FENCES_ABOVE_MAX, Fence, Holds, LockName, Op, Ownership, Prefix,
    Prefixes, Rejection, Reseed,
};

use crate::action::{ALICE, BOB, CAROL, acquire, hand_over, open_session, proclaim, release, renew, unclaim};
use crate::many_action::{acquire_many, release_many, renew_many};
use crate::scenario::Scenario;

fn own(replaces: u64, prefix: &str, fences_above: u64) -> Op {
    let prefixes = Prefixes::new([(Prefix::parse(prefix).unwrap(), Ownership::Own)]).unwrap();
    Op::SetPrefixes { replaces, prefixes, fences_above: Fence(fences_above) }
}

fn own_only_eu(scenario: &mut Scenario, at_ms: u64) {
    assert_eq!(scenario.leader_does(at_ms, own(0, "eu/", 0)), Ok(CommandOutput::Done));
}

fn wrong_cluster(lock: &str) -> Rejection {
    Rejection::WrongCluster { lock: LockName::new(lock).unwrap() }
}

fn foreign_locks(scenario: &Scenario) -> Vec<String> {
    scenario.table.foreign_locks("").map(|name| name.to_string()).collect()
}

#[test]
fn no_kind_of_acquire_gets_or_waits_for_a_foreign_name() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "us/shared").shared());
    let session = scenario.keeps(0, open_session(BOB, 9_000)).id;
    own_only_eu(&mut scenario, 0);
    for attempt in [
        acquire(BOB, "us/db"),
        acquire(BOB, "us/db").permits(1, 3),
        acquire(BOB, "us/db").session(session),
        acquire(BOB, "us/db").once_ms(9_000),
    ] {
        assert_eq!(scenario.refuses(0, attempt), wrong_cluster("us/db"));
    }
    for attempt in [acquire(BOB, "us/shared").shared(), acquire(BOB, "us/shared").wait_ms(9_000)] {
        assert_eq!(scenario.refuses(0, attempt), wrong_cluster("us/shared"));
    }
    assert_eq!(scenario.does_many(0, &acquire_many(BOB, &["eu/db", "us/db"])), Err(wrong_cluster("us/db")));
    assert_eq!(scenario.names(), ["us/shared"]);
    scenario.grants(0, acquire(BOB, "eu/db"));
}

#[test]
fn an_existing_hold_of_a_foreign_name_can_be_retried_renewed_and_released() {
    let mut scenario = Scenario::at_version_3();
    let fence = scenario.grants(0, acquire(ALICE, "us/db")).fence;
    scenario.does_many(0, &acquire_many(BOB, &["eu/a", "us/a"])).unwrap();
    own_only_eu(&mut scenario, 0);
    for action in [acquire(ALICE, "us/db"), renew(ALICE, "us/db"), proclaim(ALICE, "us/db", "1")] {
        assert_eq!(scenario.renews(10, action).fence, fence);
    }
    assert_eq!(foreign_locks(&scenario), ["us/a", "us/db"]);
    for action in [acquire_many(BOB, &["eu/a", "us/a"]), renew_many(BOB), release_many(BOB)] {
        scenario.does_many(10, &action).unwrap();
    }
    scenario.releases(10, release(ALICE, "us/db"));
    assert!(foreign_locks(&scenario).is_empty());
}

#[test]
fn waiters_for_a_foreign_name_leave_and_make_room_in_their_other_queues() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "us/db"));
    scenario.does_many(0, &acquire_many(BOB, &["eu/db", "us/db", "us/free"]).wait_ms(9_000)).unwrap();
    scenario.queues(0, acquire(CAROL, "us/free").wait_ms(9_000));
    scenario.queues(0, acquire(ALICE, "eu/db").owner("other").wait_ms(9_000));
    own_only_eu(&mut scenario, 10);
    assert_eq!(scenario.so_far().wait_ends_of(BOB), [(10, Cause::WrongCluster); 3]);
    assert_eq!(scenario.so_far().wait_ends_of(CAROL), [(10, Cause::WrongCluster)]);
    assert_eq!(scenario.names(), ["eu/db", "us/db"]);
    assert_eq!(scenario.holders("eu/db"), ["other"]);
    assert_eq!(scenario.refuses(10, hand_over(ALICE, "us/db", "bob")), wrong_cluster("us/db"));
}

#[test]
fn a_grant_that_is_taken_back_does_not_return_to_a_foreign_queue() {
    for is_many in [false, true] {
        let mut scenario = Scenario::at_version_3();
        scenario.grants(0, acquire(ALICE, "us/db"));
        match is_many {
            true => {
                drop(scenario.does_many(0, &acquire_many(BOB, &["us/db", "eu/db"]).wait_ms(9_000)).unwrap())
            }
            false => drop(scenario.queues(0, acquire(BOB, "us/db").wait_ms(9_000))),
        }
        scenario.releases(0, release(ALICE, "us/db"));
        let fence = scenario.lock("us/db").holders[0].fence;
        own_only_eu(&mut scenario, 0);
        scenario.leader_does(10, unclaim("us/db", fence)).unwrap();
        assert_eq!(scenario.so_far().wait_ends_of(BOB)[0], (10, Cause::WrongCluster));
        scenario.tick(5_000);
        assert!(scenario.names().is_empty());
    }
}

#[test]
fn a_foreign_lock_stays_in_use_for_its_delay_and_its_period() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "us/delayed").ttl_ms(1_000).delay_ms(2_000));
    scenario.grants(0, acquire(BOB, "us/once").once_ms(5_000));
    scenario.does(0, &release(BOB, "us/once").done()).unwrap();
    own_only_eu(&mut scenario, 0);
    for (at_ms, left) in [(2_999, 2), (3_000, 1), (5_000, 0)] {
        scenario.tick(at_ms);
        assert_eq!(foreign_locks(&scenario).len(), left, "at {at_ms}");
    }
}

#[test]
fn a_prefix_change_can_raise_the_fence_counter_but_never_lowers_it() {
    let mut scenario = Scenario::at_version_3();
    let steps = [(5_000, 5_001), (7, 5_002), (u64::MAX, FENCES_ABOVE_MAX + 1)];
    for (revision, (above, next)) in (0..).zip(steps) {
        scenario.leader_does(0, own(revision, "*", above)).unwrap();
        assert_eq!(scenario.grants(0, acquire(ALICE, &revision.to_string())).fence, Fence(next));
    }
}

#[test]
fn prefixes_change_by_compare_and_set_and_a_retry_succeeds() {
    let mut scenario = Scenario::at_version_3();
    own_only_eu(&mut scenario, 0);
    own_only_eu(&mut scenario, 0);
    for stale in [own(0, "us/", 99), own(2, "eu/", 99), own(u64::MAX, "eu/", 99)] {
        assert_eq!(scenario.leader_does(0, stale), Err(Rejection::PrefixesChanged { current: 1 }));
    }
    assert_eq!((scenario.table.prefixes().revision, scenario.table.last_fence()), (1, 0));
}

#[test]
fn a_reseeded_cluster_keeps_its_prefixes() {
    let mut scenario = Scenario::at_version_3();
    own_only_eu(&mut scenario, 0);
    let mut table = scenario.table.clone();
    let reseed =
        Reseed { cluster: ClusterId(2), since_unix_ms: 0, last_known_fence: None, holds: Holds::Kept };
    table.reseed(&reseed).unwrap();
    assert_eq!(table.prefixes(), scenario.table.prefixes());
}
