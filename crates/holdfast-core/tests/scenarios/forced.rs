//! Forced ends of holds and waits.

use holdfast_core::{
    AttemptState, Cause, CommandOutput, EventKind, Fence, Intervention, LockName, Lookup, Op, Outcome, Owner,
    Reason, Rejection,
};

use crate::action::{self, ALICE, BOB, CAROL, acquire, open_session, release, renew};
use crate::scenario::Scenario;

fn by(reason: &str) -> Intervention {
    Intervention { by: Owner::new("olga").unwrap(), reason: Reason::new(reason).unwrap() }
}

fn force_release(scenario: &mut Scenario, at_ms: u64, lock: &str, fence: Fence) -> Outcome {
    scenario.leader_does(at_ms, action::force_release(lock, fence))
}

fn force_leave(scenario: &mut Scenario, at_ms: u64, lock: &str, owner: &str) -> Outcome {
    let (lock, owner) = (LockName::new(lock).unwrap(), Owner::new(owner).unwrap());
    scenario.leader_does(at_ms, Op::ForceLeave { lock, owner, by: by("not his turn") })
}

#[test]
fn a_force_release_ends_the_hold_and_grants_the_next_waiter() {
    let mut scenario = Scenario::default();
    let old = scenario.grants(0, acquire(ALICE, "db")).fence;
    scenario.queues(10, acquire(BOB, "db").wait_ms(9_000));
    assert_eq!(force_release(&mut scenario, 20, "db", old), Ok(CommandOutput::Released { fence: Some(old) }));
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
    assert_eq!(scenario.refuses(30, renew(ALICE, "db")), Rejection::LeaseForced);
    assert_eq!(scenario.refuses(30, release(ALICE, "db")), Rejection::LeaseForced);
    assert_eq!(scenario.refuses(30, acquire(ALICE, "db")), Rejection::LeaseForced);
    let event = scenario.so_far().0.iter().find(|(_, event)| event.by.is_some()).unwrap().1.clone();
    assert_eq!(event.what, EventKind::Ended { fence: old, cause: Cause::Forced, held_ms: 20 });
    assert_eq!(*event.by.unwrap(), by("it hangs"));
}

#[test]
fn a_force_release_with_another_fence_is_rejected() {
    let mut scenario = Scenario::default();
    let old = scenario.grants(0, acquire(ALICE, "db")).fence;
    scenario.releases(10, release(ALICE, "db"));
    scenario.grants(20, acquire(BOB, "db"));
    assert_eq!(force_release(&mut scenario, 30, "db", old), Err(Rejection::NotHolder));
    assert_eq!(force_release(&mut scenario, 30, "db", Fence(77)), Err(Rejection::NotHolder));
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
}

#[test]
fn a_repeated_force_is_a_recognisable_duplicate() {
    let mut scenario = Scenario::default();
    let old = scenario.grants(0, acquire(ALICE, "db")).fence;
    scenario.queues(10, acquire(BOB, "db").wait_ms(9_000));
    assert_eq!(force_release(&mut scenario, 20, "db", old), Ok(CommandOutput::Released { fence: Some(old) }));
    assert_eq!(force_release(&mut scenario, 30, "db", old), Ok(CommandOutput::Left { count: 0 }));
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
    scenario.queues(40, acquire(CAROL, "db").wait_ms(9_000));
    assert_eq!(force_leave(&mut scenario, 50, "db", "carol"), Ok(CommandOutput::Left { count: 1 }));
    assert_eq!(force_leave(&mut scenario, 60, "db", "carol"), Ok(CommandOutput::Left { count: 0 }));
    assert_eq!(force_leave(&mut scenario, 60, "db", "dave"), Err(Rejection::NoSuchWaiter));
}

#[test]
fn force_leave_notifies_the_waiter_and_keeps_the_queue_order() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(10, acquire(BOB, "db").wait_ms(9_000));
    scenario.queues(20, acquire(CAROL, "db").wait_ms(9_000));
    force_leave(&mut scenario, 30, "db", "bob").unwrap();
    assert_eq!(scenario.queue("db"), ["carol"]);
    assert_eq!(scenario.attempt_state(&acquire(BOB, "db"), "db"), AttemptState::Ended(Cause::Forced));
    assert_eq!(scenario.refuses(40, acquire(BOB, "db").wait_ms(9_000)), Rejection::LeaseForced);
}

/// The session survives the forced end of one of its holds.
#[test]
fn a_hold_of_a_session_can_be_forced_by_itself() {
    let mut scenario = Scenario::default();
    let session = scenario.keeps(0, open_session(ALICE, 20_000)).id;
    let fence = scenario.grants(0, acquire(ALICE, "a").session(session)).fence;
    scenario.grants(0, acquire(ALICE, "b").session(session));
    force_release(&mut scenario, 10, "a", fence).unwrap();
    assert_eq!(scenario.kept_by(session).0, ["b"]);
    let ended = Lookup::Ended { cause: Cause::Forced, fence: Some(fence), ago_ms: 0 };
    let (key, now) = (acquire(ALICE, "a").key(), scenario.table.now());
    assert_eq!(scenario.table.look_up(&LockName::new("a").unwrap(), &key, now), ended);
}

/// The holder did not release the lock, so it may still be working.
#[test]
fn a_force_release_starts_the_holders_lock_delay() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(0, acquire(ALICE, "db").delay_ms(3_000)).fence;
    scenario.queues(10, acquire(BOB, "db").wait_ms(60_000));
    force_release(&mut scenario, 1_000, "db", fence).unwrap();
    assert_eq!((scenario.holder("db"), scenario.lock("db").delay_ms), (None, Some(3_000)));
    assert_eq!(scenario.tick(4_000).grant_to(BOB).at_ms, 4_000);
}

/// A run that an operator ends is not done, however long it was.
#[test]
fn a_forced_run_does_not_count_as_done() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(0, acquire(ALICE, "daily").once_ms(3_600_000)).fence;
    force_release(&mut scenario, 1_000, "daily", fence).unwrap();
    scenario.grants(2_000, acquire(BOB, "daily").once_ms(3_600_000));
}

#[test]
fn force_ending_a_session_fails_if_it_has_attempts_that_the_operator_has_not_seen() {
    let mut scenario = Scenario::at_version_3();
    let id = scenario.keeps(0, open_session(ALICE, 9_000)).id;
    scenario.grants(0, acquire(ALICE, "a").session(id));
    let seen = scenario.table.last_ticket();
    scenario.grants(0, acquire(CAROL, "b"));
    scenario.queues(0, acquire(ALICE, "b").session(id).wait_ms(9_000));
    scenario.queues(0, acquire(BOB, "a").wait_ms(9_000));
    let end = |last_ticket| Op::ForceEndSession { id, last_ticket, by: by("the host is dead") };
    assert_eq!(scenario.leader_does(10, end(Some(seen))), Ok(CommandOutput::Done));
    assert_eq!(scenario.holder("a").as_deref(), Some("alice"));

    assert_eq!(scenario.leader_does(20, end(None)), Ok(CommandOutput::SessionEnded { released: 1 }));
    assert_eq!((scenario.holder("a").as_deref(), scenario.queue("b").len()), (Some("bob"), 0));
    let history = scenario.table.event_history();
    let forced = history.rest_after(0).filter(|event| event.cause() == Some(Cause::Forced));
    assert_eq!(forced.filter(|event| event.by.as_deref() == Some(&by("the host is dead"))).count(), 2);
    assert!(scenario.leader_does(30, end(None)).unwrap().is_duplicate());
    assert_eq!(scenario.leader_does(30, action::renew_session(ALICE, id)), Err(Rejection::SessionExpired));
}
