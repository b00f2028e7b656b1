//! The periodic comparison of healthy replicas.

use std::time::Duration;

use holdfast_core::VersionRange;
use holdfast_replica::storage::log::LogLimits;

use crate::in_memory::{Node, adjusted_cluster, advance, advancing_wall_clock};
use crate::locks::hold;

/// Starts three nodes, and lets five seconds pass.
async fn cluster(period_s: u64) -> Vec<Node> {
    adjusted_cluster(3, &[VersionRange::SUPPORTED; 3], LogLimits::default(), &|parts| {
        parts.housekeeping.compare_every = Duration::from_secs(period_s);
        parts.wall_clock = advancing_wall_clock;
    })
    .await
}

/// How many members the node has compared itself with in that many seconds.
fn compared_within(node: &Node, seconds: u64) -> usize {
    let comparison = node.replica.status().comparison;
    assert_eq!(comparison.mismatches, 0);
    comparison.ages.values().filter(|age| **age <= Duration::from_secs(seconds)).count()
}

#[tokio::test(start_paused = true)]
async fn a_busy_cluster_is_compared_when_its_time_passes_a_whole_period() {
    let nodes = cluster(12).await;
    hold(&nodes[0].replica, "db").await; // The leader now appends a tick twice a second.
    advance(6_000).await;
    assert!(nodes.iter().all(|node| compared_within(node, 5) == 0));
    advance(6_000).await;
    assert!(nodes.iter().all(|node| compared_within(node, 6) == 2));
}

#[tokio::test(start_paused = true)]
async fn an_idle_cluster_keeps_its_comparison_fresh_except_with_a_silent_member() {
    let nodes = cluster(2).await;
    advance(3_000).await;
    assert!(nodes.iter().all(|node| compared_within(node, 1) == 2));
    nodes[2].port.is_cut_off.send_replace(true);
    advance(3_000).await;
    assert_eq!(nodes.iter().map(|node| compared_within(node, 2)).collect::<Vec<_>>(), [1, 1, 0]);
}
