//! A full lock table: retries at a node that lags behind, and the pruning of tombstones while the cluster is idle.

use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::{AttemptKey, ClusterVersion, TOMBSTONE_TTL_MS, Ttl, VersionRange, command};
use holdfast_replica::requests::{Attempt, CallFailure, RequestError};
use holdfast_replica::runtime::env::Disk;
use holdfast_replica::storage::node_store::NodeStore;

use crate::in_memory::{Node, advance, cluster_with_budget};
use crate::locks::{attempt, grant};

fn numbered(number: u128) -> Attempt {
    Attempt { key: AttemptKey(number.to_be_bytes()), ..attempt(&format!("lock-{number}")) }
}

async fn is_rejected(node: &Node, attempt: Attempt) -> bool {
    match node.replica.acquire(attempt).await {
        Ok((_, delivery)) => {
            delivery.delivered();
            false
        }
        Err(CallFailure::RequestError(RequestError::TableFull { .. })) => true,
        Err(other) => panic!("{other}"),
    }
}

/// Acquires the locks concurrently, so that all of them pass the budget, and lets them expire.
async fn leave_tombstones(node: &Node, count: u128) {
    let short = |number| Attempt { ttl: Ttl::from_ms(100).unwrap(), ..numbered(number) };
    join_all((0..count).map(|number| grant(&node.replica, short(number)))).await;
    advance(2_000).await;
}

#[tokio::test(start_paused = true)]
async fn a_full_follower_accepts_the_retry_of_an_attempt_that_it_has_not_applied_yet() {
    let nodes = cluster_with_budget(1_000, VersionRange::SUPPORTED).await;
    let (leader, follower) = (&nodes[0], &nodes[1]);
    let mut count = 0;
    while !is_rejected(follower, numbered(count)).await {
        count += 1;
        advance(200).await;
    }
    follower.fsync.send_replace(Duration::from_millis(200));
    follower.port.round_trip.send_replace(Duration::from_millis(100));
    for Attempt { lock, key, .. } in [numbered(0), numbered(1)] {
        leader.replica.propose(command::Release::new(lock, key)).await.unwrap();
    }
    let fence = grant(&leader.replica, numbered(100)).await;
    assert!(
        follower.replica.status().last_fence < fence
            && follower.replica.status().table_memory.total() >= 1_000
    );
    assert_eq!(grant(&follower.replica, numbered(100)).await, fence);
    assert!(is_rejected(follower, numbered(101)).await);
}

#[tokio::test(start_paused = true)]
async fn a_table_full_of_tombstones_recovers_without_requests_at_any_cluster_version() {
    for newest in [ClusterVersion::FIRST, VersionRange::SUPPORTED.newest] {
        let nodes = cluster_with_budget(1_000, VersionRange { newest, ..VersionRange::SUPPORTED }).await;
        leave_tombstones(&nodes[0], 20).await;
        assert!(is_rejected(&nodes[1], numbered(100)).await);
        advance(TOMBSTONE_TTL_MS + 2_000).await;
        assert!(!is_rejected(&nodes[1], numbered(100)).await);
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_leader_appends_entries_only_for_a_large_backlog_of_tombstones() {
    for (count, is_pruned) in [(100, false), (2_500, true)] {
        let nodes = cluster_with_budget(1 << 30, VersionRange::SUPPORTED).await;
        leave_tombstones(&nodes[0], count).await;
        let before = nodes[1].replica.status();
        advance(TOMBSTONE_TTL_MS + 2_000).await;
        let after = nodes[1].replica.status();
        assert_eq!(after.applied_index > before.applied_index, is_pruned);
        assert_eq!(after.table_memory.total() < before.table_memory.total() / 2, is_pruned);
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_node_replaces_the_snapshot_of_a_table_that_has_shrunk() {
    let nodes = cluster_with_budget(1 << 30, VersionRange::SUPPORTED).await;
    let leaked = |number| Attempt { ttl: Ttl::from_ms(5_000).unwrap(), ..numbered(number) };
    join_all((0..2_000).map(|number| grant(&nodes[0].replica, leaked(number)))).await;
    advance(2_000).await;
    let full = nodes[0].replica.status();
    assert!(full.snapshot_index > 0);

    advance(TOMBSTONE_TTL_MS + 10_000).await;
    for node in &nodes {
        assert!(node.replica.status().snapshot_index > full.applied_index);
    }
}

fn leave_free(node: &Node, bytes: u64) {
    node.disk.set_capacity(Some(u64::MAX));
    let used = u64::MAX - node.disk.free_bytes().unwrap();
    node.disk.set_capacity(Some(used + bytes));
}

/// Asserts that a follower postpones the snapshot of a shrunk table until its disk has this much free space. `needed`
/// receives the sizes of the disk reserve and of the snapshot.
async fn assert_snapshot_needs(needed: fn(u64, u64) -> u64) {
    let nodes = cluster_with_budget(1 << 30, VersionRange::SUPPORTED).await;
    let leaked = |number| Attempt { ttl: Ttl::from_ms(5_000).unwrap(), ..numbered(number) };
    join_all((0..2_000).map(|number| grant(&nodes[0].replica, leaked(number)))).await;
    advance(2_000).await;
    let full = nodes[1].replica.status();
    // While the table shrinks, the disk stays just above the reserve, where no snapshot fits.
    for _ in 0..TOMBSTONE_TTL_MS / 1_000 + 10 {
        leave_free(&nodes[1], full.free_bytes_min + 20_000);
        advance(1_000).await;
    }

    let needed = needed(full.free_bytes_min, nodes[0].replica.status().snapshot_bytes);
    for (free, is_taken) in [(needed - 5_000, false), (needed + 5_000, true)] {
        leave_free(&nodes[1], free);
        advance(2_000).await;
        assert_eq!(nodes[1].replica.status().snapshot_index > full.snapshot_index, is_taken);
    }
}

#[tokio::test(start_paused = true)]
async fn the_snapshot_after_a_shrink_waits_until_it_fits_beside_the_disk_reserve() {
    assert_snapshot_needs(|reserve, snapshot| reserve + snapshot).await;
}

#[tokio::test(start_paused = true)]
async fn below_the_disk_reserve_the_snapshot_after_a_shrink_may_use_half_of_the_free_space() {
    assert_snapshot_needs(|_, snapshot| 2 * snapshot).await;
}

#[tokio::test(start_paused = true)]
async fn the_history_of_freed_locks_is_not_written_until_the_disk_has_room() {
    let nodes = cluster_with_budget(1 << 30, VersionRange::SUPPORTED).await;
    leave_free(&nodes[1], 20 << 20);
    advance(2_000).await;
    let before = nodes[1].store.history_blocks();
    leave_tombstones(&nodes[0], 10).await;
    assert_ne!(nodes[0].store.history_blocks(), before);
    assert_eq!(nodes[1].store.history_blocks(), before);

    leave_free(&nodes[1], 64 << 20);
    advance(2_000).await;
    assert_eq!(nodes[1].store.history_blocks(), nodes[0].store.history_blocks());
}
