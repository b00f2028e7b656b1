//! Scripted scenarios in which wall clocks jump while a node is comparing them.

use std::future::ready;

use holdfast_core::keys::Draft;
use holdfast_core::{Op, Owner};
use holdfast_replica::requests::KeyCall;
use holdfast_replica::runtime::env::NodeId;

use super::{ERROR_MS, Wrong, correct_ms, jump};
use crate::clients::SimReplica;
use crate::faults::{Fault, Target};
use crate::scenario::{NO_SNAPSHOTS, Scenario};

/// Reads `TIME`, and returns how far it is ahead of the correct time.
async fn time_error_ms(replica: SimReplica) -> i64 {
    let read = |mut draft: Draft| {
        let error_ms = draft.now_unix_ms().cast_signed() - correct_ms().cast_signed();
        ready((draft, error_ms))
    };
    replica.transact(&KeyCall::new(Owner::default(), 1), read).await.unwrap()
}

/// Returns a follower whose clock is wrong. The other follower is cut off, so a check has to wait for its timeout.
fn cluster_with_wrong_clock(by_ms: i64) -> (Scenario, NodeId) {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    scenario.run_ms(1_500);
    scenario.ask(scenario.leader(), time_error_ms);
    let followers = scenario.followers();
    scenario.inject(Fault::Isolate {
        who: Target::Node(followers[1]),
        outgoing: true,
        incoming: true,
        ms: None,
    });
    jump(Wrong::One { node: followers[0], by_ms });
    (scenario, followers[0])
}

fn jump_during_check(scenario: &mut Scenario, node: NodeId, to: Wrong) {
    let reply = scenario.call(node, time_error_ms);
    scenario.run_ms(350);
    assert_eq!(reply.now(), None, "the check is still running");
    jump(to);
    scenario.run_until("the check is over", |_| reply.at().is_some());
}

fn assert_epoch_survives_jump_to(by_ms: i64) {
    let (mut scenario, node) = cluster_with_wrong_clock(-by_ms);
    let epoch = |scenario: &Scenario| {
        let journal = scenario.world.journal.lock();
        let mut ops = journal.entries.values().flat_map(|entry| &entry.ops).rev();
        ops.find_map(|op| if let Op::SetEpoch { unix_ms } = op { Some(*unix_ms) } else { None }).unwrap()
    };
    let before = epoch(&scenario);
    jump_during_check(&mut scenario, node, Wrong::One { node, by_ms });
    let moved_ms = epoch(&scenario).abs_diff(before);
    assert_eq!(scenario.end(), []);
    assert!(moved_ms < 200, "the epoch moved by {moved_ms} ms");
}

#[test]
fn one_clock_that_jumps_forward_during_a_check_does_not_move_the_time() {
    assert_epoch_survives_jump_to(ERROR_MS);
}

#[test]
fn one_clock_that_jumps_back_during_a_check_does_not_move_the_time() {
    assert_epoch_survives_jump_to(-ERROR_MS);
}

#[test]
fn the_next_read_follows_all_clocks_if_they_jump_during_a_check() {
    let (mut scenario, node) = cluster_with_wrong_clock(-ERROR_MS);
    jump_during_check(&mut scenario, node, Wrong::All { by_ms: ERROR_MS });
    let error_ms = scenario.ask(node, time_error_ms);
    assert_eq!(scenario.end(), []);
    assert!(error_ms.abs_diff(ERROR_MS) < 200, "the time is {error_ms} ms ahead");
}
