//! Deadlock detection neither checks nor follows a campaign's wait.

use holdfast_core::{ClusterVersion, Rejection};

use crate::action::{ALICE, Action, BOB, CAROL, Person, acquire, campaign, open_session, release, unclaim};
use crate::scenario::Scenario;

const WAIT_MS: u64 = 60_000;

fn stand_by(who: Person, election: &str) -> Action {
    campaign(who, election).wait_ms(WAIT_MS)
}

fn wait_for(who: Person, lock: &str) -> Action {
    acquire(who, lock).wait_ms(WAIT_MS)
}

/// Alice leads `a`, and Bob leads `b`.
fn two_leaders() -> Scenario {
    let mut scenario = Scenario::at_version(ClusterVersion::CAMPAIGNS);
    scenario.grants(0, campaign(ALICE, "a"));
    scenario.grants(0, campaign(BOB, "b"));
    scenario
}

#[track_caller]
fn assert_deadlock(rejection: Rejection) {
    assert!(matches!(rejection, Rejection::Deadlock { .. }), "{rejection:?}");
}

#[test]
fn two_leaders_stand_by_for_each_other_and_take_over() {
    let mut scenario = two_leaders();
    scenario.queues(0, stand_by(ALICE, "b"));
    scenario.queues(0, stand_by(BOB, "a"));
    scenario.releases(10, release(ALICE, "a"));
    assert_eq!(scenario.holder("a").as_deref(), Some("bob"));
}

#[test]
fn a_cycle_through_a_campaign_is_accepted_in_either_order_and_after_a_snapshot() {
    for (first, second) in
        [(stand_by(ALICE, "b"), wait_for(BOB, "a")), (wait_for(BOB, "a"), stand_by(ALICE, "b"))]
    {
        let mut scenario = two_leaders();
        scenario.queues(0, first);
        scenario.reload();
        scenario.queues(0, second);
    }
}

#[test]
fn a_campaign_does_not_block_its_session() {
    let mut scenario = Scenario::at_version(ClusterVersion::CAMPAIGNS);
    let [alice, bob] = [ALICE, BOB].map(|who| scenario.keeps(0, open_session(who, 60_000)).id);
    scenario.grants(0, acquire(ALICE, "db").session(alice));
    scenario.grants(0, campaign(BOB, "b").session(bob));
    scenario.queues(0, stand_by(ALICE, "b").session(alice));
    scenario.queues(0, wait_for(BOB, "db").session(bob));
}

#[test]
fn a_deadlock_between_the_locks_of_leaders_and_standbys_is_still_rejected() {
    let mut scenario = two_leaders();
    scenario.queues(0, stand_by(ALICE, "b"));
    scenario.queues(0, stand_by(BOB, "a"));
    scenario.grants(0, acquire(ALICE, "x"));
    scenario.grants(0, acquire(BOB, "y"));
    scenario.queues(0, wait_for(ALICE, "y"));
    assert_deadlock(scenario.refuses(0, wait_for(BOB, "x")));
}

#[test]
fn once_makes_no_difference_to_deadlock_detection() {
    let mut scenario = two_leaders();
    scenario.queues(0, wait_for(ALICE, "b").once_ms(1_000));
    assert_deadlock(scenario.refuses(0, wait_for(BOB, "a").once_ms(1_000)));
    scenario.queues(0, stand_by(BOB, "a").once_ms(1_000));
}

#[test]
fn a_campaigns_resend_marks_its_waiter_and_a_plain_resend_keeps_the_mark() {
    let mut scenario = two_leaders();
    scenario.queues(0, wait_for(ALICE, "b"));
    scenario.queues(0, wait_for(CAROL, "b"));
    assert_deadlock(scenario.refuses(0, wait_for(BOB, "a")));
    assert_eq!(scenario.queues(10, stand_by(ALICE, "b")), 1);
    assert_eq!(scenario.queues(20, wait_for(ALICE, "b")), 1);
    assert_eq!(scenario.table.check_derived_state(), Ok(()));
    scenario.queues(30, wait_for(BOB, "a"));
}

#[test]
fn a_leader_can_repeat_its_request_as_a_campaign_or_an_acquire() {
    let mut scenario = two_leaders();
    scenario.grants(0, acquire(ALICE, "a"));
    let fence = scenario.grants(0, acquire(CAROL, "c")).fence;
    assert_eq!(scenario.grants(0, campaign(CAROL, "c")).fence, fence);
}

#[test]
fn a_campaign_keeps_its_mark_when_its_grant_is_taken_back_after_a_snapshot() {
    let mut scenario = two_leaders();
    scenario.queues(0, stand_by(ALICE, "b"));
    scenario.queues(0, stand_by(CAROL, "b"));
    scenario.releases(10, release(BOB, "b"));
    let unclaimed = scenario.lock("b").holders[0].fence;
    scenario.reload();
    scenario.leader_does(20, unclaim("b", unclaimed)).unwrap();
    // Alice's node sends a heartbeat, so that her wait counts again.
    scenario.tick(1_000);
    assert_eq!((scenario.holders("b"), scenario.queue("b")), (vec!["carol".into()], vec!["alice".into()]));
    scenario.queues(1_000, wait_for(CAROL, "a"));
}
