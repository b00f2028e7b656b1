//! An intact node meets a majority whose disks were rolled back to a snapshot.

use holdfast_replica::runtime::env::NodeId;

use super::faults::{Fault, Target};
use super::scenario::{NO_SNAPSHOTS, Scenario};

/// Takes snapshots, calls `meanwhile`, and writes 45 entries. Then restarts all nodes but `intact` from the snapshots.
fn rolled_back(intact: NodeId, meanwhile: impl FnOnce(&mut Scenario)) -> Scenario {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    scenario.run_ms(2_000);
    for node in 1..=3 {
        scenario.world.copy_disk(node);
    }
    meanwhile(&mut scenario);
    scenario.write_entries(45);
    scenario.run_ms(1_000);
    for node in 1..=3 {
        scenario.world.crash(node, false);
    }
    scenario.run_ms(100);
    for node in (1..=3).filter(|node| *node != intact) {
        assert!(scenario.world.set_back(node));
        scenario.world.start(node);
    }
    scenario.run_until("a rolled-back node leads", |scenario| scenario.world.leader().is_some());
    scenario
}

fn assert_stays_out(mut scenario: Scenario, intact: NodeId) {
    scenario.world.start(intact);
    scenario.run_ms(1_000);
    assert!(scenario.world.has_diverged(intact), "node {intact}");
    let state = |scenario: &Scenario| scenario.replica(intact).state().1.digest();
    let kept = state(&scenario);
    scenario.write_entries(60);

    // After a restart, and with the leader gone, only the node's own disk remembers the divergence.
    scenario.world.crash(scenario.leader(), false);
    scenario.world.crash(intact, true);
    scenario.world.start(intact);
    scenario.run_ms(5_000);
    assert!(scenario.world.has_diverged(intact));
    assert_eq!(scenario.world.leader(), None, "the node neither votes nor campaigns");
    assert_eq!(state(&scenario), kept);
    drop(scenario.world.end(0));
}

#[test]
fn a_node_that_is_ahead_of_the_leader_stops_serving_and_voting() {
    for intact in 1..=3 {
        assert_stays_out(rolled_back(intact, |_| {}), intact);
    }
}

#[test]
fn divergence_is_found_after_the_leaders_log_has_passed_the_nodes() {
    let mut scenario = rolled_back(3, |_| {});
    scenario.write_entries(100);
    assert_stays_out(scenario, 3);
}

#[test]
fn divergence_is_found_when_the_leader_reuses_the_nodes_term() {
    for intact in 1..=3 {
        let mut term = 0;
        let scenario = rolled_back(intact, |scenario| {
            scenario.inject(Fault::Pause { who: Target::Leader, ms: 1_000 });
            scenario.run_ms(2_000);
            term = scenario.replica(intact).status().term;
        });
        assert_eq!(scenario.replica(scenario.leader()).status().term, term);
        assert_stays_out(scenario, intact);
    }
}
