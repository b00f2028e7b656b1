//! Proclamations and hand-overs.

use holdfast_core::{AttemptState, Cause, CommandOutput, EventKind, Rejection};

use crate::action::{
    ALICE, Action, BOB, CAROL, DAVE, Person, abandon, acquire, hand_over, proclaim, release, renew, unclaim,
};
use crate::scenario::Scenario;

fn campaign(who: Person) -> Action {
    acquire(who, "job").ttl_ms(600_000).wait_ms(60_000)
}

/// Alice leads; Bob at node 2 and then Carol at node 3 campaign, for a minute.
fn alice_leads() -> Scenario {
    let mut scenario = Scenario::default();
    scenario.grants(0, campaign(ALICE));
    scenario.queues(0, campaign(BOB));
    scenario.queues(0, campaign(CAROL));
    scenario
}

fn value(scenario: &Scenario) -> String {
    scenario.lock("job").holders[0].metadata.as_json().to_owned()
}

#[test]
fn a_proclaimed_value_causes_one_event() {
    let mut scenario = alice_leads();
    let grant = scenario.grants(100, proclaim(ALICE, "job", "\"http://a/\""));
    assert_eq!((grant.metadata.as_json(), grant.expires_in_ms), ("\"http://a/\"", 599_900));
    let (_, event) = scenario.so_far().0.last().unwrap().clone();
    assert_eq!(event.what, EventKind::Changed { fence: grant.fence, metadata: grant.metadata.clone() });
    let seq = scenario.table.seq();
    assert_eq!(scenario.grants(200, proclaim(ALICE, "job", "\"http://a/\"")).metadata, grant.metadata);
    assert_eq!((scenario.table.seq(), value(&scenario)), (seq, "\"http://a/\"".into()));
}

#[test]
fn a_campaign_may_be_retried_with_its_first_or_current_value() {
    let mut scenario = Scenario::default();
    scenario.grants(0, campaign(ALICE).metadata("1"));
    scenario.grants(1, proclaim(ALICE, "job", "2"));
    scenario.grants(2, proclaim(ALICE, "job", "3"));
    for known in ["1", "3"] {
        assert_eq!(scenario.grants(3, campaign(ALICE).metadata(known)).metadata.as_json(), "3");
    }
    assert_eq!(scenario.refuses(3, campaign(ALICE).metadata("2")), Rejection::TokenConflict);
    scenario.grants(4, proclaim(ALICE, "job", "1"));
    assert_eq!(scenario.refuses(5, campaign(ALICE).metadata("3")), Rejection::TokenConflict);
}

#[test]
fn a_waiting_campaign_keeps_its_value() {
    let mut scenario = alice_leads();
    assert_eq!(scenario.refuses(1, campaign(BOB).metadata("1")), Rejection::TokenConflict);
    assert_eq!(scenario.refuses(1, proclaim(BOB, "job", "1")), Rejection::NotHolder);
    assert_eq!(scenario.queues(1, campaign(BOB)), 1);
}

#[test]
fn only_the_leaders_token_can_proclaim_or_hand_over() {
    let mut scenario = alice_leads();
    for action in [proclaim(ALICE, "job", "1"), hand_over(ALICE, "job", "bob")] {
        assert_eq!(scenario.refuses(1, action.token("another")), Rejection::NotHolder);
    }
    assert_eq!(scenario.refuses(1, hand_over(BOB, "job", "carol")), Rejection::NotHolder);
    scenario.releases(2, release(ALICE, "job"));
    for action in [proclaim(ALICE, "job", "1"), hand_over(ALICE, "job", "carol")] {
        assert_eq!(scenario.refuses(3, action), Rejection::LeaseReleased);
    }
    assert_eq!((scenario.holder("job").as_deref(), value(&scenario).as_str()), (Some("bob"), "{}"));
}

#[test]
fn a_hand_over_skips_earlier_waiters_and_keeps_their_places() {
    let mut scenario = alice_leads();
    let alice = scenario.lock("job").holders[0].fence;
    assert_eq!(scenario.releases(500, hand_over(ALICE, "job", "carol")), Some(alice));
    let carol = scenario.so_far().grant_to(CAROL);
    assert!(carol.fence > alice && carol.at_ms == 500);
    assert_eq!(
        (scenario.holder("job").as_deref(), scenario.queue("job")),
        (Some("carol"), vec!["bob".into()])
    );
    assert_eq!(scenario.so_far().hold_ends_of(ALICE), [(500, alice, Cause::HandedOver)]);
    assert_eq!(scenario.lock("job").holders[0].expires_in_ms, 600_000);
}

#[test]
fn a_hand_over_picks_the_first_attempt_of_the_target_owner() {
    let mut scenario = alice_leads();
    scenario.queues(1, campaign(CAROL).token("carol again"));
    scenario.releases(2, hand_over(ALICE, "job", "carol"));
    assert_eq!(scenario.queue("job"), ["bob", "carol"]);
    assert!(matches!(scenario.attempt_state(&campaign(CAROL), "job"), AttemptState::Held(_)));
}

#[test]
fn a_retried_hand_over_succeeds_and_other_calls_fail_with_handed_over() {
    let mut scenario = alice_leads();
    let fence = scenario.releases(1, hand_over(ALICE, "job", "carol"));
    let seq = scenario.table.seq();
    assert_eq!(scenario.releases(2, hand_over(ALICE, "job", "carol")), fence);
    assert_eq!(scenario.releases(2, release(ALICE, "job")), fence);
    for action in
        [hand_over(ALICE, "job", "bob"), renew(ALICE, "job"), proclaim(ALICE, "job", "1"), campaign(ALICE)]
    {
        assert_eq!(scenario.refuses(3, action), Rejection::HandedOver);
    }
    assert_eq!((scenario.table.seq(), scenario.holder("job").as_deref()), (seq, Some("carol")));
}

#[test]
fn a_hand_over_to_an_unknown_candidate_fails_and_keeps_the_leader() {
    let mut scenario = alice_leads();
    for to in ["nobody", "alice", "Bob"] {
        assert_eq!(scenario.refuses(1, hand_over(ALICE, "job", to)), Rejection::NoSuchCandidate);
    }
    assert_eq!(scenario.holder("job").as_deref(), Some("alice"));
    scenario.renews(2, renew(ALICE, "job"));
}

#[test]
fn a_hand_over_fails_if_the_candidates_wait_expires_at_the_same_instant() {
    for (at_ms, leads) in [(59_999, "bob"), (60_000, "alice")] {
        let mut scenario = alice_leads();
        drop(scenario.does(at_ms, &hand_over(ALICE, "job", "bob")));
        assert_eq!(scenario.holder("job").as_deref(), Some(leads), "at {at_ms} ms");
        scenario.tick(61_000);
        assert_eq!(scenario.holder("job").as_deref(), Some(leads), "its wait does not end its lead");
    }
}

#[test]
fn a_hand_over_to_a_disconnected_or_absent_candidate_is_rejected() {
    let mut scenario = alice_leads();
    scenario.abandons(10, abandon(CAROL, "job"));
    assert_eq!(scenario.refuses(11, hand_over(ALICE, "job", "carol")), Rejection::NoSuchCandidate);
    scenario.kill(2);
    scenario.tick(2_500);
    assert_eq!(scenario.refuses(2_501, hand_over(ALICE, "job", "bob")), Rejection::NoSuchCandidate);
    assert_eq!(scenario.holder("job").as_deref(), Some("alice"));
}

#[test]
fn an_unclaimed_hand_over_goes_to_the_first_waiter() {
    let mut scenario = alice_leads();
    scenario.queues(0, campaign(DAVE));
    scenario.releases(100, hand_over(ALICE, "job", "carol"));
    let fence = scenario.so_far().grant_to(CAROL).fence;
    scenario.kill(3);
    scenario.leader_does(600, unclaim("job", fence)).unwrap();
    assert_eq!(scenario.holder("job").as_deref(), Some("bob"));
    scenario.reconnect(3);
    scenario.tick(3_000);
    assert_eq!(scenario.queue("job"), ["carol", "dave"], "it is back at its place");
    assert_eq!(
        scenario.releases(3_000, hand_over(BOB, "job", "carol")),
        Some(scenario.so_far().grant_to(BOB).fence)
    );
}

/// A hand-over proves that the client knows of its grant, even an unclaimed one.
#[test]
fn a_new_leader_may_hand_over_immediately() {
    let mut scenario = alice_leads();
    scenario.releases(1, hand_over(ALICE, "job", "carol"));
    let fence = scenario.so_far().grant_to(CAROL).fence;
    scenario.grants(2, proclaim(CAROL, "job", "1"));
    assert_eq!(scenario.leader_does(2, unclaim("job", fence)), Err(Rejection::NotHolder));
    scenario.releases(3, hand_over(CAROL, "job", "bob"));
    assert_eq!(scenario.holder("job").as_deref(), Some("bob"));
}

#[test]
fn in_one_entry_a_hand_over_and_a_resignation_leave_one_leader() {
    let mut scenario = alice_leads();
    let outcomes = scenario.do_together(5, &[hand_over(ALICE, "job", "carol"), release(ALICE, "job")]);
    assert!(outcomes.iter().all(|outcome| matches!(outcome, Ok(CommandOutput::Released { fence: Some(_) }))));
    assert_eq!(scenario.holder("job").as_deref(), Some("carol"));
    let mut scenario = alice_leads();
    let outcomes = scenario.do_together(5, &[release(ALICE, "job"), hand_over(ALICE, "job", "carol")]);
    assert_eq!(outcomes[1], Err(Rejection::LeaseReleased));
    assert_eq!(scenario.holder("job").as_deref(), Some("bob"));
}

#[test]
fn a_hand_over_from_or_to_a_shared_attempt_is_rejected() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "job").shared());
    scenario.queues(0, campaign(BOB));
    assert_eq!(scenario.refuses(1, hand_over(ALICE, "job", "bob")), Rejection::NoSuchCandidate);
    let mut scenario = Scenario::default();
    scenario.grants(0, campaign(ALICE));
    scenario.queues(0, acquire(BOB, "job").shared().wait_ms(60_000));
    assert_eq!(scenario.refuses(1, hand_over(ALICE, "job", "bob")), Rejection::NoSuchCandidate);
}
