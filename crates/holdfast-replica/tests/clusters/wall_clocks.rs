//! The check that keeps the cluster's Unix time close to the wall clocks of a quorum.

use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::{HoldOptions, VersionRange};
use holdfast_replica::requests::{Attempt, Consistency};
use holdfast_replica::storage::log::LogLimits;
use tokio::time::Instant;

use crate::in_memory::{Node, adjusted_cluster, advance, advancing_wall_clock};
use crate::locks::{attempt, grant};

const HOUR_MS: u64 = 3_600_000;

thread_local! {
    /// How far the wall clock of each node is behind.
    static BEHIND_MS: Cell<[u64; 3]> = const { Cell::new([0; 3]) };
}

fn correct_ms() -> u64 {
    24 * HOUR_MS + advancing_wall_clock()
}

fn wall_clock<const INDEX: usize>() -> u64 {
    correct_ms() - BEHIND_MS.get()[INDEX]
}

/// Starts three nodes, and returns them in the order of [`BEHIND_MS`].
async fn cluster() -> Vec<Node> {
    let limits = LogLimits { segment_bytes: 100_000, cache_bytes: 100_000 };
    let mut nodes = adjusted_cluster(3, &[VersionRange::SUPPORTED; 3], limits, &|parts| {
        parts.wall_clock = match parts.directory.identity.node_id {
            1 => wall_clock::<0>,
            2 => wall_clock::<1>,
            _ => wall_clock::<2>,
        };
    })
    .await;
    nodes.sort_by_key(|node| node.id);
    nodes
}

/// Acquires a lock with a tolerant period, which needs the Unix time.
async fn run_job(node: &Node, name: &str) {
    let options = HoldOptions::new(0, 0, None, Some(HOUR_MS)).unwrap();
    grant(&node.replica, Attempt { options, elapsed_ms: Some(0), ..attempt(name) }).await;
}

/// How far the cluster's Unix time is from the correct time, once any slowdown has finished.
async fn error_ms(node: &Node) -> u64 {
    let read = node.replica.read(Consistency::Linearizable, |table, now| {
        (table.key_epoch().unwrap().target() + now.0).abs_diff(correct_ms())
    });
    read.await.unwrap()
}

fn clock_reads(nodes: &[Node]) -> usize {
    nodes.iter().map(|node| node.port.clock_reads.load(Ordering::Relaxed)).sum()
}

#[tokio::test(start_paused = true)]
async fn a_check_without_agreement_is_repeated_until_a_quorum_agrees() {
    let nodes = cluster().await;
    run_job(&nodes[0], "before").await;
    nodes.iter().for_each(|node| _ = node.port.is_cut_off.send_replace(true));
    advance(15_000).await;
    BEHIND_MS.set([0, HOUR_MS, 0]);
    nodes[..2].iter().for_each(|node| _ = node.port.is_cut_off.send_replace(false));
    advance(10_000).await;
    for (node, name) in nodes.iter().zip(["a", "b"]) {
        run_job(node, name).await;
    }
    assert!(error_ms(&nodes[0]).await > 5_000, "two clocks cannot tell which of them is right");
    let began = Instant::now();
    run_job(&nodes[0], "c").await;
    assert!(began.elapsed() < Duration::from_millis(100), "a request does not wait for the repeated check");

    nodes[2].port.is_cut_off.send_replace(false);
    advance(10_000).await;
    assert!(error_ms(&nodes[0]).await <= 100);
    let reads = clock_reads(&nodes);
    advance(5_000).await;
    assert_eq!(clock_reads(&nodes), reads);
}

#[tokio::test(start_paused = true)]
async fn a_check_is_repeated_if_all_three_clocks_disagree() {
    let nodes = cluster().await;
    let leader = nodes.iter().position(|node| node.replica.status().is_leader).unwrap();
    let mut behind_ms = [0, HOUR_MS, 2 * HOUR_MS];
    behind_ms.rotate_right(leader);
    BEHIND_MS.set(behind_ms);
    run_job(&nodes[leader], "job").await;
    assert!(error_ms(&nodes[leader]).await > HOUR_MS / 2);
    BEHIND_MS.set([0; 3]);
    advance(5_000).await;
    assert!(error_ms(&nodes[leader]).await <= 100);
}

#[tokio::test(start_paused = true)]
async fn network_latency_is_not_taken_for_a_wrong_clock() {
    const ROUND_TRIP: Duration = Duration::from_millis(300);
    let nodes = cluster().await;
    for node in &nodes {
        node.port.round_trip.send_replace(ROUND_TRIP);
    }
    for (node, name) in nodes.iter().zip(["a", "b", "c"]) {
        run_job(node, name).await;
    }
    advance(10_000).await;
    for (node, name) in nodes.iter().zip(["d", "e", "f"]) {
        run_job(node, name).await;
    }

    let (reads, nodes) = (clock_reads(&nodes), &nodes);
    let jobs = (0..60).map(|number| async move {
        advance(70 * number as u64).await;
        run_job(&nodes[number % 3], &format!("job-{number}")).await;
    });
    join_all(jobs).await;
    advance(5_000).await;
    assert_eq!(clock_reads(nodes), reads);
}
