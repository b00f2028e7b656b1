//! Which connections each port accepts when TLS is enabled.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use holdfast_tests::{Attempt, Client, LoopbackHost, PATIENCE, Setup, eventually};
use holdfast_tls::rustls::ClientConnection;
use holdfast_tls::{Authority, Subject, Validity, probe_client_config};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{Certs, curl, https, shows, stdout_of, tool};
use crate::storage::backups::error_of;

#[tokio::test(flavor = "multi_thread")]
async fn the_peer_port_refuses_every_certificate_but_a_valid_nodes() {
    let certs = Certs::new();
    for line in ["ca --ca other", "node foreign --ca other", "node stolen", "revoke stolen"] {
        certs.ok(&format!("certs {line}"));
    }
    let hours_ago = |hours: u64| SystemTime::now() - Duration::from_secs(hours * 3_600);
    let (ca, past) =
        (Authority::open(&certs.path(".")).unwrap(), Validity { from: hours_ago(2), until: hours_ago(1) });
    ca.issue(&Subject::node("expired", &[]).unwrap(), past, &certs.path("expired")).unwrap();
    let cluster = certs.start(Setup::nodes(1)).await;
    let (node, olga) = (cluster.node(1), certs.client("olga", cluster.node(1)));
    let peer_port = format!("https://{}", node.addresses().peer);
    let refused = [Some("billing"), Some("olga"), Some("foreign"), Some("expired"), Some("stolen"), None];
    for (count, directory) in (1..).zip(refused) {
        assert!(!curl(&certs, directory, &peer_port).status.success());
        shows(&olga, "/metrics", &format!("holdfast_peer_refusals_total{{reason=\"tls\"}} {count}\n")).await;
    }
    node.wait_for_log("is not a node's").await;
    // A node certificate passes the TLS handshake. The peer protocol then rejects curl's request.
    curl(&certs, Some("node"), &peer_port);
    shows(&olga, "/metrics", "holdfast_peer_refusals_total{reason=\"garbage\"} 1\n").await;

    for (directory, alert) in [("foreign", "unknown ca"), ("expired", "expired"), ("stolen", "revoked")] {
        let output = curl(&certs, Some(directory), &format!("--http1.1 {}/livez", https(node)));
        assert!(error_of(&output).contains(alert), "the client port says why: {output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_port_speaks_tls_13_and_tells_plain_clients_so() {
    let (certs, health) = (Certs::new(), LoopbackHost::choose().reserve(1)[0].client);
    let cluster =
        certs.start(Setup { args: vec![format!("--health-listen={health}")], ..Setup::nodes(1) }).await;
    let (node, at) = (cluster.node(1), cluster.node(1).addresses().client);
    stdout_of(tool(&certs, "openssl", "verify -x509_strict -CAfile ca.crt node/tls.crt billing/tls.crt"));
    let by_name = format!(
        "--connect-to ::{at} https://db.example/v1/locks -o /dev/null -w %{{http_version}},%{{http_code}}"
    );
    for version in ["1.1", "2"] {
        let output = curl(&certs, Some("billing"), &format!("--http{version} {by_name}"));
        assert_eq!(stdout_of(output), format!("{version},200"));
    }
    assert!(!curl(&certs, Some("billing"), &format!("--tls-max 1.2 {by_name}")).status.success());

    let plain = node.client().acquire(&Attempt::at("db")).await.unwrap();
    assert_eq!((plain.status, plain.code()), (400, "tls_required"));
    let health = Client::new(format!("http://{health}"));
    for (path, status) in
        [("/livez", 200), ("/readyz", 200), ("/metrics", 200), ("/v1/locks", 404), ("/v1/cluster", 404)]
    {
        assert_eq!(health.get(path).await.unwrap().status, status, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_waiters_are_granted_and_leave_on_disconnect() {
    let certs = Certs::new();
    let cluster = certs.start(Setup::nodes(1)).await;
    let (client, holder) = (certs.client("billing", cluster.node(1)), Attempt::at("db").ttl_ms(600_000));
    client.acquire(&holder).await.unwrap().ok();
    let [leaves, stays] = [client.clone(), client.clone()]
        .map(|client| tokio::spawn(async move { client.acquire(&Attempt::at("db").wait_ms(300_000)).await }));
    let queue_has = async |len: usize| {
        let has = async || (client.lock("db").await.ok()?.queue().len() == len).then_some(());
        eventually(PATIENCE, &format!("{len} wait"), has).await;
    };
    queue_has(2).await;
    leaves.abort();
    queue_has(1).await;
    client.release(&holder).await.unwrap().ok();
    stays.await.unwrap().unwrap().ok();
}

/// Sends bytes in two parts, and returns the response once the node has closed the connection.
async fn exchange(address: SocketAddr, (first, rest): (&[u8], &[u8])) -> Vec<u8> {
    let (mut stream, mut response) = (TcpStream::connect(address).await.unwrap(), Vec::new());
    stream.set_nodelay(true).unwrap();
    // The node may reset the connection at any point.
    let _ = (stream.write_all(first).await, stream.write_all(rest).await, stream.shutdown().await);
    let _ =
        tokio::time::timeout(PATIENCE, stream.read_to_end(&mut response)).await.expect("the node closes it");
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn fuzzed_handshakes_are_refused_on_both_ports() {
    let certs = Certs::new();
    let cluster = certs.start(Setup::nodes(1)).await;
    let (node, mut random, mut hello) = (cluster.node(1), StdRng::seed_from_u64(1), Vec::new());
    let mut client =
        ClientConnection::new(Arc::new(probe_client_config()), "node".try_into().unwrap()).unwrap();
    client.write_tls(&mut hello).unwrap();
    let samples: [&[u8]; 4] = [
        &hello,
        b"POST /v1/locks/db/acquire HTTP/1.1\r\nhost: node\r\n\r\n",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0",
        b"HFPEER\x04\0abcdefgh",
    ];
    for sample in samples.repeat(100) {
        let mut bytes = sample.to_vec();
        let at = random.random_range(0..bytes.len().min(200));
        match random.random_range(0..5) {
            0 => bytes.truncate(at),
            1 => bytes[0] = hello[0],
            2 => bytes.extend(samples[at % samples.len()]),
            _ => bytes[at] = random.random(),
        }
        for address in [node.addresses().client, node.addresses().peer] {
            let response = exchange(address, bytes.split_at(random.random_range(0..=bytes.len()))).await;
            assert!(!response.starts_with(b"HTTP/1.1 2"), "{bytes:?}");
        }
    }
    certs.client("billing", node).acquire(&Attempt::at("db")).await.unwrap().ok();
    assert!(!node.log().contains("panicked") && node.log().lines().count() < 100, "{}", node.log());
}
