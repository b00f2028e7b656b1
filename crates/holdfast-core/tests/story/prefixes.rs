//! The prefixes that a cluster owns.

use holdfast_core::{
    Cause, ClusterId, CommandOutput, FENCES_ABOVE_MAX, Fence, Holds, LockName, Op, Ownership, Prefix,
    Prefixes, Rejection, Reseed,
};

use crate::action::{ALICE, BOB, CAROL, acquire, hand_over, open_session, proclaim, release, renew, unclaim};
use crate::many_action::{acquire_many, release_many, renew_many};
use crate::story::Story;

fn own(replaces: u64, prefix: &str, fences_above: u64) -> Op {
    let prefixes = Prefixes::new([(Prefix::parse(prefix).unwrap(), Ownership::Own)]).unwrap();
    Op::SetPrefixes { replaces, prefixes, fences_above: Fence(fences_above) }
}

fn own_only_eu(story: &mut Story, at_ms: u64) {
    assert_eq!(story.leader_does(at_ms, own(0, "eu/", 0)), Ok(CommandOutput::Done));
}

fn wrong_cluster(lock: &str) -> Rejection {
    Rejection::WrongCluster { lock: LockName::new(lock).unwrap() }
}

fn foreign_locks(story: &Story) -> Vec<String> {
    story.table.foreign_locks("").map(|name| name.to_string()).collect()
}

#[test]
fn no_kind_of_acquire_gets_or_waits_for_a_foreign_name() {
    let mut story = Story::at_version_3();
    story.grants(0, acquire(ALICE, "us/shared").shared());
    let session = story.keeps(0, open_session(BOB, 9_000)).id;
    own_only_eu(&mut story, 0);
    for attempt in [
        acquire(BOB, "us/db"),
        acquire(BOB, "us/db").permits(1, 3),
        acquire(BOB, "us/db").session(session),
        acquire(BOB, "us/db").once_ms(9_000),
    ] {
        assert_eq!(story.refuses(0, attempt), wrong_cluster("us/db"));
    }
    for attempt in [acquire(BOB, "us/shared").shared(), acquire(BOB, "us/shared").wait_ms(9_000)] {
        assert_eq!(story.refuses(0, attempt), wrong_cluster("us/shared"));
    }
    assert_eq!(story.does_many(0, &acquire_many(BOB, &["eu/db", "us/db"])), Err(wrong_cluster("us/db")));
    assert_eq!(story.names(), ["us/shared"]);
    story.grants(0, acquire(BOB, "eu/db"));
}

#[test]
fn an_existing_hold_of_a_foreign_name_can_be_retried_renewed_and_released() {
    let mut story = Story::at_version_3();
    let fence = story.grants(0, acquire(ALICE, "us/db")).fence;
    story.does_many(0, &acquire_many(BOB, &["eu/a", "us/a"])).unwrap();
    own_only_eu(&mut story, 0);
    for action in [acquire(ALICE, "us/db"), renew(ALICE, "us/db"), proclaim(ALICE, "us/db", "1")] {
        assert_eq!(story.renews(10, action).fence, fence);
    }
    assert_eq!(foreign_locks(&story), ["us/a", "us/db"]);
    for action in [acquire_many(BOB, &["eu/a", "us/a"]), renew_many(BOB), release_many(BOB)] {
        story.does_many(10, &action).unwrap();
    }
    story.releases(10, release(ALICE, "us/db"));
    assert!(foreign_locks(&story).is_empty());
}

#[test]
fn waiters_for_a_foreign_name_leave_and_make_room_in_their_other_queues() {
    let mut story = Story::at_version_3();
    story.grants(0, acquire(ALICE, "us/db"));
    story.does_many(0, &acquire_many(BOB, &["eu/db", "us/db", "us/free"]).wait_ms(9_000)).unwrap();
    story.queues(0, acquire(CAROL, "us/free").wait_ms(9_000));
    story.queues(0, acquire(ALICE, "eu/db").owner("other").wait_ms(9_000));
    own_only_eu(&mut story, 10);
    assert_eq!(story.so_far().wait_ends_of(BOB), [(10, Cause::WrongCluster); 3]);
    assert_eq!(story.so_far().wait_ends_of(CAROL), [(10, Cause::WrongCluster)]);
    assert_eq!(story.names(), ["eu/db", "us/db"]);
    assert_eq!(story.holders("eu/db"), ["other"]);
    assert_eq!(story.refuses(10, hand_over(ALICE, "us/db", "bob")), wrong_cluster("us/db"));
}

#[test]
fn a_grant_that_is_taken_back_does_not_return_to_a_foreign_queue() {
    for is_many in [false, true] {
        let mut story = Story::at_version_3();
        story.grants(0, acquire(ALICE, "us/db"));
        match is_many {
            true => drop(story.does_many(0, &acquire_many(BOB, &["us/db", "eu/db"]).wait_ms(9_000)).unwrap()),
            false => drop(story.queues(0, acquire(BOB, "us/db").wait_ms(9_000))),
        }
        story.releases(0, release(ALICE, "us/db"));
        let fence = story.lock("us/db").holders[0].fence;
        own_only_eu(&mut story, 0);
        story.leader_does(10, unclaim("us/db", fence)).unwrap();
        assert_eq!(story.so_far().wait_ends_of(BOB)[0], (10, Cause::WrongCluster));
        story.tick(5_000);
        assert!(story.names().is_empty());
    }
}

#[test]
fn a_foreign_lock_stays_in_use_for_its_delay_and_its_period() {
    let mut story = Story::at_version_3();
    story.grants(0, acquire(ALICE, "us/delayed").ttl_ms(1_000).delay_ms(2_000));
    story.grants(0, acquire(BOB, "us/once").once_ms(5_000));
    story.does(0, &release(BOB, "us/once").done()).unwrap();
    own_only_eu(&mut story, 0);
    for (at_ms, left) in [(2_999, 2), (3_000, 1), (5_000, 0)] {
        story.tick(at_ms);
        assert_eq!(foreign_locks(&story).len(), left, "at {at_ms}");
    }
}

#[test]
fn a_prefix_change_can_raise_the_fence_counter_but_never_lowers_it() {
    let mut story = Story::at_version_3();
    let steps = [(5_000, 5_001), (7, 5_002), (u64::MAX, FENCES_ABOVE_MAX + 1)];
    for (revision, (above, next)) in (0..).zip(steps) {
        story.leader_does(0, own(revision, "*", above)).unwrap();
        assert_eq!(story.grants(0, acquire(ALICE, &revision.to_string())).fence, Fence(next));
    }
}

#[test]
fn prefixes_change_by_compare_and_set_and_a_retry_succeeds() {
    let mut story = Story::at_version_3();
    own_only_eu(&mut story, 0);
    own_only_eu(&mut story, 0);
    for stale in [own(0, "us/", 99), own(2, "eu/", 99), own(u64::MAX, "eu/", 99)] {
        assert_eq!(story.leader_does(0, stale), Err(Rejection::PrefixesChanged { current: 1 }));
    }
    assert_eq!((story.table.prefixes().revision, story.table.last_fence()), (1, 0));
}

#[test]
fn a_reseeded_cluster_keeps_its_prefixes() {
    let mut story = Story::at_version_3();
    own_only_eu(&mut story, 0);
    let mut table = story.table.clone();
    let reseed =
        Reseed { cluster: ClusterId(2), since_unix_ms: 0, last_known_fence: None, holds: Holds::Kept };
    table.reseed(&reseed).unwrap();
    assert_eq!(table.prefixes(), story.table.prefixes());
}
