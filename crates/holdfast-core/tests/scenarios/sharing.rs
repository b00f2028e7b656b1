//! Readers and writers, and locks that count permits.

use holdfast_core::{Cause, CommandOutput, Rejection};

use crate::action::{ALICE, BOB, CAROL, DAVE, acquire, release, renew, set_limit, unclaim};
use crate::scenario::Scenario;

#[test]
fn readers_hold_a_lock_together_each_with_a_fence_and_a_lease_of_its_own() {
    let mut scenario = Scenario::default();
    let alice = scenario.grants(0, acquire(ALICE, "db").shared().ttl_ms(1_000));
    let bob = scenario.grants(0, acquire(BOB, "db").shared().ttl_ms(5_000));
    assert!(bob.fence > alice.fence);
    assert_eq!(scenario.holders("db"), ["alice", "bob"]);
    assert!(matches!(scenario.refuses(0, acquire(CAROL, "db")), Rejection::Held { .. }));
    assert_eq!(scenario.tick(1_000).hold_ends_of(ALICE), [(1_000, alice.fence, Cause::Expired)]);
    assert_eq!(scenario.renews(1_000, renew(BOB, "db")).fence, bob.fence);
    assert_eq!(scenario.holders("db"), ["bob"]);
    assert_eq!(scenario.releases(1_000, release(BOB, "db")), Some(bob.fence));
    scenario.grants(1_000, acquire(CAROL, "db"));
}

#[test]
fn a_waiting_writer_blocks_later_readers_until_its_release() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").shared());
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    for (who, name) in [(CAROL, "carol"), (DAVE, "dave")] {
        assert!(matches!(
            scenario.refuses(0, acquire(who, "db").shared().token(name)),
            Rejection::Held { .. }
        ));
        scenario.queues(0, acquire(who, "db").shared().wait_ms(60_000).token(&format!("{name} waits")));
    }
    scenario.releases(1, release(ALICE, "db"));
    assert_eq!(scenario.holders("db"), ["bob"]);
    scenario.releases(2, release(BOB, "db"));
    assert_eq!(scenario.holders("db"), ["carol", "dave"]);
}

#[test]
fn readers_behind_a_writer_that_gives_up_are_granted_immediately() {
    let gives_up: [fn(&mut Scenario); 3] = [
        |scenario| assert_eq!(scenario.releases(10, release(BOB, "db")), None),
        |scenario| scenario.abandons(10, crate::action::abandon(BOB, "db")),
        |scenario| drop(scenario.tick(500)),
    ];
    for give_up in gives_up {
        let mut scenario = Scenario::default();
        scenario.grants(0, acquire(ALICE, "db").shared());
        scenario.queues(0, acquire(BOB, "db").wait_ms(500));
        scenario.queues(0, acquire(CAROL, "db").shared().wait_ms(60_000));
        give_up(&mut scenario);
        assert_eq!(scenario.holders("db"), ["alice", "carol"]);
    }
}

/// No command arrives at that moment, so the leader has to propose a tick.
#[test]
fn readers_behind_a_writer_whose_node_is_dead_are_granted_within_two_seconds() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").shared().ttl_ms(600_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    scenario.queues(0, acquire(CAROL, "db").shared().wait_ms(60_000));
    scenario.kill(2);
    scenario.tick(2_000);
    assert_eq!(scenario.holders("db"), ["alice", "carol"]);
}

#[test]
fn granted_permits_never_exceed_the_limit() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "pool").permits(2, 3));
    assert!(matches!(scenario.refuses(0, acquire(BOB, "pool").permits(2, 3)), Rejection::Held { .. }));
    scenario.grants(0, acquire(CAROL, "pool").permits(1, 3));
    let view = scenario.lock("pool");
    assert_eq!((view.limit, view.permits_out()), (Some(3), 3));
    scenario.releases(1, release(ALICE, "pool"));
    scenario.grants(1, acquire(DAVE, "pool").permits(2, 3));
}

#[test]
fn a_large_request_is_served_in_its_turn_and_small_ones_wait_behind_it() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "pool").permits(2, 3));
    scenario.queues(0, acquire(BOB, "pool").permits(3, 3).wait_ms(60_000));
    assert!(matches!(scenario.refuses(0, acquire(CAROL, "pool").permits(1, 3)), Rejection::Held { .. }));
    scenario.queues(0, acquire(DAVE, "pool").permits(1, 3).wait_ms(60_000));
    scenario.releases(1, release(ALICE, "pool"));
    assert_eq!(scenario.holders("pool"), ["bob"]);
    scenario.releases(2, release(BOB, "pool"));
    assert_eq!(scenario.holders("pool"), ["dave"]);
}

#[test]
fn a_lock_in_use_refuses_another_limit() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "pool").permits(1, 3));
    let conflict = Rejection::LimitConflict { limit: Some(3) };
    assert_eq!(scenario.refuses(0, acquire(BOB, "pool").permits(1, 4).wait_ms(1_000)), conflict);
    assert_eq!(scenario.refuses(0, acquire(BOB, "pool")), conflict);
    assert_eq!(scenario.refuses(0, acquire(BOB, "pool").shared()), conflict);
    scenario.releases(1, release(ALICE, "pool"));
    scenario.grants(1, acquire(BOB, "pool"));
    let conflict = Rejection::LimitConflict { limit: None };
    assert_eq!(scenario.refuses(1, acquire(CAROL, "pool").permits(1, 4)), conflict);
}

#[test]
fn a_retried_acquire_with_another_share_is_a_token_conflict() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").shared());
    assert_eq!(scenario.refuses(1, acquire(ALICE, "db")), Rejection::TokenConflict);
    scenario.grants(1, acquire(BOB, "pool").permits(1, 3));
    assert_eq!(scenario.refuses(1, acquire(BOB, "pool").permits(2, 3)), Rejection::TokenConflict);
    scenario.grants(2, acquire(ALICE, "db").shared());
    scenario.grants(2, acquire(BOB, "pool").permits(1, 3));
}

#[test]
fn a_raised_limit_admits_waiters() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "pool").permits(2, 2));
    scenario.queues(0, acquire(BOB, "pool").permits(1, 2).wait_ms(60_000));
    assert_eq!(scenario.leader_does(1, set_limit("pool", 3)), Ok(CommandOutput::Done));
    assert_eq!(scenario.holders("pool"), ["alice", "bob"]);
    assert_eq!(
        scenario.refuses(2, acquire(CAROL, "pool").permits(1, 2)),
        Rejection::LimitConflict { limit: Some(3) }
    );
}

#[test]
fn a_lowered_limit_keeps_holds_and_ends_waits_that_exceed_it() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "pool").permits(3, 3));
    scenario.queues(0, acquire(BOB, "pool").permits(3, 3).wait_ms(60_000));
    scenario.queues(0, acquire(CAROL, "pool").permits(1, 3).wait_ms(60_000));
    scenario.leader_does(1, set_limit("pool", 2)).unwrap();
    assert_eq!(scenario.so_far().wait_ends_of(BOB), [(1, Cause::LimitChanged)]);
    assert_eq!(
        (scenario.holders("pool"), scenario.queue("pool")),
        (vec!["alice".into()], vec!["carol".into()])
    );
    scenario.releases(2, release(ALICE, "pool"));
    assert_eq!(scenario.holders("pool"), ["carol"]);
}

#[test]
fn setting_a_limit_fails_on_a_lock_that_is_not_a_semaphore() {
    let mut scenario = Scenario::default();
    assert_eq!(scenario.leader_does(0, set_limit("pool", 2)), Err(Rejection::NoLimit));
    scenario.grants(0, acquire(ALICE, "pool").shared());
    assert_eq!(scenario.leader_does(1, set_limit("pool", 2)), Err(Rejection::NoLimit));
}

#[test]
fn an_unclaimed_grant_of_permits_is_taken_back_and_keeps_its_place() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "pool").permits(2, 2).ttl_ms(600_000));
    scenario.queues(0, acquire(BOB, "pool").permits(2, 2).wait_ms(60_000));
    scenario.queues(0, acquire(CAROL, "pool").permits(1, 2).wait_ms(60_000));
    scenario.releases(1, release(ALICE, "pool"));
    let fence = scenario.so_far().grant_to(BOB).fence;
    scenario.kill(2);
    scenario.leader_does(500, unclaim("pool", fence)).unwrap();
    assert_eq!(scenario.holders("pool"), ["carol"]);
    scenario.reconnect(2);
    scenario.tick(3_000);
    assert_eq!(scenario.queue("pool"), ["bob"]);
}

#[test]
fn a_grant_that_is_taken_back_does_not_wait_for_more_than_a_lowered_limit() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "pool").permits(3, 4));
    scenario.queues(0, acquire(BOB, "pool").permits(3, 4).wait_ms(60_000));
    scenario.queues(0, acquire(CAROL, "pool").permits(2, 4).wait_ms(60_000));
    scenario.releases(1, release(ALICE, "pool"));
    let fence = scenario.so_far().grant_to(BOB).fence;
    scenario.leader_does(2, set_limit("pool", 2)).unwrap();
    scenario.leader_does(3, unclaim("pool", fence)).unwrap();
    assert_eq!(scenario.so_far().wait_ends_of(BOB), [(3, Cause::LimitChanged)]);
    assert_eq!(scenario.holders("pool"), ["carol"]);
}
