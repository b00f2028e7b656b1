//! The events that watchers receive.

use holdfast_core::{Cause, EventKind, Fence, Metadata, Ttl};

use crate::action::{ALICE, BOB, CAROL, abandon, acquire, release, renew, unclaim};
use crate::story::Story;

/// Everything that happened to one person's attempts.
fn events_of(story: &Story, owner: &str) -> Vec<EventKind> {
    let events = story.so_far().0.iter();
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
    let mut story = Story::default();
    story.grants(0, acquire(ALICE, "released"));
    story.releases(40, release(ALICE, "released"));
    story.grants(50, acquire(BOB, "expired"));
    story.grants(60, acquire(CAROL, "abandoned"));
    story.abandons(70, abandon(CAROL, "abandoned"));
    story.tick(60_000);
    assert_eq!(events_of(&story, "alice"), [acquired(1, None), ended(1, Cause::Released, 40)]);
    assert_eq!(events_of(&story, "bob"), [acquired(2, None), ended(2, Cause::Expired, 30_000)]);
    assert_eq!(events_of(&story, "carol"), [acquired(3, None), ended(3, Cause::Abandoned, 10)]);
}

#[test]
fn a_wait_has_events_for_its_start_and_its_grant_or_end() {
    let mut story = Story::default();
    story.grants(0, acquire(ALICE, "db"));
    story.queues(0, acquire(BOB, "db").wait_ms(9_000));
    story.queues(0, acquire(CAROL, "db").wait_ms(500));
    story.tick(500);
    story.releases(600, release(ALICE, "db"));
    assert_eq!(events_of(&story, "bob"), [EventKind::Queued, acquired(2, Some(600))]);
    assert_eq!(events_of(&story, "carol"), [EventKind::Queued, EventKind::Left(Cause::WaitTimeout)]);
}

#[test]
fn a_hand_over_emits_the_end_before_the_grant() {
    let mut story = Story::default();
    story.grants(0, acquire(ALICE, "db"));
    story.queues(0, acquire(BOB, "db").wait_ms(9_000));
    story.releases(100, release(ALICE, "db"));
    let last: Vec<_> = story.so_far().0.iter().rev().take(2).map(|(_, event)| event.what.clone()).collect();
    assert_eq!(last, [acquired(2, Some(100)), ended(1, Cause::Released, 100)]);
}

#[test]
fn an_unclaimed_grant_emits_no_second_queued_event() {
    let mut story = Story::default();
    story.grants(0, acquire(ALICE, "db"));
    story.queues(0, acquire(BOB, "db").wait_ms(9_000));
    story.releases(100, release(ALICE, "db"));
    story.leader_does(300, unclaim("db", Fence(2))).unwrap();
    assert_eq!(
        events_of(&story, "bob"),
        [EventKind::Queued, acquired(2, Some(100)), ended(2, Cause::Unclaimed, 200)]
    );
}

#[test]
fn renewals_retries_and_rejections_emit_no_events() {
    let mut story = Story::default();
    story.grants(0, acquire(ALICE, "db"));
    story.queues(0, acquire(BOB, "db").wait_ms(9_000));
    let seq = story.table.seq();
    story.renews(1, renew(ALICE, "db"));
    story.grants(2, acquire(ALICE, "db"));
    story.queues(3, acquire(BOB, "db").wait_ms(9_000));
    story.refuses(4, acquire(CAROL, "db"));
    story.refuses(5, release(CAROL, "db"));
    assert_eq!(story.table.seq(), seq);
}

/// A node uses the origin to decide whether exactly one of its calls delivers the grant.
#[test]
fn a_grant_event_identifies_the_attempt_and_its_call_if_there_is_only_one() {
    for calls in [1, 2] {
        let mut story = Story::default();
        story.grants(0, acquire(ALICE, "db"));
        let attempt = acquire(BOB, "db").wait_ms(9_000);
        for node in 1..=calls {
            story.queues(1, attempt.clone().through(node));
        }
        let only_call = (calls == 1).then(|| story.last_call_of(&attempt));
        story.releases(2, release(ALICE, "db"));
        let (_, grant) = story.so_far().0.last().unwrap();
        assert_eq!((grant.key, grant.origin), (attempt.key(), only_call));
    }
}
