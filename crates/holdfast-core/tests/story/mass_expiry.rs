//! Each entry expires a bounded number of leases. Overdue leases cannot be renewed and block no client.

use holdfast_core::keys::{Change, Expiry, Found};
use holdfast_core::{EXPIRIES_PER_ENTRY, Rejection};

use crate::action::{ALICE, BOB, acquire, open_session, renew, renew_session};
use crate::key_client::{key, take, write};
use crate::story::Story;

/// Enough keys for four entries, all due at 100 ms.
fn with_crowd(mut story: Story) -> Story {
    for part in 0..4 {
        story.commits(0, 1, |draft| {
            (0..EXPIRIES_PER_ENTRY)
                .for_each(|number| take(key(&format!("{part}/{number}")), "a", 100)(draft));
        });
    }
    story
}

#[test]
fn a_renewal_does_not_wait_for_the_end_of_a_mass_expiry() {
    let mut story = with_crowd(Story::at_version_4());
    story.grants(0, acquire(ALICE, "db").ttl_ms(3_000));
    story.leap(200);
    story.renews(200, renew(ALICE, "db"));
    assert_eq!(story.table.key_usage().keys, 2 * EXPIRIES_PER_ENTRY);
    assert!(story.table.has_overdue());
    story.leap(200);
    story.leap(200);
    assert_eq!(story.table.key_usage().keys, 0);
    assert!(!story.table.has_overdue());
}

#[test]
fn at_version_3_one_entry_ends_all_that_is_due() {
    let mut story = with_crowd(Story::at_version_3());
    story.leap(200);
    assert_eq!(story.table.key_usage().keys, 0);
}

#[test]
fn an_overdue_hold_cannot_be_renewed_and_blocks_no_acquire() {
    let mut story = with_crowd(Story::at_version_4());
    story.grants(0, acquire(ALICE, "db").ttl_ms(150));
    story.grants(0, acquire(ALICE, "web").ttl_ms(150));
    story.leap(200);
    assert_eq!(story.refuses(200, renew(ALICE, "db")), Rejection::LeaseExpired);
    story.grants(200, acquire(BOB, "web"));
    assert!(story.table.has_overdue());
}

#[test]
fn an_overdue_session_or_key_cannot_be_renewed() {
    let mut story = with_crowd(Story::at_version_4());
    let session = story.keeps(0, open_session(ALICE, 150)).id;
    story.commits(0, 1, take(key("db"), "a", 150));
    let renewal = story.drafts(1, |draft| write(draft, "db", Change::Expire(Expiry::AfterMs(900))).unwrap());
    story.leap(200);
    assert_eq!(story.leader_does(200, renew_session(ALICE, session)), Err(Rejection::SessionExpired));
    assert!(!story.proposes(200, &renewal));
    assert_eq!(story.found("db"), Found::Absent);
    assert!(story.table.has_overdue());
}
