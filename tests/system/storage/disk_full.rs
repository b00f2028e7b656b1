//! A full disk: nothing is acknowledged that is not durable, others take over, and the node comes back once there is room.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use holdfast_tests::{Attempt, Cluster, PATIENCE, RedisConnection, RetryingClient, Setup, eventually};
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;

const LONG_MS: u64 = 600_000;
const TAKEN_OVER_WITHIN: Duration = Duration::from_secs(10);

/// A small file system in memory, unmounted when it is dropped.
pub(crate) struct SmallDisk(PathBuf);

impl SmallDisk {
    /// `None` if mounting is not permitted.
    pub(crate) fn mount(at: &Path) -> Option<Self> {
        fs::create_dir_all(at).unwrap();
        let output = Command::new("mount").args(["-t", "tmpfs", "-o", "size=64m", "tmpfs"]).arg(at).output();
        let is_mounted = output.is_ok_and(|output| output.status.success());
        test_support::require(is_mounted, "root, to mount a tmpfs").then(|| Self(at.into()))
    }

    /// Fills the disk until only this many bytes are free.
    pub(crate) fn fill(&self, but: u64) -> PathBuf {
        let path = self.0.join("ballast");
        let mut ballast = File::create(&path).unwrap();
        let piece = vec![0; 4096];
        while ballast.write_all(&piece).is_ok() {}
        let len = ballast.metadata().unwrap().len();
        ballast.set_len(len.saturating_sub(but)).unwrap();
        path
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily, because the node may still be exiting.
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

async fn cluster_with_small_disk(disk: &SmallDisk) -> Cluster {
    Setup { data_dirs: vec![disk.0.join("data")], ..Setup::nodes(3) }.with_redis().start().await
}

fn place() -> tempfile::TempDir {
    tempfile::TempDir::with_prefix("holdfast-test-disk-").unwrap()
}

/// Kills leaders until node 1 is elected.
async fn let_node_one_lead(cluster: &Cluster) {
    loop {
        let leader = cluster.leader().await;
        if leader == 1 {
            return;
        }
        cluster.node(leader).kill();
        cluster.leader_among(&cluster.others(leader)).await;
        cluster.start_all();
        cluster.ready().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_low_on_disk_steps_down_and_recovers() {
    const LEFT: u64 = 8 << 20;
    let place = place();
    let Some(disk) = SmallDisk::mount(&place.path().join("disk")) else { return };
    let cluster = cluster_with_small_disk(&disk).await;
    let hold = Attempt::at("db").ttl_ms(LONG_MS);
    let fence = cluster.retrying_client(0).acquire(&hold).await.ok().fence();
    let_node_one_lead(&cluster).await;

    let ballast = disk.fill(LEFT);
    cluster_goes_on_without_node_one(&cluster).await;
    let short = cluster.node(1);
    let refused = short.client().acquire(&Attempt::at("new")).await.unwrap();
    assert_eq!((refused.status, refused.code()), (503, "no_space"));
    assert!(short.log().contains("low on disk space"));
    assert!(short.client().get("/livez").await.unwrap().is_ok());
    assert_eq!(short.redis().await.ask("ROLE").await, "[master, 0, []]", "releases must still reach it");

    fs::remove_file(ballast).unwrap();
    short.ready(PATIENCE).await;
    assert_eq!(short.client().renew(&hold).await.unwrap().ok().fence(), fence);
    cluster.equal_digests(&cluster.ids()).await;
}

async fn cluster_goes_on_without_node_one(cluster: &Cluster) {
    let others = RetryingClient::new(vec![cluster.client(2), cluster.client(3)], 0);
    eventually(TAKEN_OVER_WITHIN, "another node leads, and node 1 is not ready", async || {
        let leader = cluster.status(2).await?.leader_id()?;
        (leader != 1 && !cluster.node(1).is_ready().await).then_some(())
    })
    .await;
    others.acquire(&Attempt::at("meanwhile").ttl_ms(LONG_MS)).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_a_full_disk_acknowledges_nothing_and_recovers() {
    const CLIENTS: usize = 8;
    let place = place();
    let Some(disk) = SmallDisk::mount(&place.path().join("disk")) else { return };
    let cluster = cluster_with_small_disk(&disk).await;
    let_node_one_lead(&cluster).await;
    let (stop, stopped) = watch::channel(false);
    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        clients.spawn(take_locks(cluster.retrying_client(client), client, stopped.clone()));
    }
    let ballast = disk.fill(0);
    let full = cluster.node(1);
    cluster_goes_on_without_node_one(&cluster).await;
    stop.send_replace(true);
    let granted: Vec<_> = clients.join_all().await.into_iter().flatten().collect();
    assert!(
        full.log().contains("low on disk space") || full.log().contains("No space left"),
        "{}",
        full.log()
    );

    fs::remove_file(ballast).unwrap();
    assert!(full.is_running(), "{}", full.log());
    full.ready(PATIENCE).await;
    cluster.equal_digests(&cluster.ids()).await;
    for id in cluster.ids() {
        let listed = RetryingClient::new(vec![cluster.client(id)], 0).list("lock-").await;
        let found: BTreeMap<_, _> = listed
            .iter()
            .map(|lock| (lock["name"].as_str().unwrap(), lock["holders"][0]["fence"].as_u64().unwrap()))
            .collect();
        for (lock, fence) in &granted {
            assert_eq!(found.get(lock.as_str()), Some(fence), "{lock} at node {id}");
        }
    }
}

/// Acquires one lock after another and returns the grants.
async fn take_locks(
    retrying: RetryingClient,
    client: usize,
    stop: watch::Receiver<bool>,
) -> Vec<(String, u64)> {
    let mut granted = Vec::new();
    while !*stop.borrow() {
        let lock = format!("lock-{client}-{}", granted.len());
        granted.push((lock.clone(), retrying.acquire(&Attempt::at(lock).ttl_ms(LONG_MS)).await.ok().fence()));
    }
    granted
}

async fn lone_node_with_a_hold(disk: &SmallDisk) -> (Cluster, Attempt, u64) {
    let cluster =
        Setup { data_dirs: vec![disk.0.join("data")], ..Setup::nodes(1) }.with_redis().start().await;
    let hold = Attempt::at("db").ttl_ms(LONG_MS);
    let fence = cluster.client(1).acquire(&hold).await.unwrap().ok().fence();
    (cluster, hold, fence)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_recovers_from_a_full_disk() {
    let place = place();
    let Some(disk) = SmallDisk::mount(&place.path().join("disk")) else { return };
    let (cluster, hold, fence) = lone_node_with_a_hold(&disk).await;
    let (node, client) = (cluster.node(1), cluster.client(1));

    let ballast = disk.fill(0);
    let refused = eventually(PATIENCE, "nothing is acknowledged any more", async || {
        let response = client.renew(&hold).await.unwrap();
        (!response.is_ok()).then_some(response)
    })
    .await;
    assert!([503, 504].contains(&refused.status), "{refused:?}");
    for _ in 0..3 {
        let response = client.acquire(&Attempt::at("new")).await.unwrap();
        assert_eq!((response.status, response.code()), (503, "no_space"));
        let response = client.release(&hold).await.unwrap();
        assert!([503, 504].contains(&response.status), "{response:?}");
    }
    assert!(!node.is_ready().await);

    fs::remove_file(ballast).unwrap();
    node.ready(PATIENCE).await;
    assert!(node.is_running(), "{}", node.log());
    let after = client.acquire(&Attempt::at("after")).await.unwrap().ok().fence();
    assert!(after > fence);
    node.kill();
    node.start();
    node.ready(PATIENCE).await;
    let listed = cluster.retrying_client(0).list("after").await;
    assert_eq!(listed[0]["holders"][0]["fence"].as_u64(), Some(after));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_starts_on_a_full_disk_serves_once_there_is_room() {
    let place = place();
    let Some(disk) = SmallDisk::mount(&place.path().join("disk")) else { return };
    let (cluster, hold, fence) = lone_node_with_a_hold(&disk).await;
    let (node, client) = (cluster.node(1), cluster.client(1));
    node.kill();
    let ballast = disk.fill(0);
    node.start();
    eventually(PATIENCE, "the node says that it waits", async || {
        node.log().contains("the disk is full").then_some(())
    })
    .await;
    // Meanwhile the node stays up and tells clients that it is unavailable.
    assert_eq!(client.get("/livez").await.unwrap().status, 200);
    assert_eq!(client.renew(&hold).await.unwrap().code(), "no_leader");
    for address in [node.redis_addr(), node.sentinel_addr()] {
        assert_eq!(RedisConnection::open(address).await.ask("PING").await, "(closed)");
    }
    fs::remove_file(ballast).unwrap();
    node.ready(PATIENCE).await;
    assert_eq!(client.renew(&hold).await.unwrap().ok().fence(), fence);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_with_a_full_disk_still_forwards_calls() {
    const LONGER_THAN_AN_ELECTION: Duration = Duration::from_secs(3);
    let place = place();
    let Some(disk) = SmallDisk::mount(&place.path().join("disk")) else { return };
    let cluster = cluster_with_small_disk(&disk).await;
    if cluster.leader().await == 1 {
        cluster.client(2).post("/v1/cluster/transfer", &json!({"to": 2}), PATIENCE).await.unwrap().ok();
    }
    let hold = Attempt::at("db").ttl_ms(LONG_MS);
    let fence = cluster.retrying_client(1).acquire(&hold).await.ok().fence();
    let _ballast = disk.fill(0);
    let others = RetryingClient::new(vec![cluster.client(2), cluster.client(3)], 0);
    eventually(PATIENCE, "node 1 cannot write", async || {
        others.renew(&hold).await.ok();
        cluster.node(1).log().contains("the disk is full").then_some(())
    })
    .await;
    let begun = Instant::now();
    while begun.elapsed() < LONGER_THAN_AN_ELECTION {
        assert_eq!(cluster.client(1).renew(&hold).await.unwrap().ok().fence(), fence);
    }
    cluster.client(1).get("/v1/locks/db").await.unwrap().ok();
}
