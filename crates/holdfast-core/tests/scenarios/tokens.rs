//! A token identifies one attempt: every call can be retried, and never affects another client's hold.

use holdfast_core::{AttemptState, Cause, Rejection, TOMBSTONE_TTL_MS};

use crate::action::{ALICE, Action, BOB, CAROL, abandon, acquire, release, renew};
use crate::scenario::Scenario;

#[test]
fn a_retried_acquire_gets_the_same_grant_and_resets_the_ttl() {
    let mut scenario = Scenario::default();
    let first = scenario.grants(0, acquire(ALICE, "db").ttl_ms(10_000).metadata(r#"{"job":7}"#));
    let again =
        scenario.grants(4_000, acquire(ALICE, "db").ttl_ms(10_000).metadata(r#"{"job":7}"#).through(2));
    assert_eq!(again, first);
    assert!(scenario.tick(13_999).is_empty());
    assert_eq!(scenario.tick(14_000).hold_ends_of(ALICE).len(), 1);
}

#[test]
fn a_retried_acquire_never_shortens_a_lease_that_a_renewal_has_extended() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000));
    scenario.renews(500, renew(ALICE, "db").ttl_ms(60_000));
    assert_eq!(scenario.grants(600, acquire(ALICE, "db").ttl_ms(1_000)).expires_in_ms, 60_000);
}

#[test]
fn a_retried_acquire_finds_the_same_queue_position_and_later_the_grant() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(10_000));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(10_000));
    assert_eq!(scenario.queues(100, acquire(BOB, "db").wait_ms(10_000).through(3)), 1);
    assert_eq!(scenario.lock("db").queue_length, 2);
    scenario.releases(200, release(ALICE, "db"));
    let fence = scenario.so_far().grant_to(BOB).fence;
    assert_eq!(scenario.grants(300, acquire(BOB, "db").wait_ms(10_000)).fence, fence);
    assert_eq!(scenario.table.last_fence(), 2);
}

#[test]
fn an_acquire_after_the_hold_has_ended_reports_the_cause() {
    type End = fn(&mut Scenario);
    let ends: [(End, Rejection); 3] = [
        (|scenario| assert!(!scenario.tick(1_000).is_empty()), Rejection::LeaseExpired),
        (
            |scenario| assert!(scenario.releases(900, release(ALICE, "db")).is_some()),
            Rejection::LeaseReleased,
        ),
        (|scenario| scenario.abandons(900, abandon(ALICE, "db")), Rejection::LeaseReleased),
    ];
    for (end, rejection) in ends {
        let mut scenario = Scenario::default();
        scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000));
        end(&mut scenario);
        // The token is rejected whether or not the lock is free.
        assert_eq!(scenario.refuses(1_000, acquire(ALICE, "db").ttl_ms(1_000)), rejection);
        assert_eq!(scenario.refuses(1_000, renew(ALICE, "db")), rejection);
        scenario.grants(2_000, acquire(BOB, "db"));
        assert_eq!(scenario.refuses(2_000, acquire(ALICE, "db").ttl_ms(1_000).wait_ms(9_000)), rejection);
    }
}

#[test]
fn a_tombstone_is_kept_for_more_than_a_minute_and_then_forgotten() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000));
    scenario.tick(1_000);
    let last = 1_000 + TOMBSTONE_TTL_MS - 1;
    assert!(last > 61_000);
    assert_eq!(scenario.refuses(last, renew(ALICE, "db")), Rejection::LeaseExpired);
    assert_eq!(scenario.attempt_state(&acquire(ALICE, "db"), "db"), AttemptState::Ended(Cause::Expired));
    assert_eq!(scenario.refuses(last + 1, renew(ALICE, "db")), Rejection::NotHolder);
    assert_eq!(scenario.attempt_state(&acquire(ALICE, "db"), "db"), AttemptState::Unknown);
    scenario.grants(last + 1, acquire(ALICE, "db"));
}

/// Expired tombstones are invisible at once, although they are pruned in batches.
#[test]
fn ten_thousand_tombstones_all_expire_on_time() {
    let mut scenario = Scenario::default();
    let attempt = |n: u64| acquire(ALICE, "db").token(&format!("attempt {n}"));
    for n in 0..10_000 {
        scenario.do_together(n / 100, &[attempt(n), release(ALICE, "db").token(&format!("attempt {n}"))]);
    }
    assert_eq!(scenario.refuses(TOMBSTONE_TTL_MS + 98, attempt(9_999)), Rejection::LeaseReleased);
    for n in [0, 5_000, 9_999] {
        scenario.leap(TOMBSTONE_TTL_MS + 99);
        assert_eq!(scenario.attempt_state(&attempt(n), "db"), AttemptState::Unknown);
    }
    scenario.grants(TOMBSTONE_TTL_MS + 99, attempt(9_999));
}

/// After a wait has ended, the same token starts a new attempt at the back of the queue.
#[test]
fn a_timed_out_or_abandoned_wait_leaves_no_tombstone() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(100));
    scenario.tick(100);
    assert_eq!(scenario.refuses(100, release(BOB, "db")), Rejection::NotHolder);
    scenario.queues(100, acquire(CAROL, "db").wait_ms(9_000));
    assert_eq!(scenario.queues(100, acquire(BOB, "db").wait_ms(9_000)), 2);
    scenario.abandons(200, abandon(BOB, "db"));
    assert_eq!(scenario.queues(300, acquire(BOB, "db").wait_ms(9_000)), 2);
}

#[test]
fn an_attempt_released_while_it_waited_is_remembered() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(9_000));
    assert_eq!(scenario.releases(100, release(BOB, "db")), None);
    assert_eq!(scenario.releases(200, release(BOB, "db")), None);
    assert_eq!(scenario.refuses(300, acquire(BOB, "db").wait_ms(9_000)), Rejection::LeaseReleased);
    assert_eq!(scenario.refuses(300, renew(BOB, "db")), Rejection::NotHolder, "it has never held the lock");
}

#[test]
fn a_retry_may_specify_the_original_ttl_or_that_of_the_last_renewal() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000));
    scenario.renews(0, renew(ALICE, "db").ttl_ms(2_000));
    for ttl_ms in [1_000, 2_000] {
        let grant = scenario.grants(500, acquire(ALICE, "db").ttl_ms(ttl_ms));
        assert_eq!((grant.fence.0, grant.expires_in_ms), (1, 2_000));
    }
    assert_eq!(scenario.refuses(500, acquire(ALICE, "db").ttl_ms(3_000)), Rejection::TokenConflict);
}

#[test]
fn a_token_in_use_with_other_parameters_is_a_conflict_and_changes_nothing() {
    let changed: [fn(Action) -> Action; 3] = [
        |action| action.owner("mallory"),
        |action| action.ttl_ms(29_999),
        |action| action.metadata(r#"{"a":1}"#),
    ];
    for change in changed {
        let mut scenario = Scenario::default();
        scenario.grants(0, acquire(ALICE, "db"));
        scenario.queues(0, acquire(BOB, "db").wait_ms(9_000));
        assert_eq!(scenario.refuses(5_000, change(acquire(ALICE, "db"))), Rejection::TokenConflict);
        assert_eq!(
            scenario.refuses(5_000, change(acquire(BOB, "db").wait_ms(9_000))),
            Rejection::TokenConflict
        );
        assert_eq!(scenario.lock("db").holders[0].expires_in_ms, 25_000);
        assert_eq!(scenario.tick(9_000).wait_ends_of(BOB).len(), 1);
    }
}

#[test]
fn a_retry_with_a_different_wait_is_not_a_token_conflict() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.grants(0, acquire(ALICE, "db").wait_ms(5_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(9_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(5_000));
}

#[test]
fn an_ended_token_reports_its_end_before_any_conflict() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.releases(1, release(ALICE, "db"));
    assert_eq!(scenario.refuses(2, acquire(ALICE, "db").ttl_ms(777)), Rejection::LeaseReleased);
}

#[test]
fn the_same_token_on_another_lock_is_another_attempt() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000));
    scenario.grants(0, acquire(ALICE, "web").ttl_ms(2_000));
    scenario.releases(1, release(ALICE, "db"));
    assert_eq!(scenario.holder("web").as_deref(), Some("alice"));
    scenario.renews(2, renew(ALICE, "web"));
}

#[test]
fn a_retried_release_succeeds_and_changes_nothing() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(0, acquire(ALICE, "db")).fence;
    assert_eq!(scenario.releases(1, release(ALICE, "db")), Some(fence));
    assert_eq!(scenario.releases(2, release(ALICE, "db")), Some(fence));
    scenario.grants(3, acquire(BOB, "db"));
    assert_eq!(scenario.releases(4, release(ALICE, "db")), Some(fence));
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
    assert_eq!(scenario.so_far().hold_ends_of(ALICE).len(), 1);
}

/// Only the token ends a hold. Knowing its owner or its fence is not enough.
#[test]
fn another_token_cannot_release_renew_or_abandon_a_hold() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(BOB, "db").token("an old one"));
    scenario.releases(0, release(BOB, "db").token("an old one"));
    scenario.grants(0, acquire(ALICE, "db").token("a secret"));
    for guess in ["alice", "a secre", "a secret ", "A SECRET", "an old one"] {
        assert!(scenario.does(1, &renew(BOB, "db").token(guess).owner("alice")).is_err());
        drop(scenario.does(1, &release(BOB, "db").token(guess).owner("alice")));
        let call = scenario.last_call_of(&acquire(ALICE, "db").token("a secret"));
        scenario.abandons(1, abandon(BOB, "db").token(guess).call(call));
    }
    assert_eq!(scenario.holder("db").as_deref(), Some("alice"));
    assert_eq!(scenario.lock("db").holders[0].expires_in_ms, 29_999);
}

#[test]
fn each_way_of_not_holding_a_lock_has_its_own_rejection() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "expired").ttl_ms(100));
    scenario.grants(0, acquire(ALICE, "released").ttl_ms(100));
    scenario.releases(0, release(ALICE, "released"));
    scenario.grants(200, acquire(BOB, "busy"));
    assert!(matches!(scenario.refuses(200, acquire(ALICE, "busy")), Rejection::Held { .. }));
    assert_eq!(scenario.refuses(200, renew(ALICE, "busy")), Rejection::NotHolder);
    assert_eq!(scenario.refuses(200, release(ALICE, "busy")), Rejection::NotHolder);
    assert_eq!(scenario.refuses(200, renew(ALICE, "never used")), Rejection::NotHolder);
    assert_eq!(scenario.refuses(200, release(ALICE, "never used")), Rejection::NotHolder);
    assert_eq!(scenario.refuses(200, renew(ALICE, "expired")), Rejection::LeaseExpired);
    assert_eq!(scenario.refuses(200, release(ALICE, "expired")), Rejection::LeaseExpired);
    assert_eq!(scenario.refuses(200, renew(ALICE, "released")), Rejection::LeaseReleased);
}

/// Late, repeated and unknown calls after a take-over, on many locks: each is answered, and nothing breaks.
#[test]
fn late_calls_of_an_expired_holder_do_not_affect_the_new_holder() {
    let mut scenario = Scenario::default();
    let names: Vec<_> = (0..50).map(|n| format!("lock {n}")).collect();
    for name in &names {
        scenario.grants(0, acquire(ALICE, name).ttl_ms(1_000));
    }
    for name in &names {
        scenario.grants(1_000, acquire(BOB, name));
    }
    for name in names.iter().chain(&names) {
        assert_eq!(scenario.refuses(2_000, release(ALICE, name)), Rejection::LeaseExpired);
        assert_eq!(scenario.refuses(2_000, renew(ALICE, name)), Rejection::LeaseExpired);
        assert_eq!(scenario.refuses(2_000, release(CAROL, name)), Rejection::NotHolder);
        assert_eq!(scenario.refuses(2_000, renew(CAROL, name)), Rejection::NotHolder);
        scenario.abandons(2_000, abandon(ALICE, name));
        let call = scenario.last_call_of(&acquire(ALICE, name));
        scenario.abandons(2_000, abandon(CAROL, name).call(call));
    }
    assert!(names.iter().all(|name| scenario.holder(name).as_deref() == Some("bob")));
}

#[test]
fn attempt_state_goes_from_unknown_to_queued_held_and_ended() {
    let mut scenario = Scenario::default();
    let attempt = acquire(BOB, "db").wait_ms(9_000);
    assert_eq!(scenario.attempt_state(&attempt, "db"), AttemptState::Unknown);
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, attempt.clone());
    assert_eq!(scenario.attempt_state(&attempt, "db"), AttemptState::Queued);
    scenario.releases(1, release(ALICE, "db"));
    assert!(
        matches!(scenario.attempt_state(&attempt, "db"), AttemptState::Held(grant) if grant.fence.0 == 2)
    );
    scenario.releases(2, release(BOB, "db"));
    assert_eq!(scenario.attempt_state(&attempt, "db"), AttemptState::Ended(Cause::Released));
}

#[test]
fn a_release_needs_the_whole_key_of_the_hold() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    let mut key = release(ALICE, "db").key();
    key.0[15] ^= 1;
    let lock = holdfast_core::LockName::new("db").unwrap();
    assert_eq!(scenario.leader_does(1, holdfast_core::Op::Release { lock, key }), Err(Rejection::NotHolder));
}
