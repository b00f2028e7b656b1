//! Elections, leader transfers and log compaction where an fsync takes longer than the election timeout.

use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::{AttemptKey, Metadata};
use holdfast_replica::leader::{ChangeFailure, ChangeRefusal};
use holdfast_replica::requests::{Attempt, RequestError, WaitOutcome};
use holdfast_replica::storage::log::LogLimits;
use tokio::time::Instant;

use crate::in_memory::{Node, advance, cluster_of};
use crate::locks::{attempt, grant, hold, holder};

const SLOW: Duration = Duration::from_millis(700);

async fn cluster(count: u64, slow: impl IntoIterator<Item = usize>) -> Vec<Node> {
    let nodes = cluster_of(count, LogLimits::default()).await;
    for at in slow {
        nodes[at].fsync.send_replace(SLOW);
    }
    nodes
}

fn term(node: &Node) -> u64 {
    node.replica.status().term
}

/// Cuts the leader off. Returns the time until the second node grants a lock.
async fn fail_over(nodes: &[Node]) -> Duration {
    nodes[0].port.is_cut_off.send_replace(true);
    let begin = Instant::now();
    while !nodes[1..].iter().any(|node| node.replica.status().is_leader) {
        assert!(begin.elapsed() < Duration::from_secs(15), "no leader, in term {}", term(&nodes[1]));
        advance(10).await;
    }
    loop {
        if let Ok((WaitOutcome::Granted(_), delivery)) = nodes[1].replica.acquire(attempt("after")).await {
            delivery.delivered();
            return begin.elapsed();
        }
        assert!(begin.elapsed() < Duration::from_secs(15), "no grant, in term {}", term(&nodes[1]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_grant_waits_for_the_fsyncs_of_a_quorum() {
    // The leader's disk alone is not a quorum.
    let nodes = cluster(3, [1, 2]).await;
    let begin = Instant::now();
    hold(&nodes[0].replica, "db").await;
    assert!(begin.elapsed() >= SLOW, "granted after {:?}, before any follower's fsync", begin.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_is_always_behind_does_not_make_the_leaders_log_grow() {
    let nodes = cluster_of(3, LogLimits { segment_bytes: 1_000, cache_bytes: 100_000 }).await;
    let (leader, slow) = (&nodes[0].replica, &nodes[2]);
    slow.fsync.send_replace(SLOW);
    let mut log_bytes = Vec::new();
    for _ in 0..1_000 {
        hold(leader, &"x".repeat(500)).await;
        advance(20).await;
        log_bytes.push(leader.status().log_bytes);
    }
    let largest = log_bytes.into_iter().max().unwrap();
    assert!(largest < 150_000, "{largest} bytes");

    slow.fsync.send_replace(Duration::from_millis(1));
    advance(5_000).await;
    assert_eq!(holder(&slow.replica, &"x".repeat(500)).await, holder(leader, &"x".repeat(500)).await);
}

#[tokio::test(start_paused = true)]
async fn one_election_replaces_the_leader_when_every_fsync_is_slow() {
    // Without writes, the nodes learn of their slow disks only in the election.
    for (count, writes) in [(3, 0), (3, 6), (5, 0), (5, 6)] {
        let nodes = cluster(count, 0..count as usize).await;
        let before = term(&nodes[0]);
        for number in 0..writes {
            hold(&nodes[0].replica, &format!("lock-{number}")).await;
        }
        let took = fail_over(&nodes).await;
        assert!(took < 13 * SLOW, "{count} nodes, {writes} writes: {took:?}");
        advance(5_000).await;
        assert!(holder(&nodes[2].replica, "after").await.is_some());
        // Five nodes may split the vote once.
        assert!(term(&nodes[1]) <= before + count / 2, "{count} nodes, {writes} writes: {}", term(&nodes[1]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_voter_that_the_quorum_needs_elects_a_leader() {
    for slow in [1, 2] {
        let nodes = cluster(3, [slow]).await;
        let took = fail_over(&nodes).await;
        assert!(took < 10 * SLOW, "{took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn one_stalled_fsync_delays_no_failover() {
    let nodes = cluster(3, [1, 2]).await;
    hold(&nodes[0].replica, "before").await;
    for node in &nodes {
        node.fsync.send_replace(Duration::from_millis(1));
    }
    advance(1_000).await;
    let took = fail_over(&nodes).await;
    assert!(took < Duration::from_millis(500), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_transfer_to_a_slow_follower_is_refused_and_delays_no_call() {
    let nodes = cluster(3, [1]).await;
    let (leader, slow, before) = (&nodes[0].replica, nodes[1].replica.node_id(), term(&nodes[0]));
    let calls = async {
        for number in 0..40 {
            let begin = Instant::now();
            hold(leader, &format!("lock-{number}")).await;
            assert!(begin.elapsed() < Duration::from_millis(100));
            advance(50).await;
        }
    };
    let (refused, ()) = tokio::join!(nodes[2].replica.transfer(Some(slow)), calls);
    let Err(ChangeFailure::Refused(ChangeRefusal::Unsafe(why))) = refused else { panic!("{refused:?}") };
    assert!(why.starts_with(&format!("node {slow} is slow")), "{why}");
    assert_eq!((leader.status().is_leader, term(&nodes[0])), (true, before));
}

#[tokio::test(start_paused = true)]
async fn a_transfer_without_a_target_skips_a_slow_follower() {
    for (slow, fast) in [(1, 2), (2, 1)] {
        let nodes = cluster(3, [slow]).await;
        assert_eq!(nodes[0].replica.transfer(None).await, Ok(nodes[fast].replica.node_id()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_shuts_down_transfers_even_to_a_slow_follower() {
    let nodes = cluster(3, [1, 2]).await;
    let before = term(&nodes[0]);
    nodes[0].replica.drain().await;
    advance(10_000).await;
    assert!(nodes[1..].iter().any(|node| node.replica.status().is_leader));
    assert_eq!(term(&nodes[1]), before + 1);
}

#[tokio::test(start_paused = true)]
async fn a_transfer_whose_target_dies_ends_in_an_election() {
    let nodes = cluster(3, []).await;
    let (target, before) = (&nodes[1], term(&nodes[0]));
    target.port.dies_at_transfer.send_replace(true);
    let begin = Instant::now();
    let failed = nodes[2].replica.transfer(Some(target.replica.node_id())).await;
    let is_told =
        matches!(&failed, Err(ChangeFailure::Refused(why)) if why.to_string().contains("is now the leader"));
    assert!(is_told, "{failed:?}");
    hold(&nodes[0].replica, "db").await;
    assert!(begin.elapsed() < Duration::from_millis(1_500), "{:?}", begin.elapsed());
    assert_eq!(term(&nodes[0]), before + 1);
}

#[tokio::test(start_paused = true)]
async fn a_transfer_whose_reply_is_lost_moves_the_leadership_once() {
    let nodes = cluster(3, []).await;
    let before = term(&nodes[0]);
    nodes[0].port.delays_replies.send_replace(true);
    let unknown = nodes[2].replica.transfer(None).await;
    assert!(
        matches!(unknown, Err(ChangeFailure::RequestError(RequestError::UnknownOutcome(_)))),
        "{unknown:?}"
    );
    assert_eq!(term(&nodes[2]), before + 1);
}

/// Writes about 2.5 MB to the log. The locks are always the same, so a snapshot stays at about 5 MB.
async fn write_large_locks(leader: &Node) {
    let metadata = Metadata::new(&format!("\"{}\"", "x".repeat(1_000))).unwrap();
    let lock = |number: u128| {
        let (key, metadata) = (AttemptKey(number.to_be_bytes()), metadata.clone());
        grant(
            &leader.replica,
            Attempt { key, metadata, ..attempt(&format!("{number:500}").replace(' ', "x")) },
        )
    };
    join_all((0..1_600).map(lock)).await;
    advance(1_500).await;
}

/// The last node needs a snapshot that is larger than what it syncs at a time.
async fn cluster_with_snapshot_fsync(fsync: Duration) -> Vec<Node> {
    let nodes = cluster_of(3, LogLimits { segment_bytes: 200_000, cache_bytes: 100_000 }).await;
    nodes[2].port.is_cut_off.send_replace(true);
    for _ in 0..4 {
        write_large_locks(&nodes[0]).await;
    }
    let status = nodes[0].replica.status();
    assert!(status.snapshot_bytes > 4_600_000, "{} bytes", status.snapshot_bytes);
    assert!(status.log_bytes < 9_000_000, "the log has not been purged: {} bytes", status.log_bytes);
    nodes[2].snapshot_fsync.send_replace(fsync);
    nodes[2].port.is_cut_off.send_replace(false);
    nodes
}

#[tokio::test(start_paused = true)]
async fn a_follower_whose_disk_writes_200_kb_per_second_installs_a_snapshot() {
    let nodes = cluster_with_snapshot_fsync(Duration::from_secs(21)).await;
    advance(60_000).await;
    nodes[1].port.is_cut_off.send_replace(true);
    hold(&nodes[0].replica, "after").await;
}

#[tokio::test(start_paused = true)]
async fn a_transfer_restarts_soon_if_the_follower_vanishes_during_its_fsync() {
    let nodes = cluster_with_snapshot_fsync(Duration::from_hours(1)).await;
    advance(15_000).await;
    // As behind a proxy, the connection stays open, so nothing fails the chunk that waits for the fsync.
    nodes[2].port.is_cut_off.send_replace(true);
    advance(2_000).await;
    nodes[2].snapshot_fsync.send_replace(Duration::ZERO);
    nodes[2].port.is_cut_off.send_replace(false);
    advance(15_000).await;
    assert!(nodes[2].replica.status().snapshot_bytes > 4_600_000);
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_hangs_during_a_snapshot_does_not_block_a_purge() {
    let nodes = cluster_with_snapshot_fsync(Duration::from_hours(1)).await;
    advance(5_000).await;
    for _ in 0..8 {
        write_large_locks(&nodes[0]).await;
    }
    let status = nodes[0].replica.status();
    assert!(status.log_bytes < 3 * status.snapshot_bytes, "{} bytes", status.log_bytes);
}
