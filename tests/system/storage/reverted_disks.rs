//! All disks are rolled back to a snapshot, and the runbook in docs/operate/disk-rollbacks.md raises the fence counter.

use std::fs;

use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup};
use test_support::copy_dir;

use super::backups::{back_up, json_output, restore_node, run};
use crate::redis::ask_until_served;

/// Returns a running cluster with reverted disks, and the highest fence that it has forgotten.
async fn reverted() -> (Cluster, u64) {
    let cluster = Setup::nodes(3).with_redis().start().await;
    let snapshot = |id: u64| cluster.directory().join(format!("snapshot-{id}"));
    assert_eq!(redis(&cluster, "SET counter 1").await, "OK");
    cluster.kill_all();
    for node in cluster.nodes() {
        copy_dir(node.data_dir(), &snapshot(node.id()));
    }
    start(&cluster).await;
    assert_eq!(redis(&cluster, "INCR counter").await, "2");
    let mut forgotten = 0;
    for _ in 0..20 {
        let attempt = Attempt::at("payouts");
        forgotten = cluster.retrying_client(0).acquire(&attempt).await.ok().fence();
        cluster.retrying_client(0).release(&attempt).await.ok();
    }
    cluster.kill_all();
    for node in cluster.nodes() {
        fs::remove_dir_all(node.data_dir()).unwrap();
        fs::rename(snapshot(node.id()), node.data_dir()).unwrap();
    }
    start(&cluster).await;
    (cluster, forgotten)
}

async fn start(cluster: &Cluster) {
    cluster.start_all();
    cluster.ready().await;
}

async fn redis(cluster: &Cluster, command: &str) -> String {
    ask_until_served(&mut cluster.node(1).redis().await, command).await.to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn fences_fall_after_a_disk_rollback_until_a_restore_raises_them() {
    let (cluster, forgotten) = reverted().await;
    let early = Attempt::at("payouts").ttl_ms(600_000);
    assert!(cluster.retrying_client(0).acquire(&early).await.ok().fence() < forgotten);

    let file = cluster.directory().join("reverted.hfbackup");
    json_output(&back_up(cluster.client(1).url(), &file));
    cluster.kill_all();
    for node in cluster.nodes() {
        fs::remove_dir_all(node.data_dir()).unwrap();
        let restored = restore_node(&file, &cluster, node.id(), &["--drop-holds"]);
        assert!(restored["fences_above"].as_u64().unwrap() > forgotten);
    }
    start(&cluster).await;
    let client = cluster.retrying_client(0);
    assert_eq!(client.renew(&early).await.code(), "lease_forced");
    assert!(client.acquire(&Attempt::at("payouts")).await.ok().fence() > forgotten);
    assert_eq!(redis(&cluster, "INCR counter").await, "2", "counters are left to the operator");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_raises_the_fences_after_a_disk_rollback() {
    let (cluster, forgotten) = reverted().await;
    cluster.kill_all();
    let directory = cluster.node(1).data_dir().to_str().unwrap();
    json_output(&run(&["recover", "--data-dir", directory, "--node-id", "1", "--yes", "--json"]));
    cluster.node(1).start();
    cluster.node(1).ready(PATIENCE).await;
    assert!(cluster.retrying_client(0).acquire(&Attempt::at("payouts")).await.ok().fence() > forgotten);
}
