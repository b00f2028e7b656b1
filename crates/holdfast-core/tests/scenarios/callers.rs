//! The access policy, callers and their quotas.

use holdfast_core::{
    AccessText, Caller, CallerName, Cause, ClusterId, CommandOutput, DecodeError, EncodedOp, Holds, Op,
    Quota, QuotaKind, Rejection, Reseed, Usage,
};

use crate::action::{ALICE, BOB, CAROL, DAVE, acquire, hand_over, open_session, release};
use crate::many_action::acquire_many;
use crate::scenario::Scenario;

fn billing(limit: u64) -> Caller {
    let quota = Quota { holds: Some(limit), waits: Some(limit), sessions: Some(limit) };
    Caller { name: CallerName::new("billing").unwrap(), quota }
}

fn set_access(replaces: u64, text: &str) -> Op {
    Op::SetAccess { replaces, text: AccessText::new(text).unwrap() }
}

/// Alice holds `db`. Billing has used up a quota of one: Bob holds `own`, waits for `db` and has a session.
fn billing_at_its_limits() -> Scenario {
    let mut scenario = Scenario::at_version_2();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.caller = Some(billing(1));
    scenario.grants(0, acquire(BOB, "own"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(9_000));
    scenario.keeps(0, open_session(BOB, 9_000));
    scenario
}

#[test]
fn the_access_policy_changes_by_compare_and_set_and_a_retry_succeeds() {
    let mut scenario = Scenario::at_version_2();
    for _ in 0..2 {
        assert_eq!(scenario.leader_does(0, set_access(0, "one")), Ok(CommandOutput::Done));
    }
    for stale in [set_access(0, "two"), set_access(2, "one"), set_access(u64::MAX, "one")] {
        assert_eq!(scenario.leader_does(0, stale), Err(Rejection::RevisionConflict { current: 1 }));
    }
    assert_eq!((scenario.table.access().revision, scenario.table.access().text.as_str()), (1, "one"));
    assert!(AccessText::new(&"x".repeat(AccessText::LEN_MAX + 1)).is_err());
}

#[test]
fn holders_waiters_sessions_and_events_name_their_caller() {
    let scenario = billing_at_its_limits();
    assert_eq!(scenario.lock("db").holders[0].owner.caller(), None);
    let sessions = scenario.table.list_sessions(None, 1, scenario.table.now()).sessions;
    for owner in [
        &scenario.lock("own").holders[0].owner,
        &scenario.lock("db").queue[0].owner,
        &sessions[0].owner,
        &scenario.so_far().0[1].1.owner,
    ] {
        assert_eq!((owner.as_str(), owner.caller()), ("bob", Some("billing")));
    }
}

#[test]
fn a_full_quota_rejects_requests_until_usage_drops() {
    let mut scenario = billing_at_its_limits();
    let full = |which, used| Err(Rejection::QuotaFull { which, limit: 1, used });
    assert_eq!(scenario.does(0, &acquire(CAROL, "free")), full(QuotaKind::Holds, 1));
    assert_eq!(scenario.does(0, &acquire(CAROL, "db").wait_ms(100)), full(QuotaKind::Waits, 1));
    assert_eq!(scenario.leader_does(0, open_session(CAROL, 9_000)), full(QuotaKind::Sessions, 1));
    scenario.tick(30_000);
    assert_eq!(scenario.table.usages().count(), 0);
    assert_eq!(scenario.does_many(30_000, &acquire_many(DAVE, &["a", "b"])), full(QuotaKind::Holds, 0));
    scenario.grants(30_000, acquire(CAROL, "free"));
}

#[test]
fn a_retry_needs_no_quota_and_keeps_the_original_caller() {
    let mut scenario = billing_at_its_limits();
    for caller in [Some(billing(0)), None] {
        scenario.caller = caller;
        assert_eq!(scenario.grants(0, acquire(ALICE, "db")).owner.caller(), None);
        scenario.grants(0, acquire(BOB, "own"));
        scenario.queues(0, acquire(BOB, "db").wait_ms(9_000));
        scenario.keeps(0, open_session(BOB, 9_000));
        assert_eq!(scenario.table.usage("billing"), Usage { holds: 1, waits: 1, sessions: 1, key_bytes: 0 });
    }
}

#[test]
fn neither_the_queue_nor_a_hand_over_takes_a_caller_past_its_quota_of_holds() {
    let mut scenario = billing_at_its_limits();
    scenario.caller = None;
    scenario.queues(0, acquire(CAROL, "db").wait_ms(9_000));
    assert_eq!(scenario.refuses(5, hand_over(ALICE, "db", "bob")), Rejection::NoSuchCandidate);
    scenario.releases(10, release(ALICE, "db"));
    assert_eq!(scenario.so_far().wait_ends_of(BOB), [(10, Cause::QuotaFull)]);
    assert_eq!(scenario.holders("db"), ["carol"]);
}

#[test]
fn a_reseeded_cluster_keeps_the_access_policy_and_the_usage() {
    let mut scenario = billing_at_its_limits();
    scenario.leader_does(0, set_access(0, "one")).unwrap();
    let mut table = scenario.table.clone();
    table
        .reseed(&Reseed {
            cluster: ClusterId(2),
            since_unix_ms: 0,
            last_known_fence: None,
            holds: Holds::Kept,
        })
        .unwrap();
    assert_eq!(table.access(), scenario.table.access());
    assert!(table.usages().eq(scenario.table.usages()));
}

#[test]
fn a_nested_as_caller_operation_does_not_decode() {
    let wrap = |op| Op::AsCaller { caller: billing(1), op: Box::new(op) };
    assert_eq!(EncodedOp::new(&wrap(wrap(open_session(BOB, 100)))).decode(), Err(DecodeError::Malformed));
}

#[test]
fn an_absent_waiter_that_returns_to_a_free_lock_without_quota_is_refused() {
    let mut scenario = billing_at_its_limits();
    scenario.kill(BOB.node);
    scenario.releases(3_000, release(ALICE, "db"));
    let full = Rejection::QuotaFull { which: QuotaKind::Holds, limit: 1, used: 1 };
    assert_eq!(scenario.refuses(3_000, acquire(BOB, "db").wait_ms(9_000).through(1)), full);
    assert_eq!(scenario.names(), ["own"]);
}
