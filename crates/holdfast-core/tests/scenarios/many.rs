//! Many locks at once: all or none.

use holdfast_core::{AttemptState, Cause, CommandOutput, Fence, ManyGrant, Rejection};

use crate::action::{
    ALICE, Action, BOB, CAROL, DAVE, abandon, acquire, force_release, release, renew, set_limit, unclaim,
};
use crate::many_action::{ManyAction, acquire_many, release_many, renew_many};
use crate::scenario::Scenario;

const WAIT_MS: u64 = 60_000;

#[track_caller]
fn granted(scenario: &mut Scenario, at_ms: u64, action: ManyAction) -> ManyGrant {
    match scenario.does_many(at_ms, &action) {
        Ok(CommandOutput::GrantedMany(grant)) => grant,
        other => panic!("not granted: {other:?}\n{action:?}"),
    }
}

#[track_caller]
fn queued(scenario: &mut Scenario, at_ms: u64, action: ManyAction) {
    let outcome = scenario.does_many(at_ms, &action);
    assert!(matches!(outcome, Ok(CommandOutput::Queued { .. })), "not queued: {outcome:?}\n{action:?}");
}

#[track_caller]
fn refused(scenario: &mut Scenario, at_ms: u64, action: ManyAction) -> Rejection {
    scenario.does_many(at_ms, &action).expect_err("it is refused")
}

/// The lock of a rejection, and the inner rejection.
fn parts(rejection: Rejection) -> (String, Rejection) {
    match rejection {
        Rejection::Of { lock, why } => (lock.to_string(), *why),
        other => panic!("of no lock: {other:?}"),
    }
}

fn fences(grant: &ManyGrant) -> Vec<(&str, u64)> {
    grant.fences.iter().map(|(lock, fence)| (lock.as_str(), fence.0)).collect()
}

#[test]
fn all_locks_are_granted_in_one_entry_each_with_its_own_fence() {
    let mut scenario = Scenario::default();
    let grant = granted(&mut scenario, 0, acquire_many(ALICE, &["b", "a", "c"]).ttl_ms(1_000));
    assert_eq!(fences(&grant), [("b", 1), ("a", 2), ("c", 3)]);
    assert_eq!((grant.ttl.ms(), grant.expires_in_ms), (1_000, 1_000));
    let event_log = scenario.tick(1_000);
    assert_eq!(
        event_log
            .hold_ends_of(ALICE)
            .iter()
            .filter(|(at, _, cause)| (*at, *cause) == (1_000, Cause::Expired))
            .count(),
        3
    );
}

#[test]
fn one_busy_lock_leaves_the_others_alone_and_is_named() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(BOB, "b"));
    let (lock, why) = parts(refused(&mut scenario, 0, acquire_many(ALICE, &["a", "b"])));
    assert_eq!(lock, "b");
    let Rejection::Held { holder: Some(holder), queue_length: 0 } = why else { panic!("{why:?}") };
    assert_eq!(holder.owner.as_str(), "bob");
    assert_eq!(scenario.holder("a"), None);
    scenario.grants(0, acquire(CAROL, "a"));
}

#[test]
fn a_waiter_for_many_gets_nothing_until_the_last_lock_is_free() {
    let mut scenario = Scenario::default();
    let held = scenario.grants(0, acquire(BOB, "b"));
    scenario.grants(0, acquire(CAROL, "c"));
    queued(&mut scenario, 0, acquire_many(ALICE, &["a", "b", "c"]).wait_ms(WAIT_MS));
    assert_eq!(scenario.holder("a"), None);
    scenario.releases(1, release(BOB, "b"));
    assert_eq!((scenario.holder("a"), scenario.holder("b")), (None, None));
    scenario.releases(2, release(CAROL, "c"));
    for lock in ["a", "b", "c"] {
        assert_eq!(scenario.holder(lock).as_deref(), Some("alice"));
        assert!(scenario.lock(lock).holders[0].fence > held.fence);
    }
}

/// A later attempt does not overtake, even if its share fits.
#[test]
fn a_free_lock_is_reserved_for_a_waiter_for_many() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(BOB, "b"));
    queued(&mut scenario, 0, acquire_many(ALICE, &["a", "b"]).wait_ms(WAIT_MS));
    let why = scenario.refuses(0, acquire(CAROL, "a"));
    assert_eq!(why, Rejection::Held { holder: None, queue_length: 1 });
    scenario.queues(0, acquire(CAROL, "a").wait_ms(WAIT_MS));
    scenario.releases(1, release(BOB, "b"));
    assert_eq!((scenario.holder("a").as_deref(), scenario.queue("a")), (Some("alice"), vec!["carol".into()]));
    scenario.does_many(2, &release_many(ALICE)).unwrap();
    assert_eq!(scenario.holder("a").as_deref(), Some("carol"));
}

#[test]
fn acquires_of_many_in_opposite_orders_take_turns() {
    let mut scenario = Scenario::default();
    granted(&mut scenario, 0, acquire_many(CAROL, &["a", "b"]));
    queued(&mut scenario, 0, acquire_many(ALICE, &["a", "b"]).wait_ms(WAIT_MS));
    queued(&mut scenario, 0, acquire_many(BOB, &["b", "a"]).wait_ms(WAIT_MS));
    assert_eq!(
        (scenario.queue("a"), scenario.queue("b")),
        (scenario.queue("b"), vec!["alice".into(), "bob".into()])
    );
    scenario.does_many(1, &release_many(CAROL)).unwrap();
    scenario.does_many(2, &release_many(ALICE)).unwrap();
    assert_eq!(
        (scenario.holder("a").as_deref(), scenario.holder("b").as_deref()),
        (Some("bob"), Some("bob"))
    );
}

/// A grant of several locks advances all their queues.
#[test]
fn readers_behind_a_shared_grant_of_many_are_granted_with_it() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(BOB, "b"));
    queued(&mut scenario, 0, acquire_many(ALICE, &["a", "b"]).shared().wait_ms(WAIT_MS));
    scenario.queues(0, acquire(CAROL, "a").shared().wait_ms(WAIT_MS));
    scenario.releases(1, release(BOB, "b"));
    assert_eq!(scenario.holders("a"), ["alice", "carol"]);
}

#[test]
fn an_absent_waiter_for_many_reserves_nothing_until_it_is_back() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "b").ttl_ms(600_000));
    queued(&mut scenario, 0, acquire_many(BOB, &["a", "b"]).wait_ms(WAIT_MS));
    scenario.queues(0, acquire(CAROL, "a").wait_ms(WAIT_MS).ttl_ms(5_000));
    scenario.kill(2);
    scenario.tick(2_000);
    assert_eq!(scenario.holder("a").as_deref(), Some("carol"));
    scenario.releases(3_000, release(ALICE, "b"));
    scenario.tick(8_000);
    assert_eq!((scenario.holder("a"), scenario.holder("b")), (None, None));
    scenario.reconnect(2);
    scenario.tick(9_000);
    assert_eq!(
        (scenario.holder("a").as_deref(), scenario.holder("b").as_deref()),
        (Some("bob"), Some("bob"))
    );
}

#[test]
fn a_reserved_lock_is_granted_when_the_last_present_call_is_abandoned() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "b").ttl_ms(600_000));
    queued(&mut scenario, 0, acquire_many(BOB, &["b", "a"]).wait_ms(WAIT_MS));
    queued(&mut scenario, 0, acquire_many(BOB, &["b", "a"]).wait_ms(WAIT_MS).through(3));
    scenario.queues(0, acquire(CAROL, "a").wait_ms(WAIT_MS));
    scenario.kill(2);
    scenario.tick(2_500);
    assert_eq!(scenario.holder("a"), None);
    let last = scenario.last_call_of(&acquire(BOB, "b"));
    scenario.abandons(2_500, abandon(BOB, "b").call(last));
    assert_eq!(scenario.holder("a").as_deref(), Some("carol"));
}

#[test]
fn ending_a_multi_lock_wait_removes_it_from_all_queues() {
    type End = fn(&mut Scenario);
    let ends: [(End, Cause); 4] = [
        (|scenario| drop(scenario.tick(500)), Cause::WaitTimeout),
        (|scenario| drop(scenario.does_many(10, &release_many(BOB)).unwrap()), Cause::Released),
        (|scenario| assert_eq!(scenario.releases(10, release(BOB, "a")), None), Cause::Released),
        (
            |scenario| scenario.abandons(10, abandon(BOB, "a").call(scenario.last_call_of(&key_of_bob()))),
            Cause::Abandoned,
        ),
    ];
    for (end, cause) in ends {
        let mut scenario = Scenario::default();
        scenario.grants(0, acquire(ALICE, "b"));
        queued(&mut scenario, 0, acquire_many(BOB, &["a", "b"]).wait_ms(500));
        scenario.queues(0, acquire(CAROL, "a").wait_ms(WAIT_MS));
        end(&mut scenario);
        let left: Vec<_> = scenario.so_far().wait_ends_of(BOB).into_iter().map(|(_, cause)| cause).collect();
        assert_eq!(left, [cause, cause]);
        assert_eq!(scenario.holder("a").as_deref(), Some("carol"), "{cause:?}");
        assert_eq!(scenario.queue("b"), Vec::<String>::new());
        granted(&mut scenario, 600, acquire_many(DAVE, &["c", "d"]));
    }
}

fn key_of_bob() -> Action {
    acquire(BOB, "a")
}

#[test]
fn a_retry_gets_the_same_grants_or_queue_positions() {
    let mut scenario = Scenario::default();
    let action = acquire_many(ALICE, &["a", "b"]).ttl_ms(1_000);
    let first = granted(&mut scenario, 0, action.clone());
    let again = granted(&mut scenario, 900, action.clone().through(2));
    assert_eq!((&again.fences, again.expires_in_ms), (&first.fences, 1_000));
    for other in [
        acquire_many(ALICE, &["a", "b", "c"]).ttl_ms(1_000),
        acquire_many(ALICE, &["a"]).ttl_ms(1_000),
        acquire_many(ALICE, &["b", "a"]).ttl_ms(1_000),
        acquire_many(ALICE, &["a", "b"]).ttl_ms(2_000),
        action.clone().shared(),
    ] {
        let why = refused(&mut scenario, 900, other);
        assert!(why == Rejection::TokenConflict || parts(why).1 == Rejection::TokenConflict);
    }
    let waits = acquire_many(BOB, &["b", "a"]).wait_ms(WAIT_MS);
    queued(&mut scenario, 900, waits.clone());
    queued(&mut scenario, 950, waits.clone().through(3));
    assert_eq!((scenario.queue("a"), scenario.queue("b")), (vec!["bob".into()], vec!["bob".into()]));
    assert_eq!(refused(&mut scenario, 950, waits.shared()), Rejection::TokenConflict);
    let reordered = acquire_many(BOB, &["a", "b"]).wait_ms(WAIT_MS);
    assert_eq!(refused(&mut scenario, 950, reordered), Rejection::TokenConflict);
    assert_eq!(scenario.refuses(950, acquire(BOB, "a").wait_ms(WAIT_MS)), Rejection::TokenConflict);
}

#[test]
fn renewal_and_release_act_on_all_locks_or_the_named_ones() {
    let mut scenario = Scenario::default();
    let grant = granted(&mut scenario, 0, acquire_many(ALICE, &["a", "b", "c"]).ttl_ms(1_000));
    let fence = |at: usize| grant.fences[at].1;
    assert_eq!(granted(&mut scenario, 500, renew_many(ALICE)).fences, grant.fences);
    let one = granted(&mut scenario, 600, renew_many(ALICE).named(&["c"]).ttl_ms(5_000));
    assert_eq!((fences(&one), one.ttl.ms()), (vec![("c", 3)], 5_000));
    let Ok(CommandOutput::ReleasedMany { fences }) =
        scenario.does_many(700, &release_many(ALICE).named(&["b"]))
    else {
        panic!("it is released")
    };
    assert_eq!(fences[0].1, Some(fence(1)));
    assert_eq!(
        (scenario.holder("a").is_some(), scenario.holder("b"), scenario.holder("c").is_some()),
        (true, None, true)
    );
    let (lock, why) = parts(refused(&mut scenario, 700, renew_many(ALICE).named(&["a", "b"])));
    assert_eq!((lock.as_str(), why), ("b", Rejection::LeaseReleased));
    let rest = granted(&mut scenario, 800, renew_many(ALICE));
    assert_eq!((rest.fences.len(), rest.ttl.ms(), rest.expires_in_ms), (2, 1_000, 1_000));
    scenario.tick(1_800);
    assert_eq!(scenario.attempt_state(&acquire(ALICE, "a"), "a"), AttemptState::Ended(Cause::Expired));
    scenario.does_many(1_900, &release_many(ALICE)).unwrap();
    assert_eq!(scenario.holder("c"), None);
}

#[test]
fn a_retried_release_succeeds_with_or_without_names() {
    let mut scenario = Scenario::default();
    let grant = granted(&mut scenario, 0, acquire_many(ALICE, &["a", "b"]));
    scenario.does_many(1, &release_many(ALICE)).unwrap();
    let named = scenario.does_many(2, &release_many(ALICE).named(&["b", "a"]));
    let fences =
        vec![(grant.fences[1].0.clone(), Some(Fence(2))), (grant.fences[0].0.clone(), Some(Fence(1)))];
    assert_eq!(named, Ok(CommandOutput::ReleasedMany { fences }));
    assert_eq!(
        scenario.does_many(3, &release_many(ALICE)),
        Ok(CommandOutput::ReleasedMany { fences: vec![] })
    );
    assert_eq!(
        parts(refused(&mut scenario, 4, acquire_many(ALICE, &["a", "b"]))).1,
        Rejection::LeaseReleased
    );
    assert_eq!(refused(&mut scenario, 4, renew_many(ALICE)), Rejection::LeaseReleased);
    assert_eq!(refused(&mut scenario, 4, release_many(BOB)), Rejection::NotHolder);
    granted(&mut scenario, 5, acquire_many(BOB, &["a", "b"]).ttl_ms(100));
    scenario.tick(200);
    assert_eq!(refused(&mut scenario, 200, release_many(BOB)), Rejection::LeaseExpired);
}

#[test]
fn each_lock_of_a_multi_lock_grant_can_be_renewed_and_released_alone() {
    let mut scenario = Scenario::default();
    let grant = granted(&mut scenario, 0, acquire_many(ALICE, &["a", "b"]).ttl_ms(1_000));
    assert_eq!(scenario.renews(500, renew(ALICE, "b")).fence, grant.fences[1].1);
    assert_eq!(scenario.tick(1_000).hold_ends_of(ALICE).len(), 1);
    assert_eq!(scenario.releases(1_000, release(ALICE, "b")), Some(grant.fences[1].1));
}

#[test]
fn a_disconnect_before_delivery_abandons_all_locks() {
    let mut scenario = Scenario::default();
    granted(&mut scenario, 0, acquire_many(ALICE, &["a", "b"]));
    let call = scenario.last_call_of(&acquire(ALICE, "a"));
    scenario.abandons(1, abandon(ALICE, "a").call(call));
    assert_eq!((scenario.holder("a"), scenario.holder("b")), (None, None));
    granted(&mut scenario, 2, acquire_many(BOB, &["a", "b"]));
    let call = scenario.last_call_of(&acquire(BOB, "a"));
    scenario.renews(3, renew(BOB, "b"));
    scenario.abandons(4, abandon(BOB, "a").call(call));
    assert_eq!((scenario.holder("a").is_some(), scenario.holder("b").is_some()), (true, true));
}

#[test]
fn unclaimed_grants_of_many_are_taken_back_and_keep_their_places() {
    let mut scenario = Scenario::default();
    granted(&mut scenario, 0, acquire_many(ALICE, &["a", "b"]).ttl_ms(600_000));
    queued(&mut scenario, 0, acquire_many(BOB, &["b", "a"]).wait_ms(WAIT_MS));
    scenario.queues(0, acquire(CAROL, "a").wait_ms(WAIT_MS).ttl_ms(1_000));
    scenario.does_many(1, &release_many(ALICE)).unwrap();
    let claimed = scenario.lock("b").holders[0].fence;
    assert_eq!(scenario.holder("a").as_deref(), Some("bob"));
    scenario.kill(2);
    scenario.leader_does(500, unclaim("b", claimed)).unwrap();
    assert_eq!((scenario.holder("a").as_deref(), scenario.holder("b")), (Some("carol"), None));
    scenario.reconnect(2);
    scenario.tick(3_000);
    assert_eq!(
        (scenario.holder("a").as_deref(), scenario.holder("b").as_deref()),
        (Some("bob"), Some("bob"))
    );
    assert_eq!(scenario.queue("a"), Vec::<String>::new());
}

#[test]
fn a_grant_of_which_one_lock_was_renewed_is_not_taken_back() {
    let mut scenario = Scenario::default();
    granted(&mut scenario, 0, acquire_many(ALICE, &["a", "b"]));
    queued(&mut scenario, 0, acquire_many(BOB, &["a", "b"]).wait_ms(WAIT_MS));
    scenario.does_many(1, &release_many(ALICE)).unwrap();
    let fence = scenario.lock("a").holders[0].fence;
    scenario.renews(2, renew(BOB, "b"));
    assert_eq!(scenario.leader_does(3, unclaim("a", fence)), Err(Rejection::NotHolder));
    assert_eq!(scenario.holder("a").as_deref(), Some("bob"));
}

/// A forced end does not prove that the client knows of its grant.
#[test]
fn an_unclaimed_grant_of_many_with_a_forced_lock_ends_the_attempt() {
    for (forced, other) in [("a", "b"), ("b", "a")] {
        let mut scenario = Scenario::default();
        granted(&mut scenario, 0, acquire_many(ALICE, &["a", "b"]));
        queued(&mut scenario, 0, acquire_many(BOB, &["a", "b"]).wait_ms(WAIT_MS));
        scenario.queues(0, acquire(CAROL, other).wait_ms(WAIT_MS));
        scenario.does_many(1, &release_many(ALICE)).unwrap();
        let fence = |scenario: &Scenario, lock| scenario.lock(lock).holders[0].fence;
        scenario.leader_does(2, force_release(forced, fence(&scenario, forced))).unwrap();
        assert_eq!(scenario.holder(other).as_deref(), Some("bob"), "it was not named");
        let unclaimed = unclaim(other, fence(&scenario, other));
        scenario.leader_does(500, unclaimed).unwrap();
        assert_eq!(scenario.holder(other).as_deref(), Some("carol"));
        assert_eq!(scenario.queue(other), Vec::<String>::new());
        let again = acquire_many(BOB, &["a", "b"]).wait_ms(WAIT_MS);
        assert_eq!(parts(refused(&mut scenario, 600, again)), (forced.to_owned(), Rejection::LeaseForced));
    }
}

#[test]
fn a_claimed_multi_lock_grant_survives_a_force_release_of_one_lock() {
    let mut scenario = Scenario::default();
    granted(&mut scenario, 0, acquire_many(ALICE, &["a", "b"]));
    queued(&mut scenario, 0, acquire_many(BOB, &["a", "b"]).wait_ms(WAIT_MS));
    scenario.does_many(1, &release_many(ALICE)).unwrap();
    scenario.renews(2, renew(BOB, "b"));
    let fence = |scenario: &Scenario, lock| scenario.lock(lock).holders[0].fence;
    scenario.leader_does(3, force_release("a", fence(&scenario, "a"))).unwrap();
    let unclaimed = unclaim("b", fence(&scenario, "b"));
    assert_eq!(scenario.leader_does(4, unclaimed), Err(Rejection::NotHolder));
    assert_eq!(scenario.holder("b").as_deref(), Some("bob"));
}

#[test]
fn lowering_one_locks_limit_below_the_request_ends_the_whole_multi_lock_wait() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "pool").permits(2, 3));
    queued(&mut scenario, 0, acquire_many(BOB, &["a", "pool"]).permits_of("pool", 3, 3).wait_ms(WAIT_MS));
    scenario.queues(0, acquire(CAROL, "a").wait_ms(WAIT_MS));
    scenario.leader_does(1, set_limit("pool", 2)).unwrap();
    assert_eq!(scenario.so_far().wait_ends_of(BOB).len(), 2);
    assert_eq!(scenario.holder("a").as_deref(), Some("carol"));
    let (lock, why) =
        parts(refused(&mut scenario, 2, acquire_many(DAVE, &["d", "pool"]).permits_of("pool", 1, 3)));
    assert_eq!((lock.as_str(), why), ("pool", Rejection::LimitConflict { limit: Some(2) }));
}
