//! Scripted scenarios in which a snapshot hides events from a call that waits at a follower.

use holdfast_core::command;
use std::time::Duration;

use holdfast_replica::requests::{CallFailure, RequestError, WaitOutcome};
use holdfast_replica::runtime::env::{AsyncRuntime, NodeId};

use super::faults::{Fault, Target};
use super::history::name;
use super::runtime::SimRuntime;
use super::scenario::{FREQUENT_SNAPSHOTS, Scenario, attempt_of, key};

/// Cuts a node off until the leader has purged entries that it lacks.
fn leave_behind(scenario: &mut Scenario, node: NodeId) {
    scenario.inject(Fault::Isolate { who: Target::Node(node), outgoing: true, incoming: true, ms: None });
    scenario.run_ms(600);
    scenario.write_entries(80);
    scenario.run_ms(600);
}

#[test]
fn a_wait_whose_end_was_skipped_by_a_snapshot_fails_with_an_unknown_outcome() {
    let mut scenario = Scenario::new(3, FREQUENT_SNAPSHOTS);
    let (leader, follower) = (scenario.leader(), scenario.followers()[0]);
    scenario.hold(leader, 1, 60_000);
    let reply = scenario.acquire(follower, 2, 30_000, 500);
    scenario.run_ms(100);
    leave_behind(&mut scenario, follower);
    scenario.inject(Fault::HealLinks);
    scenario.run_until("an answer", |_| reply.at().is_some());
    let missed =
        RequestError::UnknownOutcome("this node fell behind and missed the result of the wait".into());
    assert_eq!(reply.now().unwrap().unwrap_err(), CallFailure::RequestError(missed));
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_call_ignores_the_end_of_an_earlier_call_that_it_found_in_a_snapshot() {
    let mut scenario = Scenario::new(3, FREQUENT_SNAPSHOTS);
    let (leader, follower) = (scenario.leader(), scenario.followers()[0]);
    scenario.hold(leader, 1, 60_000);
    let earlier = scenario.call(leader, |replica| async move {
        let waiting = replica.acquire(attempt_of(2, 30_000, 50_000));
        SimRuntime::timeout(Duration::from_secs(2), waiting).await.is_err()
    });
    leave_behind(&mut scenario, follower);
    assert_eq!(earlier.now(), None, "the snapshot has the earlier call");
    scenario.run_until("its client has gone", |_| earlier.at().is_some());
    scenario.run_ms(20);
    let reply = scenario.acquire(follower, 2, 30_000, 50_000);
    scenario.inject(Fault::HealLinks);
    scenario.run_ms(3_000);
    scenario
        .ask(leader, |replica| async move { replica.propose(command::Release::new(name(0), key(1))).await })
        .unwrap();
    scenario.run_until("an answer", |_| reply.at().is_some());
    assert!(matches!(reply.now(), Some(Ok(WaitOutcome::Granted(_)))), "{:?}", reply.now());
    assert_eq!(scenario.end(), []);
}
