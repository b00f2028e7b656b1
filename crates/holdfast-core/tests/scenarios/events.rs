//! The events that watchers receive.

use holdfast_core::{Cause, EventKind, Fence, Metadata, Ttl};

use crate::action::{ALICE, BOB, CAROL, abandon, acquire, release, renew, unclaim};
use crate::scenario::Scenario;

/// Everything that happened to one person's attempts.
fn events_of(scenario: &Scenario, owner: &str) -> Vec<EventKind> {
    let events = scenario.so_far().0.iter();
    events.filter(|(_, event)| event.owner.as_str() == owner).map(|(_, event)| event.what.clone()).collect()
}

fn acquired(fence: u64, waited_ms: Option<u64>) -> EventKind {
    EventKind::Acquired {
        fence: Fence(fence),
        ttl: Ttl::default(),
        expires_in_ms: Ttl::default().ms(),
        metadata: Metadata::default(),
        from_queue: waited_ms.is_some(),
        waited_ms,
        max_left_ms: None,
    }
}

fn ended(fence: u64, cause: Cause, held_ms: u64) -> EventKind {
    EventKind::Ended { fence: Fence(fence), cause, held_ms }
}

#[test]
fn the_end_event_of_a_hold_has_cause_fence_and_duration() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "released"));
    scenario.releases(40, release(ALICE, "released"));
    scenario.grants(50, acquire(BOB, "expired"));
    scenario.grants(60, acquire(CAROL, "abandoned"));
    scenario.abandons(70, abandon(CAROL, "abandoned"));
    scenario.tick(60_000);
    assert_eq!(events_of(&scenario, "alice"), [acquired(1, None), ended(1, Cause::Released, 40)]);
    assert_eq!(events_of(&scenario, "bob"), [acquired(2, None), ended(2, Cause::Expired, 30_000)]);
    assert_eq!(events_of(&scenario, "carol"), [acquired(3, None), ended(3, Cause::Abandoned, 10)]);
}

#[test]
fn a_wait_has_events_for_its_start_and_its_grant_or_end() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(9_000));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(500));
    scenario.tick(500);
    scenario.releases(600, release(ALICE, "db"));
    assert_eq!(events_of(&scenario, "bob"), [EventKind::Queued, acquired(2, Some(600))]);
    assert_eq!(events_of(&scenario, "carol"), [EventKind::Queued, EventKind::Left(Cause::WaitTimeout)]);
}

#[test]
fn a_hand_over_emits_the_end_before_the_grant() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(9_000));
    scenario.releases(100, release(ALICE, "db"));
    let last: Vec<_> =
        scenario.so_far().0.iter().rev().take(2).map(|(_, event)| event.what.clone()).collect();
    assert_eq!(last, [acquired(2, Some(100)), ended(1, Cause::Released, 100)]);
}

#[test]
fn an_unclaimed_grant_emits_no_second_queued_event() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(9_000));
    scenario.releases(100, release(ALICE, "db"));
    scenario.leader_does(300, unclaim("db", Fence(2))).unwrap();
    assert_eq!(
        events_of(&scenario, "bob"),
        [EventKind::Queued, acquired(2, Some(100)), ended(2, Cause::Unclaimed, 200)]
    );
}

#[test]
fn renewals_retries_and_rejections_emit_no_events() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(9_000));
    let seq = scenario.table.seq();
    scenario.renews(1, renew(ALICE, "db"));
    scenario.grants(2, acquire(ALICE, "db"));
    scenario.queues(3, acquire(BOB, "db").wait_ms(9_000));
    scenario.refuses(4, acquire(CAROL, "db"));
    scenario.refuses(5, release(CAROL, "db"));
    assert_eq!(scenario.table.seq(), seq);
}

/// A node uses the origin to decide whether exactly one of its calls delivers the grant.
#[test]
fn a_grant_event_identifies_the_attempt_and_its_call_if_there_is_only_one() {
    for calls in [1, 2] {
        let mut scenario = Scenario::default();
        scenario.grants(0, acquire(ALICE, "db"));
        let attempt = acquire(BOB, "db").wait_ms(9_000);
        for node in 1..=calls {
            scenario.queues(1, attempt.clone().through(node));
        }
        let only_call = (calls == 1).then(|| scenario.last_call_of(&attempt));
        scenario.releases(2, release(ALICE, "db"));
        let (_, grant) = scenario.so_far().0.last().unwrap();
        assert_eq!((grant.key, grant.origin), (attempt.key(), only_call));
    }
}
