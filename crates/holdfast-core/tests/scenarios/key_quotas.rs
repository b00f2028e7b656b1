//! A caller's quota of bytes of keys.

use holdfast_core::keys::{Change, Draft, End};
use holdfast_core::{Caller, CallerName, Op, Outcome, Quota, QuotaKind, Rejection};

use crate::key_client::{key, restored, set, take, write};
use crate::scenario::Scenario;

/// Room for one small key.
const LIMIT: u64 = 300;

fn run_as(scenario: &mut Scenario, name: &str, run: impl FnOnce(&mut Draft)) -> Outcome {
    scenario.caller = Some(Caller { name: CallerName::new(name).unwrap(), quota: Quota::default() });
    let transaction = Box::new(scenario.drafts(1, run));
    scenario.leader_does(0, Op::TransactWithQuota { transaction, key_bytes: LIMIT })
}

#[test]
fn a_full_key_quota_rejects_only_its_own_caller_and_is_freed_by_expiry() {
    let mut scenario = Scenario::at_version_4();
    run_as(&mut scenario, "billing", take(key("a"), "1", 100)).unwrap();
    scenario.table = restored(&scenario.table);
    let used = scenario.table.key_usage().bytes;
    let refused = run_as(&mut scenario, "billing", |draft| write(draft, "b", set("1")).unwrap());
    assert_eq!(refused, Err(Rejection::QuotaFull { which: QuotaKind::KeyBytes, limit: LIMIT, used }));
    run_as(&mut scenario, "reports", take(key("b"), "1", 900)).unwrap();
    scenario.tick(100);
    assert_eq!(scenario.table.usage("billing").key_bytes, 0);
}

#[test]
fn a_release_that_signals_the_next_waiter_may_exceed_the_quota() {
    let mut scenario = Scenario::at_version_4();
    run_as(&mut scenario, "billing", take(key("lock"), "1", 100)).unwrap();
    let release = |draft: &mut Draft| {
        write(draft, "signal", Change::ListPush(End::Front, "1".into())).unwrap();
        write(draft, "lock", Change::Delete).unwrap();
    };
    run_as(&mut scenario, "billing", release).unwrap();
    assert!(scenario.table.usage("billing").key_bytes > LIMIT);
}
