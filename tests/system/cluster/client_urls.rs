//! A node remembers where clients reach the other members, so that the console can fail over after a restart.

use std::fs;
use std::time::Duration;

use bytes::Bytes;
use holdfast_tests::{Cluster, Node, PATIENCE, eventually};
use hyper::Method;
use serde_json::{Value, json};

use crate::storage::backups::{json_output, run};

const FILE: &str = "client-urls.hf";

/// Starts three nodes, and kills them once each has saved the URLs of the others.
async fn killed_cluster() -> Cluster {
    let cluster = Cluster::start(3).await;
    for node in cluster.nodes() {
        eventually(PATIENCE, "the node has saved the URLs", async || {
            let saved = fs::read_to_string(node.data_dir().join(FILE)).ok()?;
            cluster.others(node.id()).iter().all(|id| saved.contains(cluster.client(*id).url())).then_some(())
        })
        .await;
    }
    cluster.kill_all();
    cluster
}

async fn allows_page_of(node: &Node, origin: &Node) -> bool {
    let origin = origin.client().url().to_owned();
    let (client, headers) = (node.client(), [("origin", origin.as_str())]);
    let response =
        client.send_with(Method::GET, "/v1/cluster", &headers, Bytes::new(), Duration::ZERO).await.unwrap();
    assert!(response.is_ok() || response.code() == "foreign_origin", "{response:?}");
    response.is_ok()
}

async fn last_known_urls(node: &Node) -> Value {
    node.client().get("/v1/cluster").await.unwrap().ok().body["last_known_urls"].clone()
}

#[tokio::test]
async fn a_restarted_node_trusts_the_origin_of_a_dead_member_until_it_is_removed() {
    let cluster = killed_cluster().await;
    let [dead, second, third] = [1, 2, 3].map(|id| cluster.node(id));
    second.start();
    second.alive(PATIENCE).await;
    let known = [dead, third].map(|node| json!({"id": node.id(), "client_url": node.client().url()}));
    assert_eq!(last_known_urls(second).await, json!(known));
    assert!(allows_page_of(second, dead).await);
    let page = second.client().get("/ui").await.unwrap();
    assert!(page.headers["content-security-policy"].to_str().unwrap().contains(third.client().url()));

    third.start();
    second.ready(PATIENCE).await;
    json_output(&run(&["cluster", "remove", "1", "--json", "--endpoints", second.client().url()]));
    assert!(!allows_page_of(second, dead).await);
    cluster.kill_all();
    second.start();
    second.alive(PATIENCE).await;
    assert!(!allows_page_of(second, dead).await && allows_page_of(second, third).await);
}

#[tokio::test]
async fn a_recovery_drops_the_urls_of_the_old_members() {
    let cluster = killed_cluster().await;
    let survivor = cluster.node(2);
    let directory = survivor.data_dir().to_str().unwrap();
    json_output(&run(&["recover", "--node-id=2", "--data-dir", directory, "--yes", "--json"]));
    assert!(!survivor.data_dir().join(FILE).exists());
    survivor.start();
    survivor.ready(PATIENCE).await;
    assert!(!allows_page_of(survivor, cluster.node(1)).await);
}
