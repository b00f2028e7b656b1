//! A client retries with the token of a grant that it never received.

use holdfast_core::{CommandOutput, Rejection};

use crate::action::{ALICE, BOB, CAROL, abandon, acquire, release};
use crate::many_action::{acquire_many, release_many};
use crate::story::Story;

fn bob_misses_his_grant(mut story: Story) -> Story {
    story.grants(0, acquire(ALICE, "db"));
    story.queues(0, acquire(BOB, "db").wait_ms(9_000));
    story.releases(10, release(ALICE, "db"));
    story.abandons(20, abandon(BOB, "db"));
    story
}

#[test]
fn a_waiter_that_missed_its_grant_acquires_again_from_version_2_on() {
    let mut story = bob_misses_his_grant(Story::default());
    assert_eq!(story.refuses(30, acquire(BOB, "db")), Rejection::LeaseReleased);
    let mut story = bob_misses_his_grant(Story::at_version_2());
    let missed = story.so_far().grant_to(BOB).fence;
    assert!(story.grants(30, acquire(BOB, "db")).fence > missed);
}

#[test]
fn a_late_abandon_of_the_first_call_does_not_end_the_second_wait() {
    let mut story = bob_misses_his_grant(Story::at_version_2());
    let first = story.last_call_of(&acquire(BOB, "db"));
    story.grants(30, acquire(CAROL, "db"));
    story.queues(40, acquire(BOB, "db").wait_ms(9_000));
    story.abandons(50, abandon(BOB, "db").call(first));
    assert_eq!(story.queue("db"), ["bob"]);
}

#[test]
fn a_release_of_a_missed_grant_is_final() {
    let mut story = bob_misses_his_grant(Story::at_version_2());
    story.releases(30, release(BOB, "db"));
    assert_eq!(story.refuses(40, acquire(BOB, "db")), Rejection::LeaseReleased);
}

#[test]
fn an_abandoned_grant_of_many_can_be_acquired_again_until_released() {
    let (mut story, both) = (Story::at_version_2(), acquire_many(BOB, &["a", "b"]));
    for at_ms in [0, 10] {
        assert!(matches!(story.does_many(at_ms, &both), Ok(CommandOutput::GrantedMany(_))));
        story.abandons(at_ms, abandon(BOB, "a"));
        assert_eq!(story.holder("b"), None);
    }
    story.does_many(20, &release_many(BOB)).unwrap();
    assert!(
        matches!(story.does_many(30, &both), Err(Rejection::Of { why, .. }) if *why == Rejection::LeaseReleased)
    );
}
