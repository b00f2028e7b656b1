//! Hold options: the delay after a loss, and the minimum and maximum hold.

use holdfast_core::{AttemptState, Cause, CommandOutput, Fence, Rejection};

use crate::action::{ALICE, BOB, CAROL, DAVE, acquire, hand_over, open_session, proclaim, release, renew};
use crate::scenario::Scenario;

fn later(fence: Fence, effective_in_ms: u64) -> CommandOutput {
    CommandOutput::ReleasedWithOptions { fence, effective_in_ms, is_done: false }
}

#[test]
fn a_lost_holders_delay_blocks_all_grants() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000).delay_ms(3_000));
    scenario.queues(500, acquire(BOB, "db").wait_ms(60_000));
    scenario.queues(600, acquire(CAROL, "db").wait_ms(60_000));
    assert_eq!(scenario.tick(3_999).grants(), []);
    assert_eq!((scenario.holder("db"), scenario.lock("db").delay_ms), (None, Some(1)));
    let then = scenario.tick(4_000);
    assert_eq!(then.grant_to(BOB).at_ms, 4_000);
    assert_eq!((scenario.queue("db"), scenario.lock("db").delay_ms), (vec!["carol".into()], None));
}

#[test]
fn a_try_during_a_delay_reports_the_delay() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000).delay_ms(3_000));
    scenario.tick(1_000);
    let told = Rejection::Delayed { holder: None, queue_length: 0, delay_ms: 2_500 };
    assert_eq!(scenario.refuses(1_500, acquire(BOB, "db")), told);
    // The delay also blocks the previous holder.
    assert_eq!(scenario.refuses(1_500, acquire(ALICE, "db").token("another")), told);
    assert_eq!(scenario.names(), ["db"]);
    scenario.tick(4_000);
    assert_eq!(scenario.names(), [""; 0]);
    scenario.grants(4_000, acquire(BOB, "db"));
}

#[test]
fn a_waiter_that_stops_waiting_during_a_lock_delay_is_told_the_delay_and_leaves() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000).delay_ms(3_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    scenario.tick(2_000);
    let told = Rejection::Delayed { holder: None, queue_length: 0, delay_ms: 2_000 };
    assert_eq!(scenario.refuses(2_000, acquire(BOB, "db")), told);
    assert_eq!(scenario.tick(5_000).grants(), []);
}

#[test]
fn a_release_starts_no_delay() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").delay_ms(300_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000).delay_ms(300_000));
    scenario.releases(10, release(ALICE, "db"));
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
    scenario.queues(20, acquire(CAROL, "db").wait_ms(60_000));
    scenario.does(30, &hand_over(BOB, "db", "carol")).unwrap();
    assert_eq!(scenario.holder("db").as_deref(), Some("carol"));
}

/// Only the lost holder's delay applies.
#[test]
fn without_a_lock_delay_an_expiry_grants_the_next_waiter_immediately() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000).delay_ms(5_000));
    assert_eq!(scenario.tick(1_000).grant_to(BOB).at_ms, 1_000);
}

#[test]
fn a_lock_delay_blocks_new_readers_and_the_longest_delay_applies() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").shared().ttl_ms(1_000).delay_ms(5_000));
    scenario.grants(0, acquire(BOB, "db").shared().ttl_ms(2_000).delay_ms(1_000));
    scenario.grants(0, acquire(CAROL, "db").shared().ttl_ms(60_000));
    scenario.tick(2_000);
    let told = scenario.refuses(2_000, acquire(DAVE, "db").shared());
    let Rejection::Delayed { holder: Some(holder), delay_ms: 4_000, .. } = told else { panic!("{told:?}") };
    assert_eq!(holder.owner.as_str(), "carol");
    scenario.renews(2_500, renew(CAROL, "db"));
    scenario.queues(2_500, acquire(DAVE, "db").shared().wait_ms(60_000));
    assert_eq!(scenario.tick(6_000).grant_to(DAVE).at_ms, 6_000);
}

#[test]
fn an_expired_session_starts_the_delay_and_an_ended_one_does_not() {
    let mut scenario = Scenario::default();
    for (lock, ends) in [("lost", false), ("ended", true)] {
        let now = scenario.table.now().0;
        let session = scenario.keeps(now, open_session(ALICE, 1_000)).id;
        scenario.grants(now, acquire(ALICE, lock).session(session).delay_ms(60_000));
        if ends {
            scenario.leader_does(now, crate::action::end_session(ALICE, session)).unwrap();
        }
        scenario.tick(now + 1_000);
        assert_eq!(scenario.lock(lock).delay_ms.is_some(), !ends, "{lock}");
        scenario.tick(now + 100_000); // The token of the session is forgotten.
    }
}

#[test]
fn an_unused_limit_is_dropped_during_a_delay() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").permits(1, 5).ttl_ms(1_000).delay_ms(3_000));
    scenario.tick(1_000);
    assert_eq!(scenario.lock("db").limit, None);
    scenario.queues(1_000, acquire(BOB, "db").permits(2, 2).wait_ms(60_000));
    assert_eq!(scenario.tick(4_000).grant_to(BOB).at_ms, 4_000);
    assert_eq!(scenario.lock("db").limit, Some(2));
}

#[test]
fn an_early_release_takes_effect_after_the_minimum_hold() {
    for ttl_ms in [1_000, 60_000] {
        let mut scenario = Scenario::default();
        let fence = scenario.grants(0, acquire(ALICE, "db").ttl_ms(ttl_ms).min_hold_ms(5_000)).fence;
        scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
        assert_eq!(scenario.does(500, &release(ALICE, "db")), Ok(later(fence, 4_500)));
        let holder = &scenario.lock("db").holders[0];
        assert_eq!((holder.is_releasing, holder.expires_in_ms), (true, 4_500));
        // A retry returns the same result.
        assert_eq!(scenario.does(4_000, &release(ALICE, "db")), Ok(later(fence, 1_000)));
        let then = scenario.tick(5_000);
        assert_eq!(then.hold_ends_of(ALICE), [(5_000, fence, Cause::Released)]);
        assert_eq!(then.grant_to(BOB).at_ms, 5_000);
        assert_eq!(scenario.releases(5_001, release(ALICE, "db")), Some(fence));
    }
}

#[test]
fn a_minimum_hold_delays_no_late_release_and_no_expiry() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").min_hold_ms(5_000));
    scenario.releases(5_000, release(ALICE, "db"));
    assert_eq!(scenario.holder("db"), None);
    scenario.grants(5_000, acquire(BOB, "db").ttl_ms(1_000).min_hold_ms(5_000));
    assert_eq!(scenario.tick(6_000).hold_ends_of(BOB).len(), 1);
}

#[test]
fn a_hold_released_within_its_minimum_hold_can_no_longer_be_used() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").min_hold_ms(5_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    scenario.does(500, &release(ALICE, "db")).unwrap();
    let mine = || acquire(ALICE, "db").min_hold_ms(5_000);
    for action in [mine(), renew(ALICE, "db"), proclaim(ALICE, "db", "1"), hand_over(ALICE, "db", "bob")] {
        assert_eq!(scenario.refuses(600, action), Rejection::LeaseReleased);
    }
    assert_eq!(scenario.attempt_state(&mine(), "db"), AttemptState::Ended(Cause::Released));
    assert_eq!(scenario.holder("db").as_deref(), Some("alice"));
}

/// A released hold ends by itself, so waiting for it is not a deadlock.
#[test]
fn a_hold_released_within_its_minimum_hold_does_not_complete_a_deadlock_cycle() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "a").min_hold_ms(5_000));
    scenario.grants(0, acquire(BOB, "b"));
    scenario.does(10, &release(ALICE, "a")).unwrap();
    scenario.queues(20, acquire(ALICE, "b").wait_ms(60_000));
    scenario.queues(20, acquire(BOB, "a").wait_ms(60_000));
}

#[test]
fn the_end_of_a_session_does_not_shorten_a_minimum_hold() {
    let mut scenario = Scenario::default();
    let session = scenario.keeps(0, open_session(ALICE, 1_000)).id;
    let fence = scenario.grants(0, acquire(ALICE, "db").session(session).min_hold_ms(5_000)).fence;
    assert_eq!(scenario.does(500, &release(ALICE, "db")), Ok(later(fence, 4_500)));
    assert_eq!(scenario.kept_by(session), (vec![], vec![]));
    scenario.tick(4_999);
    assert_eq!(scenario.holder("db").as_deref(), Some("alice"));
    assert_eq!(scenario.tick(5_000).hold_ends_of(ALICE), [(5_000, fence, Cause::Released)]);
}

#[test]
fn renewals_do_not_pass_the_maximum_hold() {
    let mut scenario = Scenario::default();
    let grant = scenario.grants(0, acquire(ALICE, "db").ttl_ms(2_000).max_hold_ms(5_000));
    assert_eq!((grant.expires_in_ms, grant.max_left_ms), (2_000, Some(5_000)));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    let grant = scenario.renews(1_500, renew(ALICE, "db"));
    assert_eq!((grant.expires_in_ms, grant.max_left_ms), (2_000, Some(3_500)));
    let grant = scenario.renews(3_000, renew(ALICE, "db").ttl_ms(60_000));
    assert_eq!((grant.ttl.ms(), grant.expires_in_ms, grant.max_left_ms), (60_000, 2_000, Some(2_000)));
    assert_eq!(scenario.lock("db").holders[0].max_left_ms, Some(2_000));
    assert_eq!(scenario.tick(4_999).grants(), []);
    let then = scenario.tick(5_000);
    assert_eq!(then.hold_ends_of(ALICE), [(5_000, grant.fence, Cause::Expired)]);
    assert_eq!(then.grant_to(BOB).at_ms, 5_000);
    assert_eq!(scenario.refuses(5_001, renew(ALICE, "db")), Rejection::LeaseExpired);
}

#[test]
fn the_maximum_hold_starts_at_the_grant_and_cuts_the_first_lease() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(BOB, "db").ttl_ms(3_000));
    scenario.queues(0, acquire(ALICE, "db").wait_ms(60_000).max_hold_ms(1_000));
    let fence = scenario.tick(3_000).grant_to(ALICE).fence;
    assert_eq!(scenario.lock("db").holders[0].expires_in_ms, 1_000);
    assert_eq!(scenario.tick(4_000).hold_ends_of(ALICE), [(4_000, fence, Cause::Expired)]);
}

#[test]
fn a_session_does_not_extend_a_maximum_hold() {
    let mut scenario = Scenario::default();
    let session = scenario.keeps(0, open_session(ALICE, 60_000)).id;
    let grant = scenario.grants(0, acquire(ALICE, "db").session(session).max_hold_ms(5_000).delay_ms(1_000));
    assert_eq!((grant.expires_in_ms, grant.max_left_ms), (5_000, Some(5_000)));
    let then = scenario.tick(5_000);
    assert_eq!(then.hold_ends_of(ALICE), [(5_000, grant.fence, Cause::Expired)]);
    assert_eq!((scenario.kept_by(session), scenario.lock("db").delay_ms), ((vec![], vec![]), Some(1_000)));
}

#[test]
fn a_repeated_acquire_must_name_the_same_options() {
    let mut scenario = Scenario::default();
    let asked = || acquire(ALICE, "db").delay_ms(10).min_hold_ms(20).max_hold_ms(30_000).once_ms(40_000);
    let fence = scenario.grants(0, asked()).fence;
    assert_eq!(scenario.grants(1, asked()).fence, fence);
    let waiting = || acquire(BOB, "db").wait_ms(60_000).delay_ms(10);
    assert_eq!((scenario.queues(2, waiting()), scenario.queues(3, waiting())), (1, 1));
    for other in [
        acquire(ALICE, "db"),
        asked().delay_ms(11),
        asked().min_hold_ms(21),
        asked().max_hold_ms(30_001),
        asked().once_ms(40_001),
        acquire(BOB, "db").wait_ms(60_000),
    ] {
        assert_eq!(scenario.refuses(4, other), Rejection::TokenConflict);
    }
}
