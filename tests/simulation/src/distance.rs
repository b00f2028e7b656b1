//! Clusters whose nodes are far apart or connected by slow links.

use holdfast_core::command;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::Metadata;
use holdfast_replica::leader::Joiner;
use holdfast_replica::requests::Attempt;

use super::executor::{self, MS};
use super::history::name;
use super::network::SlowLink;
use super::plan::Tuning;
use super::scenario::{NO_SNAPSHOTS, Scenario, attempt_of, key};

/// Sites that are this many milliseconds apart, each way.
fn sites(distances: [((u64, u64), u64); 3]) -> Scenario {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    scenario.world.network.with(|links| {
        links.distances = distances.map(|(pair, ms)| (pair, Duration::from_millis(ms))).into();
    });
    scenario.run_ms(3_000); // An election may be due.
    scenario
}

/// Asserts that every node grants locks and that the leader does not change.
fn serves(mut scenario: Scenario) {
    let leader = scenario.leader();
    let changes = |scenario: &Scenario| scenario.replica(leader).status().leader_changes;
    let before = changes(&scenario);
    for round in 0..5 {
        for node in 1..=3 {
            let attempt = u8::try_from(10 * (round + 1) + node).unwrap();
            scenario.hold(node, attempt, 30_000);
            let released = scenario.ask(node, move |replica| async move {
                replica.propose(command::Release::new(name(0), key(attempt))).await
            });
            assert!(released.is_ok(), "{released:?}");
        }
        scenario.run_ms(1_000);
    }
    assert_eq!((scenario.leader(), changes(&scenario)), (leader, before));
    assert_eq!(scenario.end(), []);
}

#[test]
fn nodes_that_are_thirty_milliseconds_apart_serve_with_the_usual_timeouts() {
    serves(sites([((1, 2), 30), ((1, 3), 30), ((2, 3), 30)]));
}

#[test]
fn sites_on_two_continents_serve_with_the_usual_timeouts() {
    serves(sites([((1, 2), 3), ((1, 3), 75), ((2, 3), 75)]));
}

#[test]
fn a_node_that_joins_over_a_slow_link_is_sent_a_long_log_once() {
    let mut scenario = Scenario::new(1, Tuning { snapshot_log_bytes: 20 << 20, ..NO_SNAPSHOTS });
    let log_bytes = fill_log(&mut scenario, 7 << 20);
    let last = scenario.replica(1).status().last_log_index;
    for (node, mbit_per_s, one_way_ms) in [(2, 100, 5), (3, 20, 30), (4, 20, 150)] {
        scenario.world.network.with(|links| {
            links.distances.insert((1, node), Duration::from_millis(one_way_ms));
            links.slow.insert((1, node), SlowLink { mbit_per_s, ..SlowLink::default() });
        });
        let begun = executor::now();
        join(&mut scenario, node);
        scenario
            .run_until("it has caught up", |scenario| scenario.replica(node).status().applied_index >= last);
        let took_ms = (executor::now() - begun) / MS;
        let sent = scenario.world.network.with(|links| links.slow[&(1, node)].sent_bytes);
        println!("{mbit_per_s} Mbit/s, {one_way_ms} ms: sent {sent} bytes of {log_bytes} in {took_ms} ms");
        assert!(sent.abs_diff(log_bytes) < log_bytes / 10);
        assert!(took_ms < 15_000);
    }
    assert_eq!(scenario.end(), []);
}

/// Writes entries of 1 to 100 commands until the log of node 1 has this size. Returns its actual size.
fn fill_log(scenario: &mut Scenario, bytes: u64) -> u64 {
    scenario.hold(1, 1, 60_000);
    let metadata = Metadata::new(&format!("\"{}\"", "x".repeat(1_000))).unwrap();
    scenario.ask(1, move |replica| async move {
        while replica.status().log_bytes < bytes {
            let refused = || Attempt { metadata: metadata.clone(), ..attempt_of(2, 1_000, 0) };
            let calls: Vec<_> = (0..=executor::below(100)).map(|_| replica.acquire(refused())).collect();
            drop(join_all(calls).await);
        }
        replica.status().log_bytes
    })
}

/// Adds a learner with an empty data directory.
fn join(scenario: &mut Scenario, node: u64) {
    scenario.world.nodes = node;
    scenario.world.give_list(node, BTreeSet::new());
    scenario.world.start(node);
    scenario.run_until("it has started", |scenario| scenario.world.replica(node).is_some());
    let joiner = Joiner { node, addr: format!("node-{node}"), storage: scenario.replica(node).storage() };
    scenario.ask(1, |replica| async move { replica.join(joiner).await.unwrap() });
}
