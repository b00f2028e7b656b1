//! The access policy, callers and their quotas.

use holdfast_core::{
    AccessText, Caller, CallerName, Cause, ClusterId, CommandOutput, DecodeError, EncodedOp, Holds, Op,
    Quota, QuotaKind, Rejection, Reseed, Usage,
};

use crate::action::{ALICE, BOB, CAROL, DAVE, acquire, hand_over, open_session, release};
use crate::many_action::acquire_many;
use crate::story::Story;

fn billing(limit: u64) -> Caller {
    let quota = Quota { holds: Some(limit), waits: Some(limit), sessions: Some(limit) };
    Caller { name: CallerName::new("billing").unwrap(), quota }
}

fn set_access(replaces: u64, text: &str) -> Op {
    Op::SetAccess { replaces, text: AccessText::new(text).unwrap() }
}

/// Alice holds `db`. Billing has used up a quota of one: Bob holds `own`, waits for `db` and has a session.
fn billing_at_its_limits() -> Story {
    let mut story = Story::at_version_2();
    story.grants(0, acquire(ALICE, "db"));
    story.caller = Some(billing(1));
    story.grants(0, acquire(BOB, "own"));
    story.queues(0, acquire(BOB, "db").wait_ms(9_000));
    story.keeps(0, open_session(BOB, 9_000));
    story
}

#[test]
fn the_access_policy_changes_by_compare_and_set_and_a_retry_succeeds() {
    let mut story = Story::at_version_2();
    for _ in 0..2 {
        assert_eq!(story.leader_does(0, set_access(0, "one")), Ok(CommandOutput::Done));
    }
    for stale in [set_access(0, "two"), set_access(2, "one"), set_access(u64::MAX, "one")] {
        assert_eq!(story.leader_does(0, stale), Err(Rejection::RevisionConflict { current: 1 }));
    }
    assert_eq!((story.table.access().revision, story.table.access().text.as_str()), (1, "one"));
    assert!(AccessText::new(&"x".repeat(AccessText::LEN_MAX + 1)).is_err());
}

#[test]
fn holders_waiters_sessions_and_events_name_their_caller() {
    let story = billing_at_its_limits();
    assert_eq!(story.lock("db").holders[0].owner.caller(), None);
    let sessions = story.table.list_sessions(None, 1, story.table.now()).sessions;
    for owner in [
        &story.lock("own").holders[0].owner,
        &story.lock("db").queue[0].owner,
        &sessions[0].owner,
        &story.so_far().0[1].1.owner,
    ] {
        assert_eq!((owner.as_str(), owner.caller()), ("bob", Some("billing")));
    }
}

#[test]
fn a_full_quota_rejects_requests_until_usage_drops() {
    let mut story = billing_at_its_limits();
    let full = |which, used| Err(Rejection::QuotaFull { which, limit: 1, used });
    assert_eq!(story.does(0, &acquire(CAROL, "free")), full(QuotaKind::Holds, 1));
    assert_eq!(story.does(0, &acquire(CAROL, "db").wait_ms(100)), full(QuotaKind::Waits, 1));
    assert_eq!(story.leader_does(0, open_session(CAROL, 9_000)), full(QuotaKind::Sessions, 1));
    story.tick(30_000);
    assert_eq!(story.table.usages().count(), 0);
    assert_eq!(story.does_many(30_000, &acquire_many(DAVE, &["a", "b"])), full(QuotaKind::Holds, 0));
    story.grants(30_000, acquire(CAROL, "free"));
}

#[test]
fn a_retry_needs_no_quota_and_keeps_the_original_caller() {
    let mut story = billing_at_its_limits();
    for caller in [Some(billing(0)), None] {
        story.caller = caller;
        assert_eq!(story.grants(0, acquire(ALICE, "db")).owner.caller(), None);
        story.grants(0, acquire(BOB, "own"));
        story.queues(0, acquire(BOB, "db").wait_ms(9_000));
        story.keeps(0, open_session(BOB, 9_000));
        assert_eq!(story.table.usage("billing"), Usage { holds: 1, waits: 1, sessions: 1, key_bytes: 0 });
    }
}

#[test]
fn neither_the_queue_nor_a_hand_over_takes_a_caller_past_its_quota_of_holds() {
    let mut story = billing_at_its_limits();
    story.caller = None;
    story.queues(0, acquire(CAROL, "db").wait_ms(9_000));
    assert_eq!(story.refuses(5, hand_over(ALICE, "db", "bob")), Rejection::NoSuchCandidate);
    story.releases(10, release(ALICE, "db"));
    assert_eq!(story.so_far().wait_ends_of(BOB), [(10, Cause::QuotaFull)]);
    assert_eq!(story.holders("db"), ["carol"]);
}

#[test]
fn a_reseeded_cluster_keeps_the_access_policy_and_the_usage() {
    let mut story = billing_at_its_limits();
    story.leader_does(0, set_access(0, "one")).unwrap();
    let mut table = story.table.clone();
    table
        .reseed(&Reseed {
            cluster: ClusterId(2),
            since_unix_ms: 0,
            last_known_fence: None,
            holds: Holds::Kept,
        })
        .unwrap();
    assert_eq!(table.access(), story.table.access());
    assert!(table.usages().eq(story.table.usages()));
}

#[test]
fn a_nested_as_caller_operation_does_not_decode() {
    let wrap = |op| Op::AsCaller { caller: billing(1), op: Box::new(op) };
    assert_eq!(EncodedOp::new(&wrap(wrap(open_session(BOB, 100)))).decode(), Err(DecodeError::Malformed));
}

#[test]
fn an_absent_waiter_that_returns_to_a_free_lock_without_quota_is_refused() {
    let mut story = billing_at_its_limits();
    story.kill(BOB.node);
    story.releases(3_000, release(ALICE, "db"));
    let full = Rejection::QuotaFull { which: QuotaKind::Holds, limit: 1, used: 1 };
    assert_eq!(story.refuses(3_000, acquire(BOB, "db").wait_ms(9_000).through(1)), full);
    assert_eq!(story.names(), ["own"]);
}
