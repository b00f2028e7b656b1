//! The periodic comparison of healthy replicas.

use std::time::Duration;

use crate::in_memory::{Node, advance, cluster};
use crate::locks::hold;

/// How many members the node has compared itself with in that many seconds.
fn compared_within(node: &Node, seconds: u64) -> usize {
    let comparison = node.replica.status().comparison;
    assert_eq!(comparison.mismatches, 0);
    comparison.ages.values().filter(|age| **age <= Duration::from_secs(seconds)).count()
}

#[tokio::test(start_paused = true)]
async fn a_busy_cluster_is_compared_when_its_time_passes_a_minute() {
    let nodes = cluster().await;
    hold(&nodes[0].replica, "db").await; // The leader now appends a tick twice a second.
    advance(45_000).await;
    assert!(nodes.iter().all(|node| compared_within(node, 30) == 0));
    advance(25_000).await;
    assert!(nodes.iter().all(|node| compared_within(node, 20) == 2));
}

#[tokio::test(start_paused = true)]
async fn an_idle_cluster_keeps_its_comparison_fresh_except_with_a_silent_member() {
    let nodes = cluster().await;
    advance(30_000).await;
    assert!(nodes.iter().all(|node| compared_within(node, 5) == 2));
    nodes[2].port.is_cut_off.send_replace(true);
    advance(15_000).await;
    assert_eq!(nodes.iter().map(|node| compared_within(node, 10)).collect::<Vec<_>>(), [1, 1, 0]);
}
