//! Clusters whose nodes are far apart or connected by slow links.

use holdfast_core::command;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::Metadata;
use holdfast_replica::leader::Joiner;
use holdfast_replica::requests::{Attempt, Consistency, WaitOutcome};

use super::executor::{self, MS};
use super::faults::{Fault, Target};
use super::history::name;
use super::network::SlowLink;
use super::plan::Tuning;
use super::scenario::{NO_SNAPSHOTS, PendingReply, Scenario, attempt_of, key};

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

/// Nodes at the longest distance that the configuration reference allows for the default timeouts.
fn distant_sites(nodes: u64) -> Scenario {
    let mut scenario = Scenario::new(nodes, NO_SNAPSHOTS);
    let pairs = (1..=nodes).flat_map(|high| (1..high).map(move |low| (low, high)));
    scenario.world.network.with(|links| {
        links.distances = pairs.map(|pair| (pair, Duration::from_millis(150))).collect();
    });
    scenario.run_ms(3_000);
    scenario
}

fn assert_stays_ready(scenario: &mut Scenario, mut each_100_ms: impl FnMut(&Scenario, u64)) {
    let term = scenario.replica(1).status().term;
    for step in 0..400 {
        if step % 5 == 0 {
            each_100_ms(scenario, step / 5);
        }
        scenario.run_ms(20);
        for node in 1..=scenario.world.nodes {
            let status = scenario.replica(node).status();
            assert_eq!((status.term, status.not_ready), (term, None), "node {node}, step {step}");
        }
    }
}

#[test]
fn idle_distant_sites_keep_their_leader_and_stay_ready() {
    let mut scenario = distant_sites(3);
    assert_stays_ready(&mut scenario, |_, _| {});
    serves(scenario);
}

#[test]
fn busy_distant_sites_keep_their_leader_and_grant_every_request() {
    let mut scenario = distant_sites(3);
    let mut replies = Vec::new();
    assert_stays_ready(&mut scenario, |scenario, request| {
        let attempt = Attempt { lock: name(request), ..attempt_of(u8::try_from(request).unwrap(), 5_000, 0) };
        replies.push(scenario.call(1 + request % 3, |replica| async move {
            replica.acquire(attempt).await.map(|(outcome, delivery)| {
                delivery.delivered();
                matches!(outcome, WaitOutcome::Granted(_))
            })
        }));
    });
    scenario.run_until("all have a response", |_| replies.iter().all(|reply| reply.at().is_some()));
    let failed: Vec<_> =
        replies.iter().filter_map(PendingReply::now).enumerate().filter(|(_, it)| *it != Ok(true)).collect();
    assert_eq!(failed, []);
    assert_eq!(scenario.end(), []);
}

#[test]
fn idle_distant_sites_serve_linearizable_reads() {
    for nodes in [3, 5] {
        let mut scenario = distant_sites(nodes);
        let mut replies = Vec::new();
        assert_stays_ready(&mut scenario, |scenario, read| {
            replies.push(scenario.call(1 + read % nodes, |replica| async move {
                replica.read(Consistency::Linearizable, |_, _| ()).await
            }));
        });
        scenario.run_until("all have a response", |_| replies.iter().all(|reply| reply.at().is_some()));
        let failed: Vec<_> = replies.iter().filter_map(PendingReply::now).filter(Result::is_err).collect();
        assert_eq!(failed, [], "{nodes} nodes");
        assert_eq!(scenario.end(), []);
    }
}

#[test]
fn distant_sites_pass_a_lock_to_a_waiter_and_transfer_leadership() {
    let mut scenario = distant_sites(3);
    let (leader, follower) = (scenario.leader(), scenario.followers()[0]);
    scenario.hold(leader, 1, 2_000);
    let waiter = scenario.acquire(follower, 2, 30_000, 4_000);
    scenario.run_until("the wait ends", |_| waiter.at().is_some());
    assert!(matches!(waiter.now(), Some(Ok(WaitOutcome::Granted(_)))), "{:?}", waiter.now());
    let transferred = scenario.ask(leader, |replica| async move { replica.transfer(Some(follower)).await });
    assert_eq!(transferred, Ok(follower));
    assert_eq!(scenario.end(), []);
}

#[test]
fn distant_sites_replace_a_silent_leader_without_a_split_vote() {
    let mut scenario = distant_sites(3);
    scenario.run_ms(9_000); // The followers measure their distance every 10 s.
    let (old, begun) = (scenario.leader(), executor::now());
    let term = scenario.replica(old).status().term;
    scenario.inject(Fault::Crash { who: Target::Leader, power: true, back_ms: 100_000 });
    scenario.run_until("another leads", |scenario| scenario.world.leader().is_some_and(|new| new != old));
    let took_ms = (executor::now() - begun) / MS;
    println!("no leader for {took_ms} ms");
    assert!(took_ms < 2_000);
    scenario.run_ms(3_000);
    assert_eq!(scenario.replica(scenario.leader()).status().term, term + 1);
    assert_eq!(scenario.end(), []);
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
