//! Sessions combined with elections and with several locks.

use holdfast_core::{Cause, CommandOutput, LockName, Rejection, SessionId};

use crate::action::{
    ALICE, Action, BOB, CAROL, DAVE, Person, acquire, end_session, hand_over, open_session, proclaim,
    release, renew_session, unclaim,
};
use crate::many_action::acquire_many;
use crate::scenario::Scenario;

const WAIT_MS: u64 = 60_000;

fn campaign(who: Person) -> Action {
    acquire(who, "job").ttl_ms(600_000).wait_ms(WAIT_MS)
}

/// Alice leads. Carol campaigns, and then Bob at node 2, in a session of 1 s.
fn bob_campaigns_in_a_session() -> (Scenario, SessionId) {
    let mut scenario = Scenario::default();
    scenario.grants(0, campaign(ALICE));
    scenario.queues(0, campaign(CAROL));
    let id = scenario.keeps(0, open_session(BOB, 1_000)).id;
    scenario.queues(0, campaign(BOB).session(id));
    (scenario, id)
}

fn jobs(count: usize) -> Vec<String> {
    vec!["job".into(); count]
}

#[test]
fn a_hand_over_to_a_session_lasts_as_long_as_the_session() {
    let (mut scenario, id) = bob_campaigns_in_a_session();
    scenario.releases(400, hand_over(ALICE, "job", "bob"));
    assert_eq!(scenario.kept_by(id), (jobs(1), jobs(0)));
    let holder = &scenario.lock("job").holders[0];
    assert_eq!((holder.session, holder.expires_in_ms), (Some(id), 600));
    assert_eq!(scenario.keeps(900, renew_session(BOB, id)).expires_in_ms, 1_000);
    scenario.tick(1_900);
    let bob: Vec<_> =
        scenario.so_far().hold_ends_of(BOB).iter().map(|(at, _, cause)| (*at, *cause)).collect();
    assert_eq!(bob, [(1_900, Cause::SessionExpired)]);
    assert_eq!(scenario.holder("job").as_deref(), Some("carol"));
}

#[test]
fn a_hand_over_removes_the_leadership_from_the_old_leaders_session() {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 1_000)).id;
    let alice = scenario.grants(0, campaign(ALICE).session(id)).fence;
    scenario.queues(0, campaign(BOB));
    for at_ms in [500, 501] {
        assert_eq!(scenario.releases(at_ms, hand_over(ALICE, "job", "bob")), Some(alice));
    }
    assert_eq!(scenario.kept_by(id), (jobs(0), jobs(0)));
    assert_eq!(
        scenario.leader_does(600, end_session(ALICE, id)),
        Ok(CommandOutput::SessionEnded { released: 0 })
    );
    assert_eq!(scenario.holder("job").as_deref(), Some("bob"));
    assert_eq!(scenario.releases(700, hand_over(ALICE, "job", "bob")), Some(alice));
    assert_eq!(scenario.refuses(700, campaign(ALICE).session(id)), Rejection::SessionExpired);
    assert_eq!(scenario.refuses(700, campaign(ALICE)), Rejection::HandedOver);
}

#[test]
fn an_ended_session_ends_its_unclaimed_hand_over() {
    let (mut scenario, id) = bob_campaigns_in_a_session();
    scenario.kill(2);
    let alice = scenario.releases(100, hand_over(ALICE, "job", "bob"));
    let fence = scenario.so_far().grant_to(BOB).fence;
    assert_eq!(
        scenario.leader_does(200, end_session(BOB, id)),
        Ok(CommandOutput::SessionEnded { released: 1 })
    );
    assert_eq!(scenario.holder("job").as_deref(), Some("carol"));
    // The leader had already proposed the unclaim.
    assert_eq!(scenario.leader_does(201, unclaim("job", fence)), Err(Rejection::NotHolder));
    assert_eq!(scenario.releases(202, hand_over(ALICE, "job", "bob")), alice);
}

#[test]
fn an_unclaimed_hand_over_to_a_session_resumes_its_wait() {
    let (mut scenario, id) = bob_campaigns_in_a_session();
    scenario.kill(2);
    scenario.releases(100, hand_over(ALICE, "job", "bob"));
    let fence = scenario.so_far().grant_to(BOB).fence;
    scenario.leader_does(600, unclaim("job", fence)).unwrap();
    assert_eq!(
        (scenario.holder("job").as_deref(), scenario.kept_by(id)),
        (Some("carol"), (jobs(0), jobs(1)))
    );
    assert_eq!(scenario.tick(1_000).wait_ends_of(BOB), [(1_000, Cause::SessionExpired)]);
}

/// After a gap in the log, the session expires in the entry of the hand-over.
#[test]
fn a_hand_over_to_an_expired_session_is_refused() {
    let (mut scenario, _) = bob_campaigns_in_a_session();
    scenario.leap(1_000);
    assert_eq!(scenario.refuses(1_000, hand_over(ALICE, "job", "bob")), Rejection::NoSuchCandidate);
    assert_eq!(scenario.holder("job").as_deref(), Some("alice"));
}

#[test]
fn proclaiming_in_a_session_does_not_extend_the_session() {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 1_000)).id;
    scenario.grants(0, campaign(ALICE).metadata("1").session(id));
    let grant = scenario.grants(300, proclaim(ALICE, "job", "2"));
    assert_eq!((grant.metadata.as_json(), grant.ttl.ms(), grant.expires_in_ms), ("2", 1_000, 700));
    for known in ["1", "2"] {
        let again = scenario.grants(400, campaign(ALICE).metadata(known).session(id));
        assert_eq!((again.metadata.as_json(), again.expires_in_ms), ("2", 600));
    }
    assert_eq!(scenario.tick(1_000).hold_ends_of(ALICE).len(), 1);
    assert_eq!(scenario.refuses(1_000, proclaim(ALICE, "job", "3")), Rejection::LeaseExpired);
}

#[test]
fn the_end_of_a_session_grants_a_waiter_for_all_its_locks() {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 1_000)).id;
    scenario.grants(0, acquire(ALICE, "plain").session(id));
    scenario.grants(0, acquire(ALICE, "pool").permits(2, 3).session(id));
    scenario.grants(0, acquire(ALICE, "shared").shared().session(id));
    let waits = acquire_many(BOB, &["shared", "pool", "plain"]).permits_of("pool", 2, 3).wait_ms(WAIT_MS);
    assert!(matches!(scenario.does_many(0, &waits), Ok(CommandOutput::Queued { place: 1 })));
    scenario.queues(0, acquire(CAROL, "plain").wait_ms(WAIT_MS));
    let event_log = scenario.tick(1_000);
    assert_eq!(event_log.grants(), [("bob", "shared"), ("bob", "pool"), ("bob", "plain")]);
    assert_eq!(
        (scenario.holder("plain").as_deref(), scenario.queue("plain")),
        (Some("bob"), vec!["carol".into()])
    );
}

#[test]
fn the_end_of_a_session_grants_a_waiter_for_many_behind_it() {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 1_000)).id;
    scenario.grants(0, acquire(DAVE, "a").shared());
    scenario.queues(0, acquire(ALICE, "a").session(id).wait_ms(WAIT_MS));
    let waits = acquire_many(BOB, &["b", "a"]).shared().wait_ms(WAIT_MS);
    assert!(matches!(scenario.does_many(0, &waits), Ok(CommandOutput::Queued { place: 2 })));
    scenario.leader_does(500, end_session(ALICE, id)).unwrap();
    assert_eq!(scenario.holders("a"), ["dave", "bob"]);
    assert_eq!(scenario.holders("b"), ["bob"]);
}

#[test]
fn a_waiter_for_many_behind_two_sessions_waits_for_both() {
    let mut scenario = Scenario::default();
    let alice = scenario.keeps(0, open_session(ALICE, 1_000)).id;
    let carol = scenario.keeps(0, open_session(CAROL, 2_000)).id;
    scenario.grants(0, acquire(ALICE, "a").session(alice));
    scenario.grants(0, acquire(CAROL, "b").session(carol));
    let waits = acquire_many(BOB, &["a", "b"]).wait_ms(WAIT_MS);
    assert!(matches!(scenario.does_many(0, &waits), Ok(CommandOutput::Queued { .. })));
    scenario.tick(1_000);
    assert_eq!((scenario.holder("a"), scenario.queue("a")), (None, vec!["bob".to_owned()]));
    scenario.tick(2_000);
    assert_eq!(
        (scenario.holder("a").as_deref(), scenario.holder("b").as_deref()),
        (Some("bob"), Some("bob"))
    );
    assert_eq!(scenario.so_far().grants().len(), 4);
}

#[test]
fn a_token_whose_wait_ended_with_its_session_cannot_start_a_multi_lock_acquire() {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 1_000)).id;
    scenario.grants(0, acquire(BOB, "busy").ttl_ms(600_000));
    scenario.queues(0, acquire(ALICE, "busy").session(id).wait_ms(WAIT_MS));
    let many = acquire_many(ALICE, &["free", "busy"]).wait_ms(WAIT_MS);
    let at_busy = |why| Err(Rejection::Of { lock: name_of("busy"), why: Box::new(why) });
    assert_eq!(scenario.does_many(500, &many), at_busy(Rejection::TokenConflict));
    scenario.leader_does(600, end_session(ALICE, id)).unwrap();
    assert_eq!(scenario.does_many(700, &many), at_busy(Rejection::SessionExpired));
    assert_eq!(scenario.holder("free"), None);
    scenario.releases(800, release(BOB, "busy"));
}

fn name_of(lock: &str) -> LockName {
    LockName::new(lock).unwrap()
}
