//! A revocation closes open connections, and works with the directories of earlier releases.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::{Attempt, NoResponse, Node, PATIENCE, Response, Setup, eventually};
use holdfast_tls::Certificates;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::machines::{Machines, copy};
use super::{Certs, curl, https, shows};
use crate::storage::backups::error_of;

/// The documented 2 s, and time for a busy machine.
const CLOSED_WITHIN: Duration = Duration::from_secs(10);

/// A connection that has made one call.
async fn idle_connection(certs: &Certs, directory: &str, node: &Node) -> TlsStream<TcpStream> {
    let mut config = Certificates::open(&certs.path(directory)).unwrap().client_config();
    config.alpn_protocols.clear();
    let address = node.addresses().client;
    let stream = TcpStream::connect(address).await.unwrap();
    let mut stream = TlsConnector::from(Arc::new(config)).connect(address.ip().into(), stream).await.unwrap();
    assert_served(&mut stream).await;
    stream
}

async fn assert_served(stream: &mut TlsStream<TcpStream>) {
    stream.write_all(b"HEAD /livez HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    assert!(head.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&head));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_closes_the_idle_connection_and_the_wait_of_that_certificate_only() {
    let certs = Certs::new();
    let cluster = certs.start(Setup::nodes(1)).await;
    let (node, holder) = (cluster.node(1), Attempt::at("db").ttl_ms(600_000));
    let billing = certs.client("billing", node);
    billing.acquire(&holder).await.unwrap().ok();
    let [revoked_wait, other_wait] = ["olga", "billing"].map(|directory| {
        let client = certs.client(directory, node);
        tokio::spawn(async move { client.acquire(&Attempt::at("db").wait_ms(300_000)).await })
    });
    let queue_has = async |len: usize| {
        let has = async || (billing.lock("db").await.ok()?.queue().len() == len).then_some(());
        eventually(PATIENCE, &format!("{len} wait"), has).await;
    };
    queue_has(2).await;
    // This connection is older, so an idle timeout would close it first.
    let mut other = idle_connection(&certs, "billing", node).await;
    let mut revoked = idle_connection(&certs, "olga", node).await;

    certs.ok("certs revoke olga");
    copy(&certs.path("."), &["revoked.crl"], &certs.path("node"));
    let closed = timeout(CLOSED_WITHIN, async { (revoked.read_u8().await, revoked_wait.await.unwrap()) });
    let (read, wait) = closed.await.expect("the node closes both connections");
    assert!(read.is_err() && matches!(wait, Err(NoResponse::Broken(_))), "{read:?}, {wait:?}");

    assert_served(&mut other).await;
    queue_has(1).await;
    billing.release(&holder).await.unwrap().ok();
    other_wait.await.unwrap().unwrap().ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_leader_loses_its_peer_connections_and_the_other_nodes_continue() {
    let machines = Machines::start().await;
    let (certs, cluster) = (&machines.certs, &machines.cluster);
    let olga = |id| certs.client("olga", cluster.node(id));
    let known = async || olga(1).get("/v1/cluster").await.ok()?.body["leader_id"].as_u64();
    let leader = eventually(PATIENCE, "node 1 knows the leader", known).await;
    let (others, series) =
        (cluster.others(leader), format!("holdfast_peer_connections{{node=\"{leader}\"}}"));
    for id in &others {
        assert!(olga(*id).metric(&series).await.unwrap() > 0.0);
    }

    // The revoked node does not get the list.
    certs.ok(&format!("certs revoke n{leader}"));
    for id in &others {
        copy(&certs.path("."), &["revoked.crl"], &machines.directory(&format!("n{id}")));
    }
    for id in &others {
        let closed = async || (olga(*id).metric(&series).await? < 1.0).then_some(());
        eventually(CLOSED_WITHIN, "the connections of the revoked node are closed", closed).await;
        cluster.node(*id).wait_for_log("revoked").await;
    }

    let attempt = Attempt::at("db").ttl_ms(600_000);
    let granted = async || olga(others[0]).acquire(&attempt).await.ok()?.is_ok().then_some(());
    eventually(PATIENCE, "the other nodes grant a lock", granted).await;
    let revoked = machines.client(cluster.node(leader)).acquire(&Attempt::at("other")).await;
    assert!(!revoked.as_ref().is_ok_and(Response::is_ok), "{revoked:?}");
}

/// Earlier releases of `holdfast certs` wrote a CA's list only at its first revocation.
#[tokio::test(flavor = "multi_thread")]
async fn certificate_directories_without_a_revocation_list_keep_working() {
    let certs = Certs::new();
    let cluster = Setup { args: certs.args("only"), ..Setup::nodes(1) }.make();
    certs.issue_node_certificate(&cluster);
    for directory in [".", "node", "billing", "olga"] {
        fs::remove_file(certs.path(directory).join("revoked.crl")).unwrap();
    }
    let node = cluster.node(1);
    node.start();
    certs.ready(node).await;
    certs.ok(&format!("acquire db --certs billing --endpoints {}", https(node)));
    let olga = certs.client("olga", node);
    shows(&olga, "/metrics", "holdfast_certificate_reload_failed 0\n").await;

    certs.ok("certs revoke billing");
    copy(&certs.path("."), &["revoked.crl"], &certs.path("node"));
    shows(&olga, "/metrics", "holdfast_certificates_revoked 1\n").await;
    assert_revoked(&certs, "billing", node);
}

/// Earlier releases wrote no list for a new CA, so the copies of the old list outlive step 2 of a CA change.
#[tokio::test(flavor = "multi_thread")]
async fn certificate_directories_with_a_list_only_for_the_old_ca_keep_working() {
    let certs = Certs::new();
    let cluster = Setup { args: certs.args("only"), ..Setup::nodes(1) }.make();
    certs.issue_node_certificate(&cluster);
    for line in ["certs client left", "certs revoke left", "certs ca --ca new"] {
        certs.ok(line);
    }
    let [old_list, old_ca, new_ca] =
        ["revoked.crl", "ca.crt", "new/ca.crt"].map(|name| fs::read(certs.path(name)).unwrap());
    fs::write(certs.path("new/ca.crt"), [new_ca, old_ca].concat()).unwrap();
    certs.ok("certs renew . --all --ca new");
    for directory in [".", "node", "billing", "olga", "left"] {
        fs::write(certs.path(directory).join("revoked.crl"), &old_list).unwrap();
    }
    fs::remove_file(certs.path("new/revoked.crl")).unwrap();
    copy(&certs.path("new"), &["ca.crt"], &certs.path("."));
    let node = cluster.node(1);
    node.start();
    certs.ready(node).await;
    certs.ok(&format!("acquire db --certs billing --endpoints {}", https(node)));
    let olga = certs.client("olga", node);
    shows(&olga, "/metrics", "holdfast_certificate_reload_failed 0\n").await;
    assert_revoked(&certs, "left", node);

    // The new CA's file gets the old CA's list too, so that a restart does not forget it.
    certs.ok("certs revoke billing --ca new");
    node.kill();
    copy(&certs.path("new"), &["revoked.crl"], &certs.path("node"));
    node.start();
    certs.ready(node).await;
    assert_revoked(&certs, "left", node);
    assert_revoked(&certs, "billing", node);
}

#[track_caller]
fn assert_revoked(certs: &Certs, directory: &str, node: &Node) {
    let output = curl(certs, Some(directory), &format!("--http1.1 {}/livez", https(node)));
    assert!(error_of(&output).contains("revoked"), "{directory}: {output:?}");
}
