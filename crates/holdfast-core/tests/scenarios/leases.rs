//! How long a hold lasts.

use holdfast_core::{Cause, ClusterTime, LockName, Rejection};

use crate::action::{ALICE, BOB, CAROL, acquire, release, renew};
use crate::scenario::Scenario;

#[test]
fn a_lease_lasts_its_whole_ttl_and_not_a_millisecond_longer() {
    for ttl_ms in [100, 1_000, 2_000, 5_000, 30_000, 600_000] {
        let mut scenario = Scenario::default();
        let grant = scenario.grants(7, acquire(ALICE, "db").ttl_ms(ttl_ms));
        assert_eq!((grant.ttl.ms(), grant.expires_in_ms), (ttl_ms, ttl_ms));
        scenario.queues(7, acquire(BOB, "db").wait_ms(600_000));
        assert!(scenario.tick(7 + ttl_ms - 1).is_empty());
        let then = scenario.tick(7 + ttl_ms);
        assert_eq!(then.hold_ends_of(ALICE), [(7 + ttl_ms, grant.fence, Cause::Expired)]);
        assert_eq!(then.grant_to(BOB).at_ms, 7 + ttl_ms);
    }
}

#[test]
fn the_longest_lease_lasts_a_day() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(86_400_000));
    scenario.leap(86_399_999);
    assert_eq!(scenario.holder("db").as_deref(), Some("alice"));
    scenario.leap(86_400_000);
    assert_eq!(scenario.holder("db"), None);
}

/// A frequently renewed lock must not end hours in the future: then a crash of its holder would block it for hours.
#[test]
fn renewals_reset_the_lease_and_do_not_accumulate() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(10_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    for n in 1..=50 {
        assert_eq!(scenario.renews(n * 100, renew(ALICE, "db")).expires_in_ms, 10_000);
    }
    assert!(scenario.tick(14_999).is_empty());
    assert_eq!(scenario.tick(15_000).grant_to(BOB).at_ms, 15_000);
}

#[test]
fn a_renewal_can_bring_a_longer_or_a_shorter_ttl_which_stays_in_force() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000));
    assert_eq!(scenario.renews(500, renew(ALICE, "db").ttl_ms(60_000)).expires_in_ms, 60_000);
    assert_eq!(scenario.renews(1_000, renew(ALICE, "db")).ttl.ms(), 60_000);
    assert_eq!(scenario.renews(2_000, renew(ALICE, "db").ttl_ms(200)).expires_in_ms, 200);
    assert_eq!(scenario.tick(2_200).hold_ends_of(ALICE).len(), 1);
}

#[test]
fn a_renewal_after_the_lease_is_over_revives_nothing_and_uses_up_no_fence() {
    let mut scenario = Scenario::default();
    let first = scenario.grants(0, acquire(ALICE, "db").ttl_ms(2_000));
    assert_eq!(scenario.refuses(3_000, renew(ALICE, "db")), Rejection::LeaseExpired);
    assert_eq!(scenario.holder("db"), None);

    let second = scenario.grants(4_000, acquire(BOB, "db"));
    scenario.releases(5_000, release(BOB, "db"));
    assert_eq!(scenario.refuses(6_000, renew(ALICE, "db")), Rejection::LeaseExpired);
    assert_eq!(scenario.holder("db"), None);

    let third = scenario.grants(7_000, acquire(CAROL, "db").ttl_ms(10_000));
    assert_eq!(scenario.refuses(8_000, renew(ALICE, "db")), Rejection::LeaseExpired);
    assert_eq!(scenario.lock("db").holders[0].expires_in_ms, 9_000);
    assert_eq!([first, second, third].map(|grant| grant.fence.0), [1, 2, 3]);
}

#[test]
fn a_renewal_at_the_very_deadline_comes_too_late() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000));
    scenario.renews(999, renew(ALICE, "db"));
    assert_eq!(scenario.refuses(1_999, renew(ALICE, "db")), Rejection::LeaseExpired);
}

#[test]
fn a_late_release_leaves_the_next_holder_alone() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(3_000));
    scenario.grants(4_000, acquire(BOB, "db").ttl_ms(30_000));
    assert_eq!(scenario.refuses(5_000, release(ALICE, "db")), Rejection::LeaseExpired);
    assert_eq!(scenario.lock("db").holders[0].expires_in_ms, 29_000);
    assert!(matches!(scenario.refuses(6_000, acquire(CAROL, "db")), Rejection::Held { .. }));
}

#[test]
fn a_contenders_ttl_does_not_affect_the_holders_lease() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(30_000));
    for second in 1..25 {
        let attempt = acquire(BOB, "db").ttl_ms(1_000).wait_ms(900).token(&format!("try {second}"));
        scenario.queues(second * 1_000, attempt);
    }
    assert!(scenario.so_far().grants().iter().all(|(who, _)| *who != "bob"));
    assert_eq!(scenario.renews(29_999, renew(ALICE, "db")).fence.0, 1);
}

/// A new client does not have to wait another TTL after a dead holder's lease.
#[test]
fn a_dead_holders_lock_goes_to_the_first_acquire_after_its_ttl() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(10_000));
    assert!(matches!(scenario.refuses(9_999, acquire(BOB, "db")), Rejection::Held { .. }));
    scenario.grants(10_000, acquire(CAROL, "db"));
}

#[test]
fn failing_tries_do_not_keep_a_dead_holders_lock_alive() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(5_000));
    let mut granted_at = Vec::new();
    for at_ms in (1_000..9_000).step_by(300) {
        let attempt = acquire(BOB, "db").ttl_ms(5_000).token(&format!("try at {at_ms}"));
        match scenario.does(at_ms, &attempt) {
            Ok(_) => granted_at.push(at_ms),
            Err(rejection) => assert!(matches!(rejection, Rejection::Held { queue_length: 0, .. })),
        }
    }
    assert_eq!(granted_at, [5_200]);
}

#[test]
fn the_remaining_lease_is_between_zero_and_the_ttl() {
    let mut scenario = Scenario::default();
    scenario.grants(10_000, acquire(ALICE, "db").ttl_ms(4_000));
    let db = LockName::new("db").unwrap();
    // The leader's clock may be behind the table's time, at the deadline, or far beyond it.
    for (now, left) in [(0, 4_000), (10_000, 4_000), (13_999, 1), (14_000, 0), (u64::MAX, 0)] {
        let holder = &scenario.table.view(&db, ClusterTime(now)).holders[0];
        assert_eq!(holder.expires_in_ms, left);
        assert_eq!(holder.held_ms, now.max(10_000) - 10_000);
    }
}

/// A new leader whose clock starts low cannot bring any deadline forward or push it back.
#[test]
fn an_entry_with_an_old_timestamp_does_not_move_cluster_time_back() {
    let mut scenario = Scenario::default();
    scenario.grants(50_000, acquire(ALICE, "db").ttl_ms(1_000));
    scenario.leap(3);
    assert_eq!(scenario.table.now(), ClusterTime(50_000));
    let grant = scenario.grants(4, acquire(BOB, "web").ttl_ms(1_000));
    assert_eq!(grant.expires_in_ms, 1_000);
    assert!(scenario.leap(50_999).is_empty());
    assert_eq!(scenario.leap(51_000).hold_ends_of(ALICE).len(), 1);
}

/// Time stands still without a leader; the first entry afterwards ends what is due by then, earliest deadline first.
#[test]
fn a_late_entry_ends_everything_that_is_due_in_order_of_deadlines() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "slow").ttl_ms(900));
    scenario.grants(0, acquire(BOB, "fast").ttl_ms(300));
    scenario.grants(0, acquire(CAROL, "also fast").ttl_ms(300));
    let ended: Vec<_> = scenario.leap(5_000).0.iter().map(|(_, event)| event.lock.to_string()).collect();
    assert_eq!(ended, ["fast", "also fast", "slow"]);
}

#[test]
fn a_lease_granted_from_the_queue_begins_at_the_grant() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(60_000));
    scenario.queues(0, acquire(BOB, "db").ttl_ms(1_000).wait_ms(60_000));
    scenario.releases(40_000, release(ALICE, "db"));
    assert_eq!(scenario.lock("db").holders[0].expires_in_ms, 1_000);
    assert_eq!(scenario.tick(41_000).hold_ends_of(BOB).len(), 1);
}

/// The TTL counts from the entry that made the grant, even if the previous lease expired long before.
#[test]
fn a_late_grant_still_lasts_its_whole_ttl() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(500));
    scenario.queues(0, acquire(BOB, "db").ttl_ms(700).wait_ms(60_000));
    assert_eq!(scenario.leap(1_900).grant_to(BOB).at_ms, 1_900);
    assert!(scenario.leap(2_599).is_empty());
    assert_eq!(scenario.leap(2_600).hold_ends_of(BOB).len(), 1);
}

/// An entry expires the leases that are due before it applies its commands.
#[test]
fn a_release_at_the_lease_deadline_fails_with_lease_expired() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000));
    let outcomes = scenario.do_together(1_000, &[release(ALICE, "db"), acquire(BOB, "db")]);
    assert_eq!(outcomes[0], Err(Rejection::LeaseExpired));
    assert!(outcomes[1].is_ok());
}

#[test]
fn the_next_tick_is_due_at_the_next_deadline() {
    let mut scenario = Scenario::default();
    assert_eq!((scenario.table.next_due(), scenario.table.is_busy()), (None, false));
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(1_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(400));
    assert_eq!(scenario.table.next_due(), Some(ClusterTime(400)));
    scenario.tick(400);
    assert_eq!(scenario.table.next_due(), Some(ClusterTime(1_000)));
    scenario.renews(500, renew(ALICE, "db"));
    assert_eq!(scenario.table.next_due(), Some(ClusterTime(1_500)));
    scenario.releases(600, release(ALICE, "db"));
    assert_eq!((scenario.table.next_due(), scenario.table.is_busy()), (None, false));
}
