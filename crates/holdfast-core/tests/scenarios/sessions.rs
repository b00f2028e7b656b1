//! One keep-alive for many locks.

use holdfast_core::{
    AttemptState, Cause, CommandOutput, Op, Rejection, SESSION_LEN_MAX, SessionId, SessionRef,
    TOMBSTONE_TTL_MS,
};

use crate::action::{
    ALICE, BOB, CAROL, DAVE, abandon, acquire, end_session, open_session, release, renew, renew_session,
    session_key, unclaim,
};
use crate::scenario::Scenario;

/// Alice's session of 1 s holds `a` and `b` and waits for `busy`, which Bob holds.
fn alice_keeps_three() -> (Scenario, SessionId) {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 1_000)).id;
    scenario.grants(0, acquire(BOB, "busy").ttl_ms(600_000));
    scenario.grants(0, acquire(ALICE, "a").session(id));
    scenario.grants(0, acquire(ALICE, "b").session(id));
    scenario.queues(0, acquire(ALICE, "busy").session(id).wait_ms(60_000));
    (scenario, id)
}

fn nothing() -> (Vec<String>, Vec<String>) {
    (vec![], vec![])
}

#[test]
fn one_renewal_keeps_everything_that_the_session_holds_and_waits_for() {
    let (mut scenario, id) = alice_keeps_three();
    for at_ms in (900..10_000).step_by(900) {
        assert_eq!(scenario.keeps(at_ms, renew_session(ALICE, id)).expires_in_ms, 1_000);
    }
    assert_eq!(scenario.kept_by(id), (vec!["a".into(), "b".into()], vec!["busy".into()]));
    assert_eq!(
        (scenario.holder("a").as_deref(), scenario.queue("busy")),
        (Some("alice"), vec!["alice".into()])
    );
    let holder = &scenario.lock("a").holders[0];
    assert_eq!((holder.session, holder.ttl.ms(), holder.expires_in_ms), (Some(id), 1_000, 1_000));
}

#[test]
fn an_expired_session_ends_all_its_holds_and_waits_together() {
    let (mut scenario, id) = alice_keeps_three();
    scenario.queues(0, acquire(CAROL, "a").wait_ms(60_000));
    let event_log = scenario.tick(1_000);
    assert_eq!(event_log.wait_ends_of(ALICE), [(1_000, Cause::SessionExpired)]);
    let endings: Vec<_> = event_log.hold_ends_of(ALICE).iter().map(|(at, _, cause)| (*at, *cause)).collect();
    assert_eq!(endings, [(1_000, Cause::SessionExpired); 2]);
    assert_eq!((scenario.holder("a").as_deref(), scenario.holder("b")), (Some("carol"), None));
    assert_eq!(scenario.session(id), None);
    assert_eq!(scenario.tick(200_000).hold_ends_of(ALICE), []);
}

#[test]
fn ending_a_session_is_atomic_and_idempotent() {
    let (mut scenario, id) = alice_keeps_three();
    scenario.queues(0, acquire(CAROL, "b").wait_ms(60_000));
    for at_ms in [500, 501, 40_000] {
        assert_eq!(
            scenario.leader_does(at_ms, end_session(ALICE, id)),
            Ok(CommandOutput::SessionEnded { released: 2 })
        );
    }
    assert_eq!(scenario.so_far().wait_ends_of(ALICE), [(500, Cause::SessionEnded)]);
    assert_eq!(scenario.so_far().grant_to(CAROL).at_ms, 500);
    assert_eq!(scenario.holder("a"), None);
}

#[test]
fn an_ending_session_is_not_granted_the_locks_that_it_frees() {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 1_000)).id;
    scenario.grants(0, acquire(ALICE, "db").session(id));
    scenario.queues(0, acquire(ALICE, "db").session(id).token("another").wait_ms(60_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    scenario.leader_does(500, end_session(ALICE, id)).unwrap();
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
    assert_eq!(scenario.table.last_fence(), 2);
}

/// After a gap in the log, a lease and two sessions expire in one entry.
#[test]
fn a_waiter_of_an_expired_session_gets_no_grant() {
    let mut scenario = Scenario::default();
    let (alice, carol) =
        (scenario.keeps(0, open_session(ALICE, 1_000)).id, scenario.keeps(0, open_session(CAROL, 900)).id);
    scenario.grants(0, acquire(BOB, "bobs").ttl_ms(500));
    scenario.grants(0, acquire(CAROL, "carols").session(carol));
    for lock in ["bobs", "carols"] {
        scenario.queues(0, acquire(ALICE, lock).session(alice).wait_ms(60_000));
        scenario.queues(0, acquire(DAVE, lock).wait_ms(60_000));
    }
    let event_log = scenario.leap(1_500);
    assert_eq!(event_log.wait_ends_of(ALICE), [(1_500, Cause::SessionExpired); 2]);
    scenario.tick(2_000);
    assert_eq!(scenario.so_far().grants().iter().filter(|(owner, _)| *owner == "alice").count(), 0);
    assert_eq!(
        (scenario.holder("bobs").as_deref(), scenario.holder("carols").as_deref()),
        (Some("dave"), Some("dave"))
    );
}

#[test]
fn reopening_a_session_with_the_same_token_returns_it_and_resets_its_ttl() {
    let mut scenario = Scenario::default();
    let first = scenario.keeps(0, open_session(ALICE, 1_000));
    let again = scenario.keeps(900, open_session(ALICE, 1_000));
    assert_eq!((again.id, again.expires_in_ms), (first.id, 1_000));
    assert_eq!(scenario.leader_does(900, open_session(ALICE, 2_000)), Err(Rejection::TokenConflict));
    let Op::OpenSession { key, ttl, .. } = open_session(ALICE, 1_000) else { panic!("it opens") };
    let other_owner = Op::OpenSession { key, owner: holdfast_core::Owner::default(), ttl };
    assert_eq!(scenario.leader_does(900, other_owner), Err(Rejection::TokenConflict));
    assert_ne!(scenario.keeps(900, open_session(BOB, 1_000)).id, first.id);
    // The session expires at 1,900 ms.
    assert_eq!(scenario.leader_does(1_900, open_session(ALICE, 1_000)), Err(Rejection::SessionExpired));
    let anew = scenario.keeps(1_900 + TOMBSTONE_TTL_MS, open_session(ALICE, 1_000));
    assert_ne!(anew.id, first.id);
    assert_eq!(scenario.keeps(1_901 + TOMBSTONE_TTL_MS, open_session(ALICE, 1_000)).id, anew.id);
}

#[test]
fn an_expired_session_is_never_revived_and_leaves_a_tombstone() {
    let (mut scenario, id) = alice_keeps_three();
    let until = 1_000 + TOMBSTONE_TTL_MS;
    for at_ms in [1_000, until - 1] {
        assert_eq!(scenario.leader_does(at_ms, renew_session(ALICE, id)), Err(Rejection::SessionExpired));
        assert_eq!(scenario.leader_does(at_ms, end_session(ALICE, id)), Err(Rejection::SessionExpired));
        assert_eq!(scenario.refuses(at_ms, acquire(ALICE, "c").session(id)), Rejection::SessionExpired);
    }
    for op in [renew_session(ALICE, id), end_session(ALICE, id)] {
        assert_eq!(scenario.leader_does(until, op), Err(Rejection::SessionNotFound));
    }
    assert_eq!(scenario.refuses(until, acquire(ALICE, "c").session(id)), Rejection::SessionNotFound);
}

#[test]
fn a_live_or_expired_session_rejects_another_token() {
    let (mut scenario, id) = alice_keeps_three();
    for at_ms in [500, 1_500] {
        for op in [renew_session(BOB, id), end_session(BOB, id)] {
            assert_eq!(scenario.leader_does(at_ms, op), Err(Rejection::SessionNotYours));
        }
        let stolen = acquire(BOB, "c").session(id);
        assert_eq!(scenario.refuses(at_ms, stolen), Rejection::SessionNotYours);
    }
    let unknown = SessionRef { id: SessionId(9_999), key: session_key("alice") };
    assert_eq!(scenario.leader_does(1_500, Op::RenewSession(unknown)), Err(Rejection::SessionNotFound));
}

#[test]
fn a_retried_acquire_in_a_session_finds_its_grant_or_queue_position() {
    let (mut scenario, id) = alice_keeps_three();
    let first = scenario.grants(300, acquire(ALICE, "a").session(id));
    assert_eq!(first.expires_in_ms, 700);
    assert_eq!(scenario.queues(300, acquire(ALICE, "busy").session(id).wait_ms(60_000)), 1);
    assert_eq!(scenario.kept_by(id).0, ["a", "b"]);
    let other = scenario.keeps(300, open_session(CAROL, 30_000)).id;
    for lock in ["a", "busy"] {
        let elsewhere = acquire(ALICE, lock).session(other).session_token("carol").wait_ms(60_000);
        assert_eq!(scenario.refuses(300, elsewhere), Rejection::TokenConflict);
        assert_eq!(scenario.refuses(300, acquire(ALICE, lock).wait_ms(60_000)), Rejection::TokenConflict);
    }
    assert_eq!(
        scenario.refuses(300, acquire(BOB, "busy").session(id).session_token("alice")),
        Rejection::TokenConflict
    );
}

#[test]
fn a_hold_in_a_session_can_be_released_but_not_extended_individually() {
    let (mut scenario, id) = alice_keeps_three();
    let grant = scenario.renews(400, renew(ALICE, "a").ttl_ms(60_000));
    assert_eq!((grant.ttl.ms(), grant.expires_in_ms), (1_000, 600));
    assert_eq!(scenario.releases(500, release(ALICE, "a")), Some(grant.fence));
    assert_eq!(scenario.releases(500, release(ALICE, "busy")), None);
    assert_eq!(scenario.kept_by(id), (vec!["b".into()], vec![]));
    scenario.tick(1_000);
    assert_eq!(
        scenario.so_far().hold_ends_of(ALICE).last().map(|(at, _, cause)| (*at, *cause)),
        Some((1_000, Cause::SessionExpired))
    );
}

#[test]
fn a_hold_ended_by_its_session_reports_expired_or_released_like_the_session() {
    let (mut scenario, _) = alice_keeps_three();
    scenario.tick(1_000);
    assert_eq!(scenario.refuses(1_000, renew(ALICE, "a")), Rejection::LeaseExpired);
    assert_eq!(scenario.refuses(1_000, release(ALICE, "a")), Rejection::LeaseExpired);
    let (mut scenario, id) = alice_keeps_three();
    scenario.leader_does(10, end_session(ALICE, id)).unwrap();
    assert_eq!(scenario.refuses(10, renew(ALICE, "a")), Rejection::LeaseReleased);
    assert!(scenario.releases(10, release(ALICE, "a")).is_some());
}

#[test]
fn a_wait_ended_by_its_session_reports_session_expired() {
    let (mut scenario, id) = alice_keeps_three();
    scenario.leader_does(10, end_session(ALICE, id)).unwrap();
    assert_eq!(
        scenario.attempt_state(&acquire(ALICE, "busy"), "busy"),
        AttemptState::Ended(Cause::SessionEnded)
    );
    assert_eq!(scenario.refuses(10, acquire(ALICE, "busy").session(id)), Rejection::SessionExpired);
    assert_eq!(scenario.refuses(10, acquire(ALICE, "busy").wait_ms(1_000)), Rejection::SessionExpired);
    assert_eq!(scenario.refuses(10, release(ALICE, "busy")), Rejection::SessionExpired);
    assert_eq!(scenario.refuses(10, renew(ALICE, "busy")), Rejection::NotHolder);
}

#[test]
fn a_waiter_of_a_session_gets_the_lock_for_as_long_as_the_session_lives() {
    let (mut scenario, id) = alice_keeps_three();
    scenario.releases(300, release(BOB, "busy"));
    assert_eq!(scenario.kept_by(id), (vec!["a".into(), "b".into(), "busy".into()], vec![]));
    assert_eq!(scenario.grants(400, acquire(ALICE, "busy").session(id)).expires_in_ms, 600);
    assert_eq!(scenario.tick(1_000).hold_ends_of(ALICE).len(), 3);
}

#[test]
fn an_unclaimed_grant_in_a_session_resumes_its_wait() {
    let (mut scenario, id) = alice_keeps_three();
    scenario.releases(100, release(BOB, "busy"));
    let fence = scenario.lock("busy").holders[0].fence;
    scenario.kill(1);
    scenario.leader_does(200, unclaim("busy", fence)).unwrap();
    assert_eq!(scenario.kept_by(id), (vec!["a".into(), "b".into()], vec!["busy".into()]));
    assert_eq!(scenario.tick(1_000).wait_ends_of(ALICE), [(1_000, Cause::SessionExpired)]);
    assert_eq!(scenario.lock("busy").queue_length, 0);
}

#[test]
fn an_expired_session_ends_its_unclaimed_grant() {
    let ends: [fn(&mut Scenario, SessionId); 2] = [
        |scenario, _| drop(scenario.tick(1_000)),
        |scenario, id| drop(scenario.leader_does(1_000, end_session(ALICE, id))),
    ];
    for end in ends {
        let (mut scenario, id) = alice_keeps_three();
        scenario.queues(0, acquire(CAROL, "busy").wait_ms(60_000));
        scenario.releases(100, release(BOB, "busy"));
        assert_eq!(scenario.holder("busy").as_deref(), Some("alice"));
        let fence = scenario.lock("busy").holders[0].fence;
        end(&mut scenario, id);
        assert_eq!(scenario.holder("busy").as_deref(), Some("carol"));
        // The leader had already proposed the unclaim.
        assert_eq!(scenario.leader_does(1_001, unclaim("busy", fence)), Err(Rejection::NotHolder));
    }
}

#[test]
fn an_attempt_that_ends_in_any_way_leaves_nothing_in_its_session() {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 600_000)).id;
    scenario.grants(0, acquire(BOB, "busy").ttl_ms(600_000));
    assert!(matches!(scenario.refuses(0, acquire(ALICE, "busy").session(id)), Rejection::Held { .. }));
    assert_eq!(scenario.kept_by(id), nothing());
    scenario.queues(0, acquire(ALICE, "busy").session(id).wait_ms(100).token("times out"));
    scenario.queues(0, acquire(ALICE, "busy").session(id).wait_ms(60_000).token("hangs up"));
    scenario.queues(0, acquire(ALICE, "busy").session(id).wait_ms(60_000).token("stops"));
    scenario.grants(0, acquire(ALICE, "free").session(id));
    scenario.abandons(50, abandon(ALICE, "busy").token("hangs up"));
    scenario.abandons(50, abandon(ALICE, "free"));
    assert!(matches!(
        scenario.refuses(50, acquire(ALICE, "busy").session(id).token("stops")),
        Rejection::Held { .. }
    ));
    scenario.tick(100);
    assert_eq!(scenario.kept_by(id), nothing());
    assert_eq!(
        scenario.leader_does(200, end_session(ALICE, id)),
        Ok(CommandOutput::SessionEnded { released: 0 })
    );
}

#[test]
fn a_session_keeps_shared_holds_and_permits_like_exclusive_holds() {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 1_000)).id;
    scenario.grants(0, acquire(ALICE, "db").shared().session(id));
    scenario.grants(0, acquire(BOB, "db").shared().ttl_ms(60_000));
    scenario.grants(0, acquire(ALICE, "pool").permits(2, 3).session(id));
    scenario.queues(0, acquire(CAROL, "pool").permits(3, 3).wait_ms(60_000));
    assert_eq!(
        scenario.refuses(0, acquire(ALICE, "pool").permits(1, 3).session(id)),
        Rejection::TokenConflict
    );
    scenario.tick(1_000);
    assert_eq!(
        (scenario.holders("db"), scenario.holders("pool")),
        (vec!["bob".into()], vec!["carol".into()])
    );
}

#[test]
fn a_full_session_rejects_more_locks_and_releases_all_of_them_when_it_ends() {
    let mut scenario = Scenario::default();
    let id = scenario.keeps(0, open_session(ALICE, 30_000)).id;
    for n in 0..SESSION_LEN_MAX {
        scenario.grants(0, acquire(ALICE, &format!("lock {n}")).session(id));
    }
    assert_eq!(scenario.refuses(0, acquire(ALICE, "one more").session(id)), Rejection::SessionFull);
    scenario.grants(0, acquire(ALICE, "lock 7").session(id));
    scenario.releases(1, release(ALICE, "lock 7"));
    scenario.grants(1, acquire(ALICE, "one more").session(id));
    let released = SESSION_LEN_MAX as u64;
    assert_eq!(scenario.leader_does(2, end_session(ALICE, id)), Ok(CommandOutput::SessionEnded { released }));
    assert_eq!(scenario.table.counts(), (0, 0));
}

#[test]
fn sessions_are_listed_in_the_order_in_which_they_were_opened() {
    let (mut scenario, alice) = alice_keeps_three();
    let bob = scenario.keeps(10, open_session(BOB, 60_000)).id;
    let carol = scenario.keeps(10, open_session(CAROL, 60_000)).id;
    let page = scenario.table.list_sessions(None, 2, scenario.table.now());
    assert_eq!(page.sessions.iter().map(|session| session.id).collect::<Vec<_>>(), [alice, bob]);
    assert_eq!((page.sessions[0].held, page.sessions[0].waiting), (2, 1));
    assert_eq!((page.next, page.sessions[0].expires_in_ms), (Some(bob), 990));
    let page = scenario.table.list_sessions(page.next, 2, scenario.table.now());
    assert_eq!((page.sessions[0].id, page.sessions.len(), page.next), (carol, 1, None));
    scenario.leader_does(20, end_session(BOB, bob)).unwrap();
    assert_eq!(scenario.table.sessions_len(), 2);
}

#[test]
fn a_waiter_that_retries_does_not_renew_its_session() {
    let (mut scenario, id) = alice_keeps_three();
    scenario.queues(900, acquire(ALICE, "busy").session(id).wait_ms(60_000));
    assert_eq!(scenario.tick(1_000).wait_ends_of(ALICE), [(1_000, Cause::SessionExpired)]);
}
