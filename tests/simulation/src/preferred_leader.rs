//! Tests how leader priorities affect elections and leadership transfers.

use holdfast_replica::runtime::env::NodeId;

use super::faults::{DiskFault, Fault, Target};
use super::scenario::{NO_SNAPSHOTS, Scenario};

/// Without priorities, this node would be the first to campaign.
const SMALL_SITE: NodeId = 1;
const SECOND: NodeId = 2;
const PREFERRED: NodeId = 3;
/// More than twice the delay before an automatic leadership transfer.
const LONG_MS: u64 = 25_000;

fn led_by_the_preferred_node() -> Scenario {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    scenario.world.priorities = [(SMALL_SITE, -1), (PREFERRED, 5)].into();
    for node in [SMALL_SITE, PREFERRED] {
        restart(&mut scenario, node);
        scenario.run_ms(2_000);
    }
    until_led_by(&mut scenario, PREFERRED);
    scenario.run_ms(2_000);
    scenario
}

fn restart(scenario: &mut Scenario, node: NodeId) {
    scenario.inject(Fault::Crash { who: Target::Node(node), power: false, back_ms: 0 });
}

fn until_led_by(scenario: &mut Scenario, node: NodeId) {
    scenario.run_until(&format!("node {node} leads"), |scenario| scenario.world.leader() == Some(node));
}

fn leader_and_term(scenario: &Scenario) -> (NodeId, u64) {
    (scenario.leader(), scenario.replica(scenario.leader()).status().term)
}

#[track_caller]
fn leader_stays(scenario: &mut Scenario, ms: u64) {
    let before = leader_and_term(scenario);
    scenario.run_ms(ms);
    assert_eq!(leader_and_term(scenario), before);
}

#[test]
fn the_second_priority_node_leads_until_the_preferred_node_returns_and_no_hold_is_lost() {
    let mut scenario = led_by_the_preferred_node();
    let fence = scenario.hold(SMALL_SITE, 1, 600_000);
    for fault in [
        Fault::Crash { who: Target::Leader, power: false, back_ms: 1_000 },
        Fault::Stop { who: Target::Leader, back_ms: 1_000 },
    ] {
        scenario.run_ms(1_100);
        scenario.inject(fault);
        scenario.run_ms(1_000);
        assert_eq!(scenario.leader(), SECOND);
        leader_stays(&mut scenario, 9_000);
        until_led_by(&mut scenario, PREFERRED);
    }
    leader_stays(&mut scenario, LONG_MS);
    assert_eq!(scenario.holder(), Some(fence));
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_flapping_preferred_node_does_not_become_leader() {
    let mut scenario = led_by_the_preferred_node();
    restart(&mut scenario, PREFERRED);
    until_led_by(&mut scenario, SECOND);
    let who = || Target::Node(PREFERRED);
    for fault in [
        Fault::Crash { who: who(), power: false, back_ms: 0 },
        Fault::Isolate { who: who(), outgoing: true, incoming: true, ms: Some(2_000) },
        Fault::Disk { who: who(), how: DiskFault::Stalled, ms: 3_000 },
    ] {
        for _ in 0..3 {
            scenario.inject(fault.clone());
            leader_stays(&mut scenario, 7_000);
        }
    }
    until_led_by(&mut scenario, PREFERRED);
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_manual_transfer_overrides_priorities_while_that_node_leads() {
    let mut scenario = led_by_the_preferred_node();
    for (to, leader) in [(None, SECOND), (Some(SMALL_SITE), SMALL_SITE)] {
        assert_eq!(scenario.ask(SECOND, |replica| async move { replica.transfer(to).await }), Ok(leader));
        restart(&mut scenario, PREFERRED);
        leader_stays(&mut scenario, LONG_MS);
    }
    restart(&mut scenario, SMALL_SITE);
    until_led_by(&mut scenario, PREFERRED);

    // The operator's earlier transfer to `SECOND` does not apply when that node leads again.
    scenario.run_ms(2_000);
    restart(&mut scenario, PREFERRED);
    until_led_by(&mut scenario, SECOND);
    until_led_by(&mut scenario, PREFERRED);
    assert_eq!(scenario.end(), []);
}

#[test]
fn a_transfer_to_the_leader_itself_keeps_it_there() {
    let mut scenario = led_by_the_preferred_node();
    restart(&mut scenario, PREFERRED);
    until_led_by(&mut scenario, SECOND);
    scenario.run_ms(8_000);
    scenario.ask(SECOND, |replica| async move { replica.transfer(Some(SECOND)).await }).unwrap();
    leader_stays(&mut scenario, LONG_MS);
    assert_eq!(scenario.end(), []);
}
