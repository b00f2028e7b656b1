//! Redis keys and locks of the same name exclude each other.

use holdfast_core::keys::{Change, Effect, End, Expiry, Found, Key, Refusal, TimeLeft};
use holdfast_core::{
    Caller, CallerName, Cause, ClusterId, ClusterTime, ClusterVersion, CommandOutput, EventKind, Fence,
    Holds, Intervention, LockName, Op, Owner, Quota, QuotaKind, Reason, Rejection, Reseed,
};

use crate::action::{ALICE, BOB, acquire, force_release, release};
use crate::key_client::{key, restored, set, string, take, write};
use crate::many_action::acquire_many;
use crate::scenario::Scenario;

fn taken() -> Scenario {
    let mut scenario = Scenario::at_version_3();
    scenario.commits(0, 1, take(key("db"), "token", 1_000));
    scenario
}

fn causes(scenario: &Scenario) -> Vec<Cause> {
    scenario.so_far().0.iter().filter_map(|(_, event)| event.cause()).collect()
}

#[test]
fn a_key_blocks_every_kind_of_acquire_and_names_its_holder() {
    let mut scenario = taken();
    let attempt = || acquire(ALICE, "db").wait_ms(0);
    for attempt in [attempt(), attempt().shared(), attempt().permits(1, 3), attempt().delay_ms(500)] {
        let Rejection::Held { holder: Some(holder), .. } = scenario.refuses(400, attempt) else { panic!() };
        assert_eq!((holder.owner.as_str(), holder.fence, holder.expires_in_ms), ("redis-1", Fence(1), 600));
    }
    assert!(scenario.does_many(400, &acquire_many(ALICE, &["web", "db"]).wait_ms(0)).is_err());
    scenario.writes(400, 1, "counter", Change::SetCounter("1".into()));
    scenario.refuses(400, acquire(ALICE, "counter").wait_ms(0));
    assert_eq!(scenario.names(), ["db"], "a counter is not listed");
}

#[test]
fn a_waiter_is_granted_when_the_key_expires_with_a_higher_fence() {
    let mut scenario = taken();
    scenario.queues(0, acquire(ALICE, "db").wait_ms(5_000));
    scenario.does_many(0, &acquire_many(BOB, &["web", "db"]).wait_ms(5_000)).unwrap();
    assert!(scenario.tick(999).is_empty());
    assert_eq!((scenario.holder("db").unwrap(), scenario.table.counts()), ("redis-1".to_owned(), (1, 2)));
    assert_eq!(scenario.found("web"), Found::Locked, "it is owed to a waiter");
    assert_eq!(scenario.tick(1_000).grant_to(ALICE).fence, Fence(2));
}

#[test]
fn a_key_expires_in_the_entry_in_which_a_delay_ends_an_earlier_wait() {
    let mut scenario = taken();
    scenario.grants(0, acquire(ALICE, "web").ttl_ms(100).delay_ms(100));
    scenario.queues(0, acquire(BOB, "web").ttl_ms(5_000).wait_ms(900));
    scenario.tick(100);
    scenario.leap(1_000);
    assert_eq!((scenario.holder("web").unwrap(), scenario.found("db")), ("bob".to_owned(), Found::Absent));
}

#[test]
fn a_transaction_of_an_authenticated_caller_needs_version_3() {
    let caller = Caller { name: CallerName::new("billing").unwrap(), quota: Quota::default() };
    let op =
        Box::new(Op::Transact(Box::new(Scenario::at_version_2().drafts(1, take(key("db"), "a", 1_000)))));
    assert_eq!(Op::AsCaller { caller, op }.since(), ClusterVersion::THIRD);
}

#[test]
fn a_waiter_for_many_locks_is_not_granted_through_its_other_lock() {
    let mut scenario = taken();
    scenario.grants(0, acquire(ALICE, "web"));
    scenario.does_many(0, &acquire_many(BOB, &["web", "db"]).wait_ms(5_000)).unwrap();
    scenario.releases(10, release(ALICE, "web"));
    assert_eq!(scenario.holder("web"), None);
    scenario.writes(20, 1, "db", Change::Delete);
    assert_eq!(
        (scenario.holder("web").unwrap(), scenario.holder("db").unwrap()),
        ("bob".into(), "bob".into())
    );
}

#[test]
fn deleting_and_recreating_a_redis_lock_in_one_transaction_does_not_overtake_a_waiter() {
    let mut scenario = taken();
    let unaware = scenario.drafts(2, |draft| {
        write(draft, "db", Change::Delete).unwrap();
        take(key("db"), "next", 1_000)(draft);
    });
    scenario.queues(0, acquire(ALICE, "db").wait_ms(5_000));
    assert!(!scenario.proposes(0, &unaware));
    scenario.commits(0, 1, |draft| {
        write(draft, "db", Change::Delete).unwrap();
        assert_eq!(draft.get(&key("db")), Found::Locked);
    });
    assert_eq!(scenario.holder("db").unwrap(), "alice");
}

#[test]
fn an_absent_waiter_does_not_block_a_redis_lock_and_waits_for_it_on_return() {
    let mut scenario = taken();
    scenario.writes(0, 1, "db", Change::Expire(Expiry::AfterMs(3_000)));
    scenario.queues(0, acquire(ALICE, "db").wait_ms(60_000).through(3));
    scenario.kill(3);
    scenario.commits(3_000, 2, take(key("db"), "next", 2_000));
    scenario.reconnect(3);
    assert!(scenario.tick(4_999).is_empty());
    assert_eq!(scenario.tick(5_000).grant_to(ALICE).fence, Fence(3));
}

#[test]
fn no_key_write_changes_a_native_hold_or_its_lock_delay() {
    let mut scenario = Scenario::at_version_3();
    let blind = scenario.drafts(1, |draft| write(draft, "db", set("a")).unwrap());
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000).delay_ms(500));
    assert!(!scenario.proposes(0, &blind));
    scenario.commits(0, 1, |draft| draft.apply(Effect::Flush(None)).unwrap());
    for (at_ms, left_ms) in [(100, 900), (1_100, 400)] {
        scenario.tick(at_ms);
        for change in
            [set("a"), Change::Delete, Change::Expire(Expiry::AfterMs(1)), Change::SetAdd("a".into())]
        {
            assert_eq!(write(&mut scenario.draft(), "db", change), Err(Refusal::Locked));
        }
        assert_eq!(scenario.draft().time_left(&key("db")), TimeLeft::Ms(left_ms));
    }
    scenario.commits(1_100, 1, take(Key::new(1, b"db").unwrap(), "a", 1_000));
    scenario.commits(1_500, 1, take(key("db"), "a", 1_000));
}

#[test]
fn only_a_key_that_is_checked_and_then_created_is_a_redis_lock() {
    let mut scenario = Scenario::at_version_3();
    scenario.commits(0, 1, |draft| {
        let hash = Change::HashSet("thread".into(), "1".into());
        let (counter, list) = (Change::SetCounter("1".into()), Change::ListPush(End::Back, "a".into()));
        for (name, change) in
            [("hash", hash), ("n", counter), ("list", list), ("redisson_unlock_latch:1", set("1"))]
        {
            draft.get(&key(name));
            write(draft, name, change).unwrap();
        }
        write(draft, "hash", Change::Expire(Expiry::AfterMs(30_000))).unwrap();
        draft.get(&key("blind"));
        draft.begin_command();
        write(draft, "blind", set("a")).unwrap();
    });
    assert_eq!(scenario.names(), ["hash"]);
    let [(_, event)] = &scenario.so_far().0[..] else { panic!("one Redis lock has one event") };
    assert!(matches!(event.what, EventKind::Acquired { expires_in_ms: 30_000, .. }));
}

#[test]
fn a_redis_lock_counts_as_deleted_if_another_connection_removes_it_without_reading_it() {
    let end = |node, looks, change: Change| {
        let mut scenario = taken();
        scenario.commits(0, node, |draft| {
            if looks {
                draft.get(&key("db"));
            }
            write(draft, "db", change).unwrap();
        });
        (causes(&scenario), scenario.lock("db").holders.first().map(|holder| holder.fence.0))
    };
    assert_eq!(end(1, false, Change::Delete), (vec![Cause::Released], None));
    assert_eq!(end(2, true, Change::Delete), (vec![Cause::Released], None));
    assert_eq!(end(2, false, Change::Delete), (vec![Cause::Deleted], None));
    assert_eq!(end(2, false, set("other")), (vec![Cause::Deleted], Some(2)));
    assert_eq!(end(2, false, set("token")), (vec![], Some(1)));
}

#[test]
fn redis_locks_and_native_locks_are_listed_together_in_pages() {
    let mut scenario = taken();
    scenario.queues(0, acquire(BOB, "db").wait_ms(5_000));
    scenario.grants(0, acquire(ALICE, "cache"));
    scenario.grants(0, acquire(ALICE, "web"));
    scenario.commits(0, 1, take(Key::new(1, b"db").unwrap(), "a", 1_000));
    scenario.commits(0, 1, take(Key::new(0, b"d\xff").unwrap(), "a", 1_000));
    let page = |after: Option<&str>| scenario.table.list("", after, 1, ClusterTime(0));
    let pages =
        std::iter::successors(Some(page(None)), |last| Some(page(Some(last.next.as_ref()?.as_str()))));
    let names: Vec<_> = pages.map(|page| page.locks[0].name.to_string()).collect();
    assert_eq!(names, ["cache", r"d\xff", "db", "db (db 1)", "web"]);
    assert_eq!(scenario.table.list("db", None, 9, ClusterTime(0)).locks.len(), 2);
}

#[test]
fn an_operator_force_releases_a_redis_lock_by_its_fence() {
    let mut scenario = taken();
    scenario.queues(0, acquire(ALICE, "db").wait_ms(5_000));
    assert!(scenario.table.is_held_by(&LockName::new("db").unwrap(), Fence(1)));
    assert_eq!(scenario.leader_does(0, force_release("db", Fence(2))), Err(Rejection::NotHolder));
    assert_eq!(
        scenario.leader_does(0, force_release("db", Fence(1))),
        Ok(CommandOutput::Released { fence: Some(Fence(1)) })
    );
    assert!(scenario.leader_does(0, force_release("db", Fence(1))).unwrap().is_duplicate());
    assert_eq!(
        (causes(&scenario), scenario.holder("db").unwrap()),
        (vec![Cause::Forced], "alice".to_owned())
    );
}

#[test]
fn redis_locks_and_native_holds_share_the_quota_of_their_caller() {
    let mut scenario = Scenario::at_version_3();
    let quota = Quota { holds: Some(2), ..Quota::default() };
    scenario.caller = Some(Caller { name: CallerName::new("billing").unwrap(), quota });
    scenario.grants(0, acquire(ALICE, "web"));
    scenario.commits(0, 1, take(key("db"), "a", 1_000));
    scenario.table = restored(&scenario.table);
    let third = Op::Transact(Box::new(scenario.drafts(1, take(key("more"), "a", 1_000))));
    let full = Rejection::QuotaFull { which: QuotaKind::Holds, limit: 2, used: 2 };
    assert_eq!((scenario.leader_does(0, third), scenario.found("more")), (Err(full), Found::Absent));
    scenario.writes(0, 1, "db", Change::Set("b".into(), Expiry::Keep));
    scenario.commits(1_000, 1, take(key("more"), "a", 1_000));
}

#[test]
fn a_reseeded_cluster_keeps_keys_and_restarts_or_ends_redis_locks() {
    let reseeded = |holds| {
        let mut scenario = taken();
        scenario.writes(900, 1, "counter", Change::SetCounter("7".into()));
        scenario.commits(900, 1, |draft| {
            draft.get(&key("by-get-and-set"));
            write(draft, "by-get-and-set", set("6")).unwrap();
        });
        let reseed =
            Reseed { cluster: ClusterId(2), since_unix_ms: 0, last_known_fence: Some(Fence(0)), holds };
        scenario.table.reseed(&reseed).unwrap();
        scenario.table = restored(&scenario.table);
        assert_eq!((scenario.found("counter"), scenario.found("by-get-and-set")), (string("7"), string("6")));
        assert_eq!(scenario.table.counter_names().count(), 2);
        scenario
    };
    let kept = reseeded(Holds::Kept);
    assert_eq!(kept.draft().time_left(&key("db")), TimeLeft::Ms(1_000));
    assert!(kept.lock("db").holders[0].fence > Fence(1), "the old cluster may have granted that fence again");
    let by = Intervention { by: Owner::default(), reason: Reason::new("restore").unwrap() };
    assert_eq!(reseeded(Holds::Ended(by)).found("db"), Found::Absent);
}
