//! A client retries with the token of a grant that it never received.

use holdfast_core::{CommandOutput, Rejection};

use crate::action::{ALICE, BOB, CAROL, abandon, acquire, release};
use crate::many_action::{acquire_many, release_many};
use crate::scenario::Scenario;

fn bob_misses_his_grant(mut scenario: Scenario) -> Scenario {
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(9_000));
    scenario.releases(10, release(ALICE, "db"));
    scenario.abandons(20, abandon(BOB, "db"));
    scenario
}

#[test]
fn a_waiter_that_missed_its_grant_acquires_again_from_version_2_on() {
    let mut scenario = bob_misses_his_grant(Scenario::default());
    assert_eq!(scenario.refuses(30, acquire(BOB, "db")), Rejection::LeaseReleased);
    let mut scenario = bob_misses_his_grant(Scenario::at_version_2());
    let missed = scenario.so_far().grant_to(BOB).fence;
    assert!(scenario.grants(30, acquire(BOB, "db")).fence > missed);
}

#[test]
fn a_late_abandon_of_the_first_call_does_not_end_the_second_wait() {
    let mut scenario = bob_misses_his_grant(Scenario::at_version_2());
    let first = scenario.last_call_of(&acquire(BOB, "db"));
    scenario.grants(30, acquire(CAROL, "db"));
    scenario.queues(40, acquire(BOB, "db").wait_ms(9_000));
    scenario.abandons(50, abandon(BOB, "db").call(first));
    assert_eq!(scenario.queue("db"), ["bob"]);
}

#[test]
fn a_release_of_a_missed_grant_is_final() {
    let mut scenario = bob_misses_his_grant(Scenario::at_version_2());
    scenario.releases(30, release(BOB, "db"));
    assert_eq!(scenario.refuses(40, acquire(BOB, "db")), Rejection::LeaseReleased);
}

#[test]
fn an_abandoned_grant_of_many_can_be_acquired_again_until_released() {
    let (mut scenario, both) = (Scenario::at_version_2(), acquire_many(BOB, &["a", "b"]));
    for at_ms in [0, 10] {
        assert!(matches!(scenario.does_many(at_ms, &both), Ok(CommandOutput::GrantedMany(_))));
        scenario.abandons(at_ms, abandon(BOB, "a"));
        assert_eq!(scenario.holder("b"), None);
    }
    scenario.does_many(20, &release_many(BOB)).unwrap();
    assert!(
        matches!(scenario.does_many(30, &both), Err(Rejection::Of { why, .. }) if *why == Rejection::LeaseReleased)
    );
}
