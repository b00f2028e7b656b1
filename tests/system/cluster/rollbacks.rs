//! Restored disk snapshots: a rolled-back majority, and cloned nodes that start while their cluster is running.

use std::fs;
use std::path::PathBuf;

use holdfast_tests::{Attempt, Cluster, Node, PATIENCE, eventually};

use crate::cluster::startup::node_on_new_addresses;
use crate::storage::backups::{json_output, run};

const RUNBOOK: &str = "docs/operate/disk-rollbacks.md#recover-from-a-disk-rollback";

/// Copies a running node's data directory at one instant.
fn snapshot(cluster: &Cluster, id: u64) -> PathBuf {
    let copy = cluster.directory().join(format!("snapshot-{id}"));
    cluster.node(id).pause();
    test_support::copy_dir(cluster.node(id).data_dir(), &copy);
    cluster.node(id).resume();
    copy
}

async fn write_entries(cluster: &Cluster) {
    for number in 0..40 {
        cluster.retrying_client(0).acquire(&Attempt::at(format!("lock-{number}"))).await.ok();
    }
    cluster.equal_digests(&cluster.ids()).await;
}

async fn assert_reports_divergence(cluster: &Cluster, node: &Node) {
    for id in cluster.ids() {
        eventually(PATIENCE, &format!("the health at node {id} links to the runbook"), async || {
            let status = cluster.status(id).await?;
            status.0["health"]["reasons"].to_string().contains(RUNBOOK).then(|| {
                assert!(status.member(node.id()).unwrap()["lag"].is_null(), "{status:?}");
            })
        })
        .await;
    }
    assert!(!node.is_ready().await);
    assert_eq!(node.client().metric(r#"holdfast_ready_check{check="diverged"}"#).await, Some(0.0));
    assert_eq!(node.client().acquire(&Attempt::at("new")).await.unwrap().code(), "no_leader");
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_only_suspect_a_rollback_and_the_node_that_stops_gives_the_advice() {
    let cluster = Cluster::start(3).await;
    let id = cluster.others(cluster.leader().await)[0];
    let (node, snapshot) = (cluster.node(id), snapshot(&cluster, id));
    write_entries(&cluster).await;
    node.kill();
    fs::remove_dir_all(node.data_dir()).unwrap();
    fs::rename(snapshot, node.data_dir()).unwrap();
    node.start();
    assert!(!node.exited(PATIENCE).await.success());
    assert!(node.log().contains("holdfast recover"), "{}", node.log());
    let logs = eventually(PATIENCE, "a peer logs its suspicion", async || {
        let logs: String = cluster.others(id).into_iter().map(|peer| cluster.node(peer).log()).collect();
        logs.contains("may have been rolled back").then_some(logs)
    })
    .await;
    assert!(!logs.contains("holdfast recover"), "{logs}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_intact_node_stays_out_of_a_rolled_back_cluster_and_can_be_recovered() {
    let cluster = Cluster::start(3).await;
    let snapshots = [1, 2].map(|id| (cluster.node(id), snapshot(&cluster, id)));
    let hold = Attempt::at("payouts").ttl_ms(600_000);
    let fence = cluster.retrying_client(0).acquire(&hold).await.ok().fence();
    write_entries(&cluster).await;
    cluster.kill_all();
    for (node, snapshot) in snapshots {
        fs::remove_dir_all(node.data_dir()).unwrap();
        fs::rename(snapshot, node.data_dir()).unwrap();
        node.start();
    }
    let leader = cluster.leader_among(&[1, 2]).await;

    let intact = cluster.node(3);
    intact.start();
    assert_reports_divergence(&cluster, intact).await;
    assert!(intact.terminate().await.success());
    intact.start();
    assert_reports_divergence(&cluster, intact).await;

    let follower = (3 - leader).to_string();
    let removal = run(&["cluster", "remove", &follower, "--endpoints", cluster.client(leader).url()]);
    assert!(String::from_utf8_lossy(&removal.stderr).contains("only 1 would be available"), "{removal:?}");

    intact.kill();
    let recover = ["recover", "--data-dir", intact.data_dir().to_str().unwrap(), "--node-id", "3", "--yes"];
    let too_early = run(&recover);
    assert!(
        String::from_utf8_lossy(&too_early.stderr).contains("first stop the responding"),
        "{too_early:?}"
    );
    cluster.node(1).kill();
    cluster.node(2).kill();
    json_output(&run(&[&recover[..], &["--json"]].concat()));
    intact.start();
    intact.ready(PATIENCE).await;
    assert_eq!(intact.client().renew(&hold).await.unwrap().ok().fence(), fence);
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_that_boot_beside_a_busy_cluster_take_no_node_out_of_service() {
    let cluster = Cluster::start(3).await;
    let copies = [1, 2, 3].map(|id| node_on_new_addresses(&cluster, id, &snapshot(&cluster, id), &[]));
    write_entries(&cluster).await;
    for copy in &copies {
        copy.start();
    }
    for copy in &copies {
        assert_eq!(copy.exited(PATIENCE).await.code(), Some(1));
        assert!(copy.log().contains("First find and stop any copies"), "{}", copy.log());
    }
    cluster.ready().await;
    cluster.equal_digests(&cluster.ids()).await;
}
