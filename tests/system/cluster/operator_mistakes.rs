//! Operator mistakes: none of them grants a held lock again or loses data.

use std::fs;

use holdfast_tests::{Attempt, Cluster, Node, PATIENCE, Setup, eventually};

use crate::cluster::startup::node_on_new_addresses;
use crate::storage::backups::{back_up, json_output, list_of, restore_node, run};

const LONG_MS: u64 = 600_000;

/// The health problems that a node reports for its cluster.
async fn reasons(node: &Node) -> String {
    let status = node.client().get("/v1/cluster").await.unwrap().ok();
    assert_eq!(status.body["health"]["status"], "degraded", "{}", status.body);
    status.body["health"]["reasons"].to_string()
}

async fn wait_for_health_reason(node: &Node, words: &str) {
    eventually(PATIENCE, &format!("node {} says {words:?}", node.id()), async || {
        let status = node.client().get("/v1/cluster").await.ok()?;
        status.body["health"]["reasons"].to_string().contains(words).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_extended_initial_cluster_bootstraps_no_second_cluster() {
    let cluster = Setup::nodes(3).make();
    let [first, second, third] = cluster.nodes() else { unreachable!() };
    // An operator tries to grow a single node to three just by changing its configuration.
    let alone = node_on_new_addresses(&cluster, 1, first.data_dir(), &[]);
    alone.start();
    alone.ready(PATIENCE).await;
    let hold = Attempt::at("pay").ttl_ms(LONG_MS);
    let fence = alone.client().acquire(&hold).await.unwrap().ok().fence();
    alone.terminate().await;
    cluster.start_all();
    first.ready(PATIENCE).await;
    for node in [second, third] {
        node.wait_for_log("node 1 already belongs to a cluster").await;
        assert!(node.log().contains("to join it, start this node with --join"));
        assert_eq!(node.client().acquire(&Attempt::at("pay")).await.unwrap().code(), "no_leader");
    }
    assert_eq!(first.client().renew(&hold).await.unwrap().ok().fence(), fence);
    first.kill();
    first.start();
    first.ready(PATIENCE).await;
    assert_eq!(first.client().renew(&hold).await.unwrap().ok().fence(), fence);
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_nodes_do_not_bootstrap_while_a_member_is_down() {
    let cluster = Cluster::start(3).await;
    let hold = Attempt::at("pay").ttl_ms(LONG_MS);
    cluster.client(1).acquire(&hold).await.unwrap().ok();
    cluster.equal_digests(&cluster.ids()).await;
    cluster.kill_all();
    let lost = [cluster.node(2), cluster.node(3)];
    for node in lost {
        fs::remove_dir_all(node.data_dir()).unwrap();
        node.start();
        node.wait_for_log("node 1 does not respond").await;
        assert_eq!(node.client().acquire(&Attempt::at("pay")).await.unwrap().code(), "no_leader");
    }
    cluster.node(1).start();
    for node in lost {
        node.wait_for_log("`holdfast recover` on node 1 first").await;
        assert!(!node.is_ready().await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_restore_does_not_outvote_newer_state() {
    let old = Cluster::start(1).await;
    old.client(1).acquire(&Attempt::at("old").ttl_ms(LONG_MS)).await.unwrap().ok();
    let file = old.directory().join("backup");
    json_output(&back_up(old.client(1).url(), &file));
    old.kill_all();
    let cluster = Setup::nodes(3).make();
    cluster.ids().into_iter().for_each(|id| drop(restore_node(&file, &cluster, id, &[])));
    cluster.start_all();
    cluster.ready().await;
    let hold = Attempt::at("pay").ttl_ms(LONG_MS);
    cluster.retrying_client(0).acquire(&hold).await.ok();
    cluster.equal_digests(&cluster.ids()).await;
    cluster.kill_all();
    // Two disks are lost, and the original restore is repeated.
    let again = [cluster.node(2), cluster.node(3)];
    for node in again {
        fs::remove_dir_all(node.data_dir()).unwrap();
        restore_node(&file, &cluster, node.id(), &[]);
        node.start();
        node.wait_for_log("node 1 does not respond").await;
        assert_eq!(node.client().acquire(&Attempt::at("pay")).await.unwrap().code(), "no_leader");
    }
    cluster.node(1).start();
    for node in again {
        node.wait_for_log("the same restore was probably run twice").await;
        assert!(!node.is_ready().await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_copy_of_a_data_directory_is_refused() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let moved = cluster.node(cluster.others(leader)[0]);
    moved.terminate().await;
    let left_behind = cluster.directory().join("left-behind");
    test_support::copy_dir(moved.data_dir(), &left_behind);
    moved.start();
    moved.ready(PATIENCE).await;
    // The machine that the data directory was copied from boots again.
    let old =
        node_on_new_addresses(&cluster, moved.id(), &left_behind, &["--initial-cluster", &list_of(&cluster)]);
    old.start();
    assert!(!old.exited(PATIENCE).await.success());
    assert!(old.log().contains("data directory is an older copy"), "{}", old.log());
    old.start();
    assert!(!old.exited(PATIENCE).await.success(), "it does not become the newer one by being started again");
    assert!(moved.is_ready().await);
    assert_eq!(cluster.leader().await, leader);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_data_directory_stays_refused_until_it_is_recovered() {
    let cluster = Cluster::start(3).await;
    let witness = cluster.node(cluster.leader().await);
    let others = cluster.others(witness.id());
    let absent = cluster.node(others[0]);
    let reverted = cluster.node(others[1]);
    absent.kill();
    reverted.kill();
    let copy = cluster.directory().join("copy");
    test_support::copy_dir(reverted.data_dir(), &copy);
    reverted.start();
    reverted.ready(PATIENCE).await;
    let fence =
        cluster.retrying_client(0).acquire(&Attempt::at("payouts").ttl_ms(LONG_MS)).await.ok().fence();
    reverted.kill();
    fs::remove_dir_all(reverted.data_dir()).unwrap();
    fs::rename(&copy, reverted.data_dir()).unwrap();
    reverted.start();
    assert_eq!(reverted.exited(PATIENCE).await.code(), Some(1));

    // No running node knows about the grant or the later start any more.
    witness.kill();
    absent.start();
    reverted.start();
    assert_eq!(reverted.exited(PATIENCE).await.code(), Some(1));
    assert!(reverted.log().contains("has permanently refused this data directory"), "{}", reverted.log());

    absent.kill();
    let directory = reverted.data_dir().to_str().unwrap();
    let id = reverted.id().to_string();
    json_output(&run(&["recover", "--data-dir", directory, "--node-id", &id, "--json", "--yes"]));
    reverted.start();
    reverted.ready(PATIENCE).await;
    assert!(reverted.client().acquire(&Attempt::at("payouts")).await.unwrap().ok().fence() > fence);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_split_brain_degrades_both_clusters() {
    let cluster = Cluster::start(3).await;
    let old_id = cluster.cluster_id(1).await;
    cluster.kill_all();
    let node = cluster.node(1);
    let directory = node.data_dir().to_str().unwrap();
    let recovered =
        json_output(&run(&["recover", "--data-dir", directory, "--node-id", "1", "--json", "--yes"]));
    let new_id = recovered["cluster_id"].as_str().unwrap();
    cluster.start_all();
    node.ready(PATIENCE).await;
    cluster.leader_among(&[2, 3]).await;
    wait_for_health_reason(node, &format!("runs in cluster {old_id}, from which this cluster was restored"))
        .await;
    wait_for_health_reason(
        cluster.node(2),
        &format!("node 1 runs in cluster {new_id}, which was restored or recovered from this cluster"),
    )
    .await;
    assert!(reasons(node).await.contains("Decide which cluster to keep"));
}

#[tokio::test(flavor = "multi_thread")]
async fn listed_nodes_of_different_clusters_report_the_split_brain() {
    let cluster = Setup::nodes(3).make();
    for node in cluster.nodes() {
        let alone = node_on_new_addresses(&cluster, node.id(), node.data_dir(), &[]);
        alone.start();
        alone.ready(PATIENCE).await;
        alone.terminate().await;
    }
    cluster.start_all();
    for node in cluster.nodes() {
        node.ready(PATIENCE).await;
        wait_for_health_reason(node, "is in --initial-cluster but belongs to another cluster").await;
        assert_eq!(reasons(node).await.matches("belongs to another cluster").count(), 2);
    }
}
