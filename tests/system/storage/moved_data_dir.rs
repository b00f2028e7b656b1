//! A data directory that is moved while its node runs: nothing is confirmed that the next start would not find.

use std::fs;

use holdfast_tests::{Attempt, Client, Cluster, PATIENCE};

const LONG_MS: u64 = 600_000;

/// Acquires locks until the node exits. Returns the granted ones.
async fn take_locks(client: Client) -> Vec<Attempt> {
    let mut granted = Vec::new();
    loop {
        let attempt = Attempt::at(format!("lock-{}", granted.len())).ttl_ms(LONG_MS);
        match client.acquire(&attempt).await {
            Ok(response) if response.is_ok() => granted.push(attempt),
            _ => return granted,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_data_directory_stops_the_node_without_data_loss() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    let first = Attempt::at("first").ttl_ms(LONG_MS);
    node.client().acquire(&first).await.unwrap().ok();
    let busy = tokio::spawn(take_locks(node.client()));
    let elsewhere = cluster.directory().join("elsewhere");
    fs::rename(node.data_dir(), &elsewhere).unwrap();

    assert_eq!(node.exited(PATIENCE).await.code(), Some(1));
    let log = node.log();
    let last = log.lines().last().unwrap();
    assert!(
        last.contains("moved, removed or replaced") && last.contains("Put the data directory back"),
        "{last}"
    );
    assert!(!node.data_dir().exists(), "it has begun another data directory");

    fs::rename(&elsewhere, node.data_dir()).unwrap();
    node.start();
    node.ready(PATIENCE).await;
    for attempt in busy.await.unwrap().iter().chain([&first]) {
        node.client().renew(attempt).await.unwrap().ok();
    }
}

/// The node gets no requests, so it writes nothing.
#[tokio::test(flavor = "multi_thread")]
async fn an_idle_node_detects_a_deleted_log() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    for entry in fs::read_dir(node.data_dir()).unwrap() {
        let path = entry.unwrap().path();
        if path.file_name().unwrap().to_str().unwrap().starts_with("log-") {
            fs::remove_file(path).unwrap();
        }
    }
    assert_eq!(node.exited(PATIENCE).await.code(), Some(1));
    let log = node.log();
    let last = log.lines().last().unwrap();
    assert!(last.contains("was removed from the data directory"), "{last}");
}
