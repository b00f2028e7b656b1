//! Each entry expires a bounded number of leases. Overdue leases cannot be renewed and block no client.

use holdfast_core::keys::{Change, Expiry, Found};
use holdfast_core::{EXPIRIES_PER_ENTRY, Rejection};

use crate::action::{ALICE, BOB, acquire, open_session, renew, renew_session};
use crate::key_client::{key, take, write};
use crate::scenario::Scenario;

/// Enough keys for four entries, all due at 100 ms.
fn with_crowd(mut scenario: Scenario) -> Scenario {
    for part in 0..4 {
        scenario.commits(0, 1, |draft| {
            (0..EXPIRIES_PER_ENTRY)
                .for_each(|number| take(key(&format!("{part}/{number}")), "a", 100)(draft));
        });
    }
    scenario
}

#[test]
fn a_renewal_does_not_wait_for_the_end_of_a_mass_expiry() {
    let mut scenario = with_crowd(Scenario::at_version_4());
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(3_000));
    scenario.leap(200);
    scenario.renews(200, renew(ALICE, "db"));
    assert_eq!(scenario.table.key_usage().keys, 2 * EXPIRIES_PER_ENTRY);
    assert!(scenario.table.has_overdue());
    scenario.leap(200);
    scenario.leap(200);
    assert_eq!(scenario.table.key_usage().keys, 0);
    assert!(!scenario.table.has_overdue());
}

#[test]
fn at_version_3_one_entry_ends_all_that_is_due() {
    let mut scenario = with_crowd(Scenario::at_version_3());
    scenario.leap(200);
    assert_eq!(scenario.table.key_usage().keys, 0);
}

#[test]
fn an_overdue_hold_cannot_be_renewed_and_blocks_no_acquire() {
    let mut scenario = with_crowd(Scenario::at_version_4());
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(150));
    scenario.grants(0, acquire(ALICE, "web").ttl_ms(150));
    scenario.leap(200);
    assert_eq!(scenario.refuses(200, renew(ALICE, "db")), Rejection::LeaseExpired);
    scenario.grants(200, acquire(BOB, "web"));
    assert!(scenario.table.has_overdue());
}

#[test]
fn an_overdue_session_or_key_cannot_be_renewed() {
    let mut scenario = with_crowd(Scenario::at_version_4());
    let session = scenario.keeps(0, open_session(ALICE, 150)).id;
    scenario.commits(0, 1, take(key("db"), "a", 150));
    let renewal =
        scenario.drafts(1, |draft| write(draft, "db", Change::Expire(Expiry::AfterMs(900))).unwrap());
    scenario.leap(200);
    assert_eq!(scenario.leader_does(200, renew_session(ALICE, session)), Err(Rejection::SessionExpired));
    assert!(!scenario.proposes(200, &renewal));
    assert_eq!(scenario.found("db"), Found::Absent);
    assert!(scenario.table.has_overdue());
}
