//! Graceful shutdown of a node.

use serde_json::json;
use test_support::{PATIENCE, eventually};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::client::{Reply, Service, request, token};

#[tokio::test]
async fn a_waiter_gets_a_response_at_shutdown() {
    let service = Service::start().await;
    service.post("/v1/locks/x/acquire", json!({"token": token('a')})).await.ok();
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    let body = Some(json!({"token": token('b'), "wait_ms": 60_000}));
    stream.write_all(request("POST", "/v1/locks/x/acquire", body).as_bytes()).await.unwrap();
    let is_queued = async || (service.get("/v1/locks/x").await.ok()["queue_length"] == 1).then_some(());
    eventually(PATIENCE, "the client waits", is_queued).await;
    let addr = service.addr().to_owned();
    service.cluster.shutdown().await.unwrap();
    // The attempt keeps its place in the queue for a while, so the client can retry at another node.
    Reply::read(&mut stream).await.problem("unknown_outcome");
    assert!(TcpStream::connect(addr).await.is_err());
}

#[tokio::test]
async fn a_dev_cluster_with_a_data_directory_survives_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let options = |base_port| holdfast_server::DevOptions {
        nodes: 1,
        base_port,
        data_dir: Some(directory.path().into()),
        ..Default::default()
    };
    // The cluster must get its ports again. The system gives no port below 32768 to a connection or to a bind of port 0.
    let mut base_ports = (10_000 + (std::process::id() % 20_000) as u16..32_000).step_by(7);
    let (base_port, cluster) = eventually(PATIENCE, "a pair of ports is free", async || {
        let base_port = base_ports.next()?;
        Some((base_port, holdfast_server::dev_cluster(options(base_port)).await.ok()?))
    })
    .await;
    cluster.ready().await.unwrap();
    let service = Service { cluster };
    let grant = service.post("/v1/locks/x/acquire", json!({"token": token('a')})).await.ok();
    service.cluster.shutdown().await.unwrap();
    let cluster = holdfast_server::dev_cluster(options(base_port)).await.unwrap();
    cluster.ready().await.unwrap();
    let service = Service { cluster };
    let lock = service.get("/v1/locks/x").await.ok();
    assert_eq!(lock["holders"][0]["fence"], grant["fence"]);
    let next = service.call("POST", "/v1/locks/y/acquire", None).await.ok();
    assert!(next["fence"].as_u64() > grant["fence"].as_u64());
    service.cluster.shutdown().await.unwrap();
}
