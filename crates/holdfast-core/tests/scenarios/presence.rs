//! Present and absent waiters.

use std::collections::BTreeMap;

use holdfast_core::{Cause, CommandOutput, Fence, NODE_HEARTBEAT_MS, Op, Origin, Rejection};

use crate::action::{ALICE, BOB, CAROL, DAVE, abandon, acquire, release, renew, unclaim};
use crate::scenario::Scenario;

fn node_heartbeat(node: u64, boot: u32) -> Op {
    Op::NodeHeartbeat { node, boot }
}

/// Alice holds `db`; Bob at node 2 and then Carol at node 3 wait for it, for a minute.
fn bob_and_carol_wait() -> Scenario {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(600_000));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(60_000));
    scenario
}

#[test]
fn a_waiter_whose_node_is_dead_is_skipped_within_two_seconds() {
    let mut scenario = bob_and_carol_wait();
    scenario.kill(2);
    scenario.tick(2_000);
    assert_eq!(scenario.queue("db"), ["carol"]);
    scenario.releases(2_000, release(ALICE, "db"));
    assert_eq!(scenario.holder("db").as_deref(), Some("carol"));
}

#[test]
fn two_hundred_dead_waiters_cost_as_little_as_one() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(600_000));
    for n in 0..200 {
        scenario.queues(0, acquire(BOB, "db").token(&format!("crowd {n}")).wait_ms(600_000));
    }
    scenario.queues(0, acquire(CAROL, "db").wait_ms(600_000));
    scenario.kill(2);
    scenario.tick(NODE_HEARTBEAT_MS);
    scenario.releases(NODE_HEARTBEAT_MS, release(ALICE, "db"));
    assert_eq!(scenario.so_far().grant_to(CAROL).at_ms, NODE_HEARTBEAT_MS);
    assert_eq!(scenario.table.last_fence(), 2);
}

#[test]
fn a_waiter_on_a_live_node_stays_queued_for_its_whole_wait() {
    let mut scenario = bob_and_carol_wait();
    scenario.tick(59_999);
    assert_eq!(scenario.queue("db"), ["bob", "carol"]);
}

#[test]
fn an_absent_waiter_can_resume_its_place_at_another_node() {
    let mut scenario = bob_and_carol_wait();
    scenario.kill(2);
    scenario.tick(10_000);
    assert_eq!(scenario.queue("db"), ["carol"]);
    assert_eq!(scenario.queues(10_000, acquire(BOB, "db").wait_ms(60_000).through(1)), 1);
    assert_eq!(scenario.queue("db"), ["bob", "carol"]);
    scenario.releases(10_001, release(ALICE, "db"));
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
}

#[test]
fn an_absent_waiter_is_present_again_when_its_node_reconnects() {
    let mut scenario = bob_and_carol_wait();
    scenario.kill(2);
    scenario.tick(10_000);
    scenario.reconnect(2);
    scenario.tick(10_500);
    assert_eq!(scenario.queue("db"), ["bob", "carol"]);
}

#[test]
fn an_absent_waiter_still_times_out_on_schedule() {
    let mut scenario = bob_and_carol_wait();
    scenario.kill(2);
    assert_eq!(scenario.tick(60_000).wait_ends_of(BOB), [(60_000, Cause::WaitTimeout)]);
}

#[test]
fn a_restart_makes_a_nodes_former_waiters_absent_and_ends_none() {
    let mut scenario = bob_and_carol_wait();
    scenario.restart(2);
    scenario.tick(500);
    assert_eq!(scenario.queue("db"), ["carol"]);
    // The client connects anew and finds its place, through the same node or another.
    assert_eq!(scenario.queues(600, acquire(BOB, "db").wait_ms(60_000)), 1);
    assert_eq!(scenario.queue("db"), ["bob", "carol"]);
}

#[test]
fn a_late_heartbeat_from_an_earlier_boot_is_ignored() {
    let mut scenario = bob_and_carol_wait();
    scenario.restart(2);
    scenario.tick(500);
    assert_eq!(scenario.leader_does(600, node_heartbeat(2, 1)), Ok(CommandOutput::Done));
    assert_eq!(scenario.queue("db"), ["carol"]);
    // The stale heartbeat does not cancel the heartbeat of the current boot either.
    scenario.queues(700, acquire(DAVE, "db").wait_ms(9_000).through(2));
    scenario.leader_does(800, node_heartbeat(2, 1)).unwrap();
    assert_eq!(scenario.queue("db"), ["carol", "dave"]);
}

#[test]
fn a_free_lock_whose_waiters_are_all_absent_goes_to_a_newcomer_immediately() {
    let mut scenario = bob_and_carol_wait();
    scenario.kill(2);
    scenario.kill(3);
    scenario.tick(3_000);
    scenario.releases(3_000, release(ALICE, "db"));
    assert_eq!((scenario.holder("db"), scenario.lock("db").queue_length), (None, 0));
    scenario.grants(3_001, acquire(DAVE, "db"));
    // Absent waiters keep their places.
    assert_eq!(scenario.queues(3_002, acquire(CAROL, "db").wait_ms(60_000).through(1)), 2);
}

#[test]
fn a_free_lock_goes_to_the_first_waiter_that_comes_back() {
    let mut scenario = bob_and_carol_wait();
    scenario.kill(2);
    scenario.kill(3);
    scenario.tick(3_000);
    scenario.releases(3_000, release(ALICE, "db"));
    scenario.reconnect(3);
    assert_eq!(scenario.tick(3_500).grant_to(CAROL).at_ms, 3_500);
}

#[test]
fn a_client_that_returns_to_a_free_lock_is_granted_immediately() {
    let mut scenario = bob_and_carol_wait();
    scenario.kill(2);
    scenario.kill(3);
    scenario.tick(3_000);
    scenario.releases(3_000, release(ALICE, "db"));
    assert_eq!(scenario.grants(3_100, acquire(CAROL, "db").wait_ms(60_000).through(1)).fence, Fence(2));
    assert_eq!(scenario.grants(3_200, acquire(CAROL, "db").wait_ms(0).through(1)).fence, Fence(2));
}

/// One heartbeat makes all waiters of a node present, at all locks.
#[test]
fn a_heartbeat_of_a_returning_node_grants_all_free_locks_that_its_waiters_want() {
    let mut scenario = Scenario::default();
    for name in ["a", "b", "c"] {
        scenario.grants(0, acquire(ALICE, name));
        scenario.queues(0, acquire(BOB, name).wait_ms(60_000));
    }
    scenario.kill(2);
    scenario.tick(5_000);
    for name in ["a", "b", "c"] {
        scenario.releases(5_000, release(ALICE, name));
    }
    scenario.leader_does(6_000, node_heartbeat(2, 1)).unwrap();
    assert!(["a", "b", "c"].iter().all(|name| scenario.holder(name).as_deref() == Some("bob")));
}

/// The node's other waiters become present too.
#[test]
fn a_queued_acquire_counts_as_a_heartbeat_of_its_node() {
    let mut scenario = bob_and_carol_wait();
    scenario.kill(2);
    scenario.kill(3);
    scenario.tick(5_000);
    scenario.releases(5_000, release(ALICE, "db"));
    scenario.grants(5_000, acquire(ALICE, "web"));
    scenario.queues(5_001, acquire(DAVE, "web").wait_ms(1_000).through(3));
    assert_eq!(scenario.holder("db").as_deref(), Some("carol"));
}

#[test]
fn a_waiter_whose_client_disconnects_leaves_the_queue() {
    let mut scenario = bob_and_carol_wait();
    scenario.abandons(1, abandon(BOB, "db"));
    assert_eq!(scenario.so_far().wait_ends_of(BOB), [(1, Cause::Abandoned)]);
    assert_eq!(scenario.queue("db"), ["carol"]);
}

#[test]
fn a_grant_whose_client_disconnects_before_the_response_is_released_immediately() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(0, acquire(ALICE, "db")).fence;
    scenario.queues(0, acquire(BOB, "db").wait_ms(9_000));
    scenario.abandons(5, abandon(ALICE, "db"));
    assert_eq!(scenario.so_far().hold_ends_of(ALICE), [(5, fence, Cause::Abandoned)]);
    assert_eq!(scenario.so_far().grant_to(BOB).at_ms, 5);
    // The client's own disconnect ended the hold, so a later release succeeds.
    assert_eq!(scenario.releases(6, release(ALICE, "db")), Some(fence));
}

/// A client that retries at another node briefly has two calls, and the first call may arrive last.
#[test]
fn an_attempt_stays_queued_until_its_last_call_is_abandoned() {
    for last in 0..3 {
        let mut scenario = bob_and_carol_wait();
        let mut calls = vec![scenario.last_call_of(&acquire(BOB, "db"))];
        for node in [1, 3] {
            scenario.queues(100, acquire(BOB, "db").wait_ms(60_000).through(node));
            calls.push(scenario.last_call_of(&acquire(BOB, "db")));
        }
        let last = calls.remove(last);
        for call in calls {
            scenario.abandons(200, abandon(BOB, "db").call(call));
            assert_eq!(scenario.queue("db"), ["bob", "carol"]);
        }
        scenario.abandons(300, abandon(BOB, "db").call(last));
        assert_eq!(scenario.queue("db"), ["carol"]);
    }
}

/// One call delivered the grant. The other arrives late, after its client has disconnected.
#[test]
fn abandoning_a_duplicate_call_never_ends_the_hold() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(0, acquire(ALICE, "db").ttl_ms(600_000)).fence;
    let first = scenario.last_call_of(&acquire(ALICE, "db"));
    scenario.grants(300, acquire(ALICE, "db").ttl_ms(600_000).through(3));
    let late = scenario.last_call_of(&acquire(ALICE, "db"));
    for call in [late, first, late] {
        scenario.abandons(400, abandon(ALICE, "db").call(call));
        assert_eq!(scenario.holder("db").as_deref(), Some("alice"));
    }
    assert_eq!(scenario.renews(500, renew(ALICE, "db")).fence, fence);
}

#[test]
fn a_call_that_was_proposed_twice_can_still_abandon_its_grant() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    let call = scenario.last_call_of(&acquire(ALICE, "db"));
    scenario.leader_does(1, acquire(ALICE, "db").op(call, &BTreeMap::new())).unwrap();
    scenario.abandons(2, abandon(ALICE, "db").call(call));
    assert_eq!(scenario.holder("db"), None);
}

/// Either call of the attempt may claim the grant, so abandoning the other call has no effect.
#[test]
fn a_grant_from_the_queue_stays_until_all_calls_of_its_attempt_are_abandoned() {
    let mut scenario = bob_and_carol_wait();
    let first = scenario.last_call_of(&acquire(BOB, "db"));
    scenario.queues(100, acquire(BOB, "db").wait_ms(60_000).through(3));
    let second = scenario.last_call_of(&acquire(BOB, "db"));
    scenario.releases(200, release(ALICE, "db"));
    scenario.abandons(300, abandon(BOB, "db").call(second));
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
    scenario.abandons(400, abandon(BOB, "db").call(first));
    assert_eq!(scenario.holder("db").as_deref(), Some("carol"));
}

#[test]
fn only_an_attempts_own_call_can_abandon_it() {
    let mut scenario = bob_and_carol_wait();
    let call = scenario.last_call_of(&acquire(ALICE, "db"));
    for other in [Origin { call: 99, ..call }, Origin { boot: 9, ..call }, Origin { node: 2, ..call }] {
        scenario.abandons(500, abandon(ALICE, "db").call(other));
    }
    assert_eq!(scenario.holder("db").as_deref(), Some("alice"));
    scenario.abandons(600, abandon(ALICE, "db"));
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
}

/// Bob was granted the lock while he waited at node 2, which does not claim the grant.
fn bob_does_not_claim() -> (Scenario, Fence) {
    let mut scenario = bob_and_carol_wait();
    scenario.releases(1_000, release(ALICE, "db"));
    let fence = scenario.so_far().grant_to(BOB).fence;
    (scenario, fence)
}

#[test]
fn an_unclaimed_grant_goes_to_the_next_present_waiter() {
    let (mut scenario, fence) = bob_does_not_claim();
    scenario.kill(2);
    assert_eq!(scenario.leader_does(1_300, unclaim("db", fence)), Ok(CommandOutput::Done));
    assert_eq!(scenario.so_far().hold_ends_of(BOB), [(1_300, fence, Cause::Unclaimed)]);
    assert_eq!(scenario.so_far().grant_to(CAROL).at_ms, 1_300);
    assert!(scenario.so_far().grant_to(CAROL).fence > fence);
}

#[test]
fn an_unclaimed_attempt_resumes_its_place_and_its_wait() {
    let (mut scenario, fence) = bob_does_not_claim();
    scenario.kill(2);
    scenario.leader_does(1_300, unclaim("db", fence)).unwrap();
    scenario.renews(1_400, renew(CAROL, "db").ttl_ms(600_000));
    scenario.queues(1_400, acquire(DAVE, "db").wait_ms(60_000));
    assert_eq!(scenario.queue("db"), ["dave"]);
    scenario.reconnect(2);
    scenario.tick(2_000);
    let queue = scenario.lock("db").queue;
    assert_eq!((queue[0].owner.as_str(), queue[0].waiting_ms), ("bob", 2_000)); // Bob keeps his place.
    assert_eq!(scenario.tick(60_000).wait_ends_of(BOB), [(60_000, Cause::WaitTimeout)]);
}

#[test]
fn an_attempt_that_returns_after_an_unclaimed_grant_gets_a_new_fence() {
    let (mut scenario, fence) = bob_does_not_claim();
    scenario.kill(2);
    scenario.leader_does(1_300, unclaim("db", fence)).unwrap();
    assert_eq!(scenario.refuses(1_350, renew(BOB, "db")), Rejection::NotHolder);
    scenario.queues(1_400, acquire(BOB, "db").wait_ms(60_000).through(1));
    scenario.releases(1_500, release(CAROL, "db"));
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
    assert_eq!(scenario.table.last_fence(), fence.0 + 2);
}

#[test]
fn an_unclaimed_grant_whose_wait_has_expired_leaves_no_state() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(100));
    scenario.releases(50, release(ALICE, "db"));
    let fence = scenario.so_far().grant_to(BOB).fence;
    scenario.leader_does(100, unclaim("db", fence)).unwrap();
    assert_eq!(scenario.so_far().wait_ends_of(BOB), [(100, Cause::WaitTimeout)]);
    assert_eq!((scenario.holder("db"), scenario.table.is_busy()), (None, false));
}

/// A retry delivers the grant after the leader has proposed the unclaim, so the hold stays.
#[test]
fn a_grant_delivered_by_a_retry_is_not_taken_back() {
    let (mut scenario, fence) = bob_does_not_claim();
    assert_eq!(scenario.grants(1_200, acquire(BOB, "db").wait_ms(60_000).through(1)).fence, fence);
    assert_eq!(scenario.leader_does(1_300, unclaim("db", fence)), Err(Rejection::NotHolder));
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
}

#[test]
fn a_grant_delivered_by_a_renewal_is_not_taken_back() {
    let (mut scenario, fence) = bob_does_not_claim();
    scenario.renews(1_200, renew(BOB, "db"));
    assert_eq!(scenario.leader_does(1_300, unclaim("db", fence)), Err(Rejection::NotHolder));
    assert_eq!(scenario.holder("db").as_deref(), Some("bob"));
}

#[test]
fn a_grant_from_the_queue_that_a_call_returned_directly_is_not_taken_back() {
    let mut scenario = bob_and_carol_wait();
    scenario.kill(2);
    scenario.kill(3);
    scenario.tick(3_000);
    scenario.releases(3_000, release(ALICE, "db"));
    let fence = scenario.grants(3_100, acquire(BOB, "db").wait_ms(60_000).through(1)).fence;
    assert_eq!(scenario.leader_does(3_200, unclaim("db", fence)), Err(Rejection::NotHolder));
}

#[test]
fn an_unclaim_needs_the_lock_and_fence_of_the_current_grant() {
    let (mut scenario, fence) = bob_does_not_claim();
    assert_eq!(scenario.leader_does(1_100, unclaim("db", Fence(fence.0 - 1))), Err(Rejection::NotHolder));
    assert_eq!(scenario.leader_does(1_100, unclaim("web", fence)), Err(Rejection::NotHolder));
    scenario.releases(1_200, release(BOB, "db"));
    assert_eq!(scenario.leader_does(1_300, unclaim("db", fence)), Err(Rejection::NotHolder));
    assert_eq!(scenario.holder("db").as_deref(), Some("carol"));
}

#[test]
fn a_grant_made_without_queueing_is_never_taken_back() {
    let mut scenario = Scenario::default();
    let fence = scenario.grants(0, acquire(ALICE, "db")).fence;
    assert_eq!(scenario.leader_does(1, unclaim("db", fence)), Err(Rejection::NotHolder));
}

#[test]
fn an_unclaimed_grant_of_an_earlier_boot_does_not_make_the_node_absent() {
    let (mut scenario, fence) = bob_does_not_claim();
    scenario.restart(2);
    scenario.queues(1_100, acquire(DAVE, "db").wait_ms(60_000).through(2));
    scenario.leader_does(1_200, unclaim("db", fence)).unwrap();
    assert_eq!(scenario.holder("db").as_deref(), Some("carol"));
    assert_eq!(scenario.queue("db"), ["dave"]);
}

/// Bob's only remaining call is at a dead node.
#[test]
fn a_waiter_with_only_absent_calls_left_blocks_no_grant() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db").permits(3, 5).ttl_ms(600_000));
    scenario.queues(0, acquire(BOB, "db").permits(4, 5).wait_ms(60_000));
    scenario.queues(0, acquire(BOB, "db").permits(4, 5).wait_ms(60_000).through(3));
    scenario.queues(0, acquire(CAROL, "db").permits(1, 5).wait_ms(60_000));
    scenario.kill(2);
    scenario.tick(2_500);
    assert_eq!(
        (scenario.holders("db"), scenario.queue("db")),
        (vec!["alice".into()], vec!["bob".into(), "carol".into()])
    );
    scenario.abandons(2_500, abandon(BOB, "db"));
    assert_eq!(scenario.holders("db"), ["alice", "carol"]);
}
