//! Waits that would deadlock are rejected.

use holdfast_core::{CommandOutput, Rejection};

use crate::action::{ALICE, BOB, CAROL, DAVE, Person, acquire, open_session, release};
use crate::many_action::acquire_many;
use crate::scenario::Scenario;

const WAIT_MS: u64 = 60_000;

#[track_caller]
fn cycle(rejection: Rejection) -> Vec<String> {
    match rejection {
        Rejection::Deadlock { cycle } => cycle.iter().map(ToString::to_string).collect(),
        other => panic!("no deadlock: {other:?}"),
    }
}

#[track_caller]
fn is_deadlock(scenario: &mut Scenario, at_ms: u64, who: Person, lock: &str) -> Vec<String> {
    cycle(scenario.refuses(at_ms, acquire(who, lock).wait_ms(WAIT_MS)))
}

#[test]
fn a_deadlock_is_refused_with_its_locks_and_changes_nothing() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "a"));
    scenario.grants(0, acquire(BOB, "b"));
    scenario.queues(0, acquire(ALICE, "b").wait_ms(WAIT_MS));
    let seq = scenario.table.seq();
    assert_eq!(is_deadlock(&mut scenario, 1, BOB, "a"), ["a", "b"]);
    assert_eq!((scenario.table.seq(), scenario.queue("a")), (seq, vec![]));
    scenario.releases(2, release(BOB, "b"));
    assert_eq!(scenario.holder("b").as_deref(), Some("alice"));
    scenario.queues(3, acquire(BOB, "a").wait_ms(WAIT_MS));
}

#[test]
fn a_long_cycle_is_found_in_any_order_of_arrival() {
    const RING: u64 = 100;
    for last in [0, 1, RING / 2, RING - 1] {
        let mut scenario = Scenario::default();
        let ask = |holder: u64, lock: u64| {
            acquire(ALICE, &format!("lock {lock}"))
                .owner(&format!("party {holder}"))
                .token(&format!("{holder}"))
        };
        for n in 0..RING {
            scenario.grants(0, ask(n, n));
        }
        for n in (0..RING).filter(|n| *n != last) {
            scenario.queues(0, ask(n, (n + 1) % RING).wait_ms(WAIT_MS));
        }
        let names = cycle(scenario.refuses(1, ask(last, (last + 1) % RING).wait_ms(WAIT_MS)));
        assert_eq!(names.len() as u64, RING);
        assert_eq!(names[0], format!("lock {}", (last + 1) % RING));
        assert_eq!(names[names.len() - 1], format!("lock {last}"));
    }
}

#[test]
fn a_cycle_through_a_waiter_for_many_is_found() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "a"));
    let waits = acquire_many(BOB, &["a", "b"]).wait_ms(WAIT_MS);
    assert!(matches!(scenario.does_many(0, &waits), Ok(CommandOutput::Queued { .. })));
    // Bob is first in the queue of `b`, which is free.
    assert_eq!(is_deadlock(&mut scenario, 1, ALICE, "b"), ["b", "a"]);
}

#[test]
fn a_multi_lock_acquire_that_would_deadlock_is_rejected() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "a"));
    scenario.grants(0, acquire(BOB, "b"));
    scenario.queues(0, acquire(ALICE, "b").wait_ms(WAIT_MS));
    let refused = scenario.does_many(1, &acquire_many(BOB, &["c", "a"]).wait_ms(WAIT_MS)).unwrap_err();
    assert_eq!(cycle(refused), ["a", "b"]);
    assert_eq!(scenario.queue("c"), Vec::<String>::new());
}

#[test]
fn a_cycle_that_leads_past_a_waiting_writer_is_found() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "a"));
    scenario.grants(0, acquire(BOB, "b").shared());
    scenario.queues(0, acquire(CAROL, "b").wait_ms(WAIT_MS));
    scenario.queues(0, acquire(BOB, "a").wait_ms(WAIT_MS));
    // Alice would fit beside Bob, but Carol is in front of her.
    let refused = scenario.refuses(1, acquire(ALICE, "b").shared().wait_ms(WAIT_MS));
    assert_eq!(cycle(refused), ["b", "a"]);
}

#[test]
fn waiting_for_permits_that_another_holder_can_release_is_not_a_deadlock() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "a"));
    scenario.grants(0, acquire(BOB, "pool").permits(1, 2));
    scenario.grants(0, acquire(CAROL, "pool").permits(1, 2));
    scenario.queues(0, acquire(BOB, "a").wait_ms(WAIT_MS));
    scenario.queues(0, acquire(ALICE, "pool").permits(1, 2).wait_ms(WAIT_MS));
    // No holder is left that could release a permit.
    assert_eq!(is_deadlock(&mut scenario, 1, CAROL, "a"), ["a", "pool"]);
}

#[test]
fn anonymous_waits_self_waits_and_tries_are_no_deadlock() {
    let mut scenario = Scenario::default();
    let nobody = |lock: &str, token: &str| acquire(DAVE, lock).owner("anonymous").token(token);
    scenario.grants(0, nobody("a", "one"));
    scenario.grants(0, nobody("b", "two"));
    scenario.queues(0, nobody("b", "three").wait_ms(WAIT_MS));
    scenario.queues(0, nobody("a", "four").wait_ms(WAIT_MS));
    scenario.grants(0, acquire(ALICE, "c"));
    scenario.queues(0, acquire(ALICE, "c").token("another").wait_ms(WAIT_MS));
    scenario.grants(0, acquire(BOB, "d"));
    scenario.queues(0, acquire(ALICE, "d").wait_ms(WAIT_MS));
    assert!(matches!(scenario.refuses(0, acquire(BOB, "c")), Rejection::Held { .. }));
    assert_eq!(is_deadlock(&mut scenario, 0, BOB, "c"), ["c", "d"]);
}

/// Each wait ends by itself once its lock is free: neither holds anything.
#[test]
fn opposite_waits_without_holds_are_no_deadlock() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(CAROL, "a"));
    scenario.grants(0, acquire(CAROL, "b"));
    for (who, lock) in [(ALICE, "a"), (BOB, "a"), (BOB, "b"), (ALICE, "b")] {
        scenario.queues(0, acquire(who, lock).wait_ms(WAIT_MS));
    }
}

/// A reader may queue behind a writer even if another reader with the same owner holds the lock.
#[test]
fn a_holder_may_queue_again_for_a_lock_that_it_holds() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "a").shared());
    scenario.queues(0, acquire(BOB, "a").wait_ms(WAIT_MS));
    scenario.queues(0, acquire(ALICE, "a").shared().token("another").wait_ms(WAIT_MS));
}

#[test]
fn an_anonymous_waiter_for_many_can_be_in_a_cycle() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "a"));
    let waits = acquire_many(Person { name: "anonymous", node: 2 }, &["a", "b"]).wait_ms(WAIT_MS);
    assert!(matches!(scenario.does_many(0, &waits), Ok(CommandOutput::Queued { .. })));
    assert_eq!(is_deadlock(&mut scenario, 1, ALICE, "b"), ["b", "a"]);
}

#[test]
fn an_absent_waiter_does_not_complete_a_deadlock_cycle() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "a").ttl_ms(600_000));
    scenario.grants(0, acquire(BOB, "b").ttl_ms(600_000));
    scenario.queues(0, acquire(BOB, "a").wait_ms(WAIT_MS));
    scenario.kill(2);
    scenario.tick(2_500);
    scenario.queues(2_500, acquire(ALICE, "b").wait_ms(WAIT_MS));
}

#[test]
fn a_second_attempt_with_the_holders_owner_may_queue_behind_another_waiter() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "a"));
    scenario.queues(0, acquire(BOB, "a").wait_ms(WAIT_MS));
    scenario.queues(1, acquire(ALICE, "a").token("another worker").wait_ms(WAIT_MS));
}

#[test]
fn the_attempts_of_a_session_are_one_party() {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 600_000)).id;
    let in_session = |lock: &str, owner: &str| acquire(ALICE, lock).session(id).owner(owner).token(owner);
    scenario.grants(0, in_session("a", "one"));
    scenario.grants(0, acquire(BOB, "b"));
    scenario.queues(0, in_session("b", "anonymous").wait_ms(WAIT_MS));
    assert_eq!(is_deadlock(&mut scenario, 1, BOB, "a"), ["a", "b"]);
    // A session that waits for a lock it already holds does not count as a deadlock.
    scenario.queues(1, in_session("a", "three").wait_ms(WAIT_MS));
}

#[test]
fn deadlock_detection_distinguishes_a_session_from_its_owners_other_attempts() {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 600_000)).id;
    scenario.grants(0, acquire(ALICE, "a").session(id));
    scenario.grants(0, acquire(BOB, "b"));
    scenario.queues(0, acquire(ALICE, "b").wait_ms(WAIT_MS));
    // The session waits for nothing: it may end its hold at any time.
    scenario.queues(1, acquire(BOB, "a").wait_ms(WAIT_MS));
    assert_eq!(
        cycle(scenario.refuses(2, acquire(ALICE, "b").session(id).token("another").wait_ms(WAIT_MS))),
        ["b", "a"]
    );
}

#[test]
fn a_cycle_through_sessions_is_found_until_one_expires() {
    let mut scenario = Scenario::default();
    let alice = scenario.keeps(0, open_session(ALICE, 600_000)).id;
    let carol = scenario.keeps(0, open_session(CAROL, 1_000)).id;
    scenario.grants(0, acquire(ALICE, "a").session(alice));
    scenario.grants(0, acquire(CAROL, "c").session(carol));
    scenario.grants(0, acquire(BOB, "b").ttl_ms(600_000));
    assert!(matches!(
        scenario.does_many(0, &acquire_many(BOB, &["free", "c"]).wait_ms(WAIT_MS)),
        Ok(CommandOutput::Queued { .. })
    ));
    scenario.queues(0, acquire(CAROL, "a").session(carol).wait_ms(WAIT_MS));
    let wants_b = || acquire(ALICE, "b").session(alice).wait_ms(WAIT_MS);
    assert_eq!(cycle(scenario.refuses(1, wants_b())), ["b", "c", "a"]);
    scenario.tick(1_000);
    scenario.queues(1_000, wants_b());
}
