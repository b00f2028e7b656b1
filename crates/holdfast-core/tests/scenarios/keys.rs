//! Transactions, their repetitions and reservations, TTLs, limits and scans.

use std::collections::BTreeSet;

use holdfast_core::keys::{
    Blob, Change, Draft, EFFECTS_MAX, Effect, Expiry, Found, KEY_BYTES_DEFAULT, Key, KeyChange,
    RESERVATION_MS, Refusal, TRANSACTION_BYTES_MAX, TimeLeft, Transaction, VALUE_LEN_MAX,
};
use holdfast_core::{Batch, ClusterTime, Op};

use crate::action::{ALICE, acquire};
use crate::key_client::{key, restored, set, string, take, transaction, write};
use crate::scenario::Scenario;

/// Reads the key and replaces its value.
fn update(value: &str) -> impl Fn(&mut Draft) {
    move |draft| {
        draft.peek(&key("k"));
        write(draft, "k", Change::SetCounter(value.into())).unwrap();
    }
}

/// The next try of the same call.
fn again(scenario: &Scenario, first: &Transaction, value: &str) -> Transaction {
    let mut next = scenario.drafts(first.id.call.node, update(value));
    next.id.call = first.id.call;
    next
}

#[test]
fn of_two_redis_locks_drafted_from_the_same_state_only_the_first_commits() {
    let mut scenario = Scenario::at_version_3();
    let first = scenario.drafts(1, take(key("k"), "a", 1_000));
    let second = scenario.drafts(2, |draft| {
        write(draft, "other", set("b")).unwrap();
        take(key("k"), "b", 1_000)(draft);
    });
    assert!(scenario.proposes(0, &first) && !scenario.proposes(0, &second));
    assert_eq!((scenario.found("k"), scenario.found("other")), (string("a"), Found::Absent));
}

#[test]
fn a_ttl_counts_from_the_commit_and_a_late_renewal_fails() {
    let mut scenario = Scenario::at_version_3();
    let taking = scenario.drafts(1, take(key("k"), "a", 50));
    assert!(scenario.proposes(1_000, &taking));
    scenario.tick(1_049);
    assert_eq!(scenario.draft().time_left(&key("k")), TimeLeft::Ms(1));
    let renewal = scenario.drafts(1, |draft| write(draft, "k", Change::Expire(Expiry::AfterMs(50))).unwrap());
    assert!(!scenario.proposes(1_050, &renewal));
    assert_eq!((scenario.found("k"), scenario.table.next_due()), (Found::Absent, None));
}

#[test]
fn a_retried_transaction_gets_the_same_verdict_and_has_no_second_effect() {
    let mut scenario = Scenario::at_version_3();
    let won = scenario.drafts(1, take(key("k"), "a", 100));
    let lost = scenario.drafts(2, take(key("k"), "b", 100));
    assert!(scenario.proposes(0, &won) && !scenario.proposes(0, &lost));
    scenario.table = restored(&scenario.table);
    // The key has expired, so the precondition of both transactions is true again.
    assert!(scenario.proposes(200, &won) && !scenario.proposes(200, &lost));
    assert_eq!(scenario.found("k"), Found::Absent);
}

#[test]
fn a_transaction_that_its_node_no_longer_awaits_does_not_commit() {
    for (boot, oldest_awaited) in [(1, 7), (2, 0)] {
        let mut scenario = Scenario::at_version_3();
        let late = scenario.drafts(1, take(key("k"), "a", 100));
        let mut next = scenario.drafts(1, |draft| write(draft, "other", set("b")).unwrap());
        (next.id.call.boot, next.id.number, next.id.oldest_awaited) = (boot, 7, oldest_awaited);
        assert!(scenario.proposes(0, &next) && !scenario.proposes(0, &late));
    }
}

/// Node 2's transaction has conflicted with node 1's, and has reserved the key.
fn with_reservation() -> (Scenario, Transaction) {
    let mut scenario = Scenario::at_version_3();
    let slow = Transaction { reserves: true, ..scenario.drafts(2, update("slow")) };
    scenario.commits(0, 1, update("fast"));
    assert!(!scenario.proposes(0, &slow));
    (scenario, slow)
}

#[test]
fn a_call_with_a_reservation_commits_first_and_the_others_follow_in_order() {
    let (mut scenario, slow) = with_reservation();
    let second = scenario.drafts(1, update("second"));
    assert!(!scenario.proposes(1, &second));
    scenario.writes(1, 3, "other", set("free"));
    assert!(scenario.proposes(2, &again(&scenario, &slow, "slow")));
    assert!(!scenario.proposes(3, &scenario.drafts(3, update("third"))));
    assert!(scenario.proposes(4, &again(&scenario, &second, "second")));
}

#[test]
fn a_reservation_ends_when_it_is_cancelled_or_times_out() {
    let (mut scenario, slow) = with_reservation();
    scenario.leader_does(1, Op::Unreserve(slow.id.call)).unwrap();
    scenario.commits(1, 1, update("next"));
    let (mut scenario, _) = with_reservation();
    scenario.commits(RESERVATION_MS, 1, update("next"));
}

#[test]
fn a_transaction_that_has_read_a_time_ahead_of_its_commit_fails() {
    let mut scenario = Scenario::at_version_3();
    let mut draft = scenario.table.draft(ClusterTime(500), KEY_BYTES_DEFAULT);
    draft.now_unix_ms();
    write(&mut draft, "k", set("a")).unwrap();
    assert!(!scenario.proposes(499, &transaction(1, 1, draft.clone())));
    assert!(scenario.proposes(500, &transaction(1, 2, draft)));
}

#[test]
fn at_version_3_the_time_does_not_follow_the_wall_clock_after_the_first_transaction() {
    let mut scenario = Scenario::at_version_3();
    scenario.leader_does(100, Op::RecordWallClock { unix_ms: 50_000 }).unwrap();
    scenario.writes(200, 1, "k", set("a"));
    scenario.leader_does(300, Op::RecordWallClock { unix_ms: 900_000 }).unwrap();
    assert_eq!(scenario.draft().now_unix_ms(), 50_200);
}

#[test]
fn a_full_key_space_rejects_only_writes_that_add_bytes() {
    let mut scenario = Scenario::at_version_3();
    scenario.writes(0, 1, "k", set("value"));
    let full = scenario.table.key_usage().bytes;
    let mut draft = scenario.table.draft(ClusterTime(0), full);
    assert_eq!(write(&mut draft, "k", set("longer")), Err(Refusal::SpaceFull(full)));
    write(&mut draft, "k", Change::Expire(Expiry::AfterMs(5))).unwrap();
    write(&mut draft, "k", Change::Delete).unwrap();
    write(&mut draft, "j", set("value")).unwrap();
    assert!(!draft.adds_state());
    scenario.writes(0, 2, "other", set("value"));
    assert!(!scenario.proposes(0, &transaction(1, 9, draft)), "the space was taken meanwhile");
    assert_eq!(scenario.found("k"), string("value"));
}

#[test]
fn values_and_transactions_beyond_their_limits_are_refused() {
    let mut draft = Scenario::at_version_3().draft();
    let long = Change::Set(Blob::new(&vec![0; VALUE_LEN_MAX + 1]), Expiry::Never);
    assert_eq!(write(&mut draft, "k", long), Err(Refusal::ValueTooLong(VALUE_LEN_MAX + 1)));
    let start = draft.checkpoint();
    (0..EFFECTS_MAX).for_each(|_| write(&mut draft, "k", set("a")).unwrap());
    assert_eq!(write(&mut draft, "k", set("a")), Err(Refusal::TransactionTooLarge));
    draft.roll_back(start);
    assert_eq!((draft.has_effects(), draft.get(&key("k"))), (false, Found::Absent));
}

#[test]
fn removals_of_elements_are_limited_by_their_bytes_and_not_by_their_number() {
    let mut scenario = Scenario::at_version_3();
    scenario.writes(0, 1, "k", Change::SetAdd("stays".into()));
    let removals = |len| {
        let mut draft = scenario.draft();
        let remove = || write(&mut draft, "k", Change::SetRemove(Blob::new(&vec![0; len]))).ok();
        (std::iter::from_fn(remove).count(), draft.exceeded().unwrap())
    };
    assert!(matches!(removals(1), (count, Refusal::TooMuchWork) if count > 2 * EFFECTS_MAX));
    assert_eq!(
        removals(VALUE_LEN_MAX),
        (TRANSACTION_BYTES_MAX / VALUE_LEN_MAX - 1, Refusal::TransactionTooLarge)
    );
}

#[test]
fn an_entry_reports_changed_keys_and_messages_only_for_committed_transactions() {
    let mut scenario = Scenario::at_version_3();
    let run = |draft: &mut Draft| {
        take(key("k"), "a", 10)(draft);
        draft.apply(Effect::Publish { channel: "c".into(), message: "m".into() }).unwrap();
    };
    let ops = [1, 2].map(|node| Op::Transact(Box::new(scenario.drafts(node, run)))).to_vec();
    let message = KeyChange::Message { channel: "c".into(), message: "m".into() };
    let changes = scenario.table.apply(&Batch { now: ClusterTime(0), ops }).key_changes;
    assert_eq!(changes, [(1, KeyChange::Key(key("k"))), (1, message)]);
    let changes = scenario.table.apply(&Batch { now: ClusterTime(10), ops: Vec::new() }).key_changes;
    assert_eq!(changes, [(3, KeyChange::Key(key("k")))]);
}

#[test]
fn a_scan_returns_each_lasting_key_and_lock_of_its_database_once() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "lock"));
    scenario.commits(0, 1, |draft| {
        (0..50).for_each(|number| write(draft, &format!("lasting-{number}"), set("a")).unwrap());
        draft.apply(Effect::Write(Key::new(1, b"elsewhere").unwrap(), set("a"))).unwrap();
    });
    assert_eq!((scenario.draft().count(0), scenario.draft().count(1)), (Ok(51), Ok(1)));
    let (mut cursor, mut names) = (0, Vec::new());
    for round in 0.. {
        let page = scenario.draft().scan(0, cursor, Some(4), |_, _| true).unwrap();
        assert!(page.keys.len() <= 4);
        names.extend(page.keys.iter().map(|key| key.display_name().to_string()));
        scenario.writes(0, 1, &format!("new-{round}"), set("a"));
        cursor = page.next;
        if cursor == 0 {
            break;
        }
    }
    names.retain(|name| !name.starts_with("new-"));
    assert_eq!((names.len(), BTreeSet::from_iter(&names).len()), (51, 51));
    assert!(names.contains(&"lock".to_owned()));
}

#[test]
fn the_cursors_of_a_scan_do_not_depend_on_the_names_of_a_few_hidden_keys() {
    let cursors_beside = |hidden: &str| {
        let mut scenario = Scenario::at_version_3();
        for number in 0..20 {
            scenario.writes(0, 1, &format!("mine/{number}"), set("a"));
            scenario.writes(0, 1, &format!("{hidden}/{number}"), set("a"));
        }
        let next = |cursor: &u64| {
            let page = scenario.draft().scan(0, *cursor, Some(1), |key, _| key.name().starts_with(b"mine/"));
            Some(page.unwrap().next).filter(|next| *next != 0)
        };
        std::iter::successors(Some(0), next).collect::<Vec<_>>()
    };
    assert_eq!(cursors_beside("merger").len(), 20);
    assert_eq!(cursors_beside("merger"), cursors_beside("layoffs"));
}
