//! The peer port refuses foreign connections without disturbing the cluster.

use std::net::SocketAddr;
use std::time::Duration;

use holdfast_tests::{Attempt, Cluster, PATIENCE, eventually};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// A foreign connection is closed within this time. The handshake timeout is two seconds.
const CLOSED_WITHIN: Duration = Duration::from_secs(5);

/// Bytes that are not a valid handshake for this cluster.
fn garbage() -> Vec<Vec<u8>> {
    let mut noise = vec![0; 4096];
    getrandom_fill(&mut noise);
    vec![
        Vec::new(),
        b"POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n".to_vec(),
        b"GET /v1/cluster HTTP/1.1\r\nhost: x\r\n\r\n".to_vec(),
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
        vec![0xFF; 64],
        vec![0; 64],
        noise[..1].to_vec(),
        noise[..22].to_vec(),
        noise.clone(),
        noise.repeat(256),
    ]
}

fn getrandom_fill(bytes: &mut [u8]) {
    for chunk in bytes.chunks_mut(32) {
        let token = holdfast_tests::new_token();
        chunk.copy_from_slice(&token.as_bytes()[..chunk.len()]);
    }
}

/// Sends bytes and waits for the node to close the connection, discarding any response.
async fn sent_and_closed(address: SocketAddr, bytes: Vec<u8>) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let _ = stream.write_all(&bytes).await; // It may be cut before it has sent everything.
    let mut response = Vec::new();
    let closed = tokio::time::timeout(CLOSED_WITHIN, stream.read_to_end(&mut response)).await;
    assert!(closed.is_ok(), "the connection stays open: {} bytes of {:?}", bytes.len(), bytes.first());
}

async fn files_open(cluster: &Cluster, node: u64) -> usize {
    cluster.client(node).metric("process_open_fds").await.unwrap() as usize
}

#[tokio::test(flavor = "multi_thread")]
async fn garbage_and_idle_connections_on_the_peer_port_are_harmless() {
    const IDLE: usize = 1_000;
    let cluster = Cluster::start(3).await;
    let hold = Attempt::at("db").ttl_ms(600_000);
    cluster.client(1).acquire(&hold).await.unwrap().ok();
    let leader = cluster.leader().await;
    let term = cluster.status(leader).await.unwrap().term();
    let pids: Vec<_> = cluster.nodes().iter().map(|node| node.pid()).collect();
    for node in cluster.nodes() {
        let files_before = files_open(&cluster, node.id()).await;
        let address = node.addresses().peer;
        let mut idle = Vec::new();
        for _ in 0..IDLE {
            idle.push(TcpStream::connect(address).await.unwrap());
        }
        for bytes in garbage() {
            sent_and_closed(address, bytes).await;
            let renewed = cluster.client(node.id()).renew(&hold).await.unwrap().ok();
            assert!(renewed.took < Duration::from_secs(1), "{:?}", renewed.took);
        }
        // The node must close the idle connections itself. The margin allows for changing peer and client connections.
        eventually(PATIENCE, "all foreign connections are closed", async || {
            (files_open(&cluster, node.id()).await < files_before + IDLE / 100).then_some(())
        })
        .await;
        drop(idle);
    }
    assert_eq!(cluster.leader().await, leader);
    for (node, pid) in cluster.nodes().iter().zip(pids) {
        assert!(node.is_running() && node.pid() == pid);
        assert_eq!(cluster.status(node.id()).await.unwrap().term(), term);
        assert!(!node.log().contains("panicked"), "{}", node.log());
    }
}

/// A node of another cluster that was told, by mistake, to look for its peers here.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_of_another_cluster_is_refused() {
    let here = Cluster::start(3).await;
    let leader = here.leader().await;
    let term = here.status(leader).await.unwrap().term();
    let there = Cluster::start(1).await;
    there.node(1).terminate().await;
    let members = here.nodes().iter().map(|node| format!("{}={}", node.id(), node.addresses().peer));
    let members = members.collect::<Vec<_>>().join(",");
    let directory = there.node(1).data_dir().to_owned();
    let log = there.directory().join("lost.log");
    let lost = holdfast_tests::Node::new(
        1,
        holdfast_tests::LoopbackHost::choose().reserve(1).remove(0),
        directory,
        log,
        vec!["--initial-cluster".into(), members],
    );
    lost.start();
    lost.ready(holdfast_tests::PATIENCE).await;
    let ours = here.status(leader).await.unwrap();
    let theirs = lost.client().get("/v1/cluster").await.unwrap().ok();
    assert_ne!(theirs.body["cluster_id"].as_str(), ours.cluster_id());
    assert_eq!((ours.leader_id(), ours.term()), (Some(leader), term));
    assert!(here.client(leader).acquire(&Attempt::at("db")).await.unwrap().is_ok());
}
