//! Certificates change while the nodes serve.

use std::cell::RefCell;
use std::fs;
use std::time::UNIX_EPOCH;

use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup, Signal, eventually};
use holdfast_tls::Certificates;
use tokio::sync::watch;

use super::{Certs, shows};

/// Makes a change, and waits until each node has loaded it.
async fn reloaded(cluster: &Cluster, change: impl FnOnce()) {
    let counts = || cluster.nodes().iter().map(|node| node.log().matches("certificates reloaded").count());
    let before: Vec<_> = counts().collect();
    change();
    cluster.nodes().iter().for_each(|node| node.signal(Signal::Hangup));
    let all_have = async || counts().zip(&before).all(|(now, before)| now > *before).then_some(());
    eventually(PATIENCE, "all nodes have reloaded", all_have).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ca_rotation_under_load_fails_no_call() {
    let certs = Certs::new();
    // An election on a busy machine would fail calls for another reason.
    let cluster = certs.start(Setup { args: vec!["--election-timeout=3s".into()], ..Setup::nodes(3) }).await;
    let (rounds, mut seen) = watch::channel(0);
    let open = RefCell::new(certs.client("billing", cluster.node(1)));
    let load = async {
        for node in cluster.nodes().iter().cycle() {
            let attempt = Attempt::at("db").ttl_ms(600_000);
            certs.client("billing", node).acquire(&attempt).await.unwrap().ok();
            let open = open.borrow().clone();
            open.release(&attempt).await.unwrap().ok();
            rounds.send_modify(|rounds| *rounds += 1);
        }
    };
    let mut some_calls = async || {
        let goal = *seen.borrow() + 6;
        seen.wait_for(|rounds| *rounds >= goal).await.unwrap();
    };
    let trust = |cas: &[u8]| {
        for directory in ["new", "billing", "node"] {
            fs::write(certs.path("staged"), cas).unwrap();
            fs::rename(certs.path("staged"), certs.path(directory).join("ca.crt")).unwrap();
        }
    };
    certs.ok("certs ca --ca new");
    let [new, old] = ["new/ca.crt", "ca.crt"].map(|name| fs::read(certs.path(name)).unwrap());
    let replace = async {
        some_calls().await;
        reloaded(&cluster, || trust(&[&new[..], &old].concat())).await;
        some_calls().await;
        reloaded(&cluster, || drop(certs.ok("certs renew . --all --ca new"))).await;
        // Reconnect with the renewed files, as our clients do. Step 3 closes connections that use the old CA.
        open.replace(certs.client("billing", cluster.node(1)));
        some_calls().await;
        reloaded(&cluster, || trust(&new)).await;
        some_calls().await;
    };
    tokio::select! {
        () = load => unreachable!("the load has no end"),
        () = replace => {}
    }
    assert!(certs.client(".", cluster.node(1)).get("/livez").await.is_err(), "the old CA is still in use");
    // A restarted node knows only the new CA, so the peer ports of the others must have changed too.
    cluster.node(3).kill();
    cluster.node(3).start();
    shows(&certs.client("billing", cluster.node(3)), "/readyz?verbose", "\nready").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_and_expiring_certificates_are_reported_while_serving() {
    let certs = Certs::new();
    let cluster = certs.start(Setup::nodes(1)).await;
    let (node, olga) = (cluster.node(1), certs.client("olga", cluster.node(1)));
    let healthy = shows(&olga, "/readyz?verbose", "\nready").await;
    assert!(!healthy.contains("[!] certificates") && !healthy.contains("[!] plain"), "{healthy}");

    fs::write(certs.path("node/tls.key"), "half a key").unwrap();
    node.wait_for_log("tls.key has no private key").await;
    shows(&olga, "/readyz?verbose", "[!] certificates: the previous files stay in use").await;
    shows(&olga, "/metrics", "holdfast_certificate_reload_failed 1").await;
    certs.client("billing", node).acquire(&Attempt::at("db")).await.unwrap().ok();

    // A new certificate is valid from an hour ago, so this one is in the last quarter of its lifetime.
    certs.ok("certs renew node --all --valid-for 15m");
    shows(&olga, "/readyz?verbose", "[!] certificates: tls.crt expires within a day").await;
    let expires = Certificates::open(&certs.path("node")).unwrap().identity().unwrap().expires;
    let series =
        format!("seconds{{file=\"tls.crt\"}} {}\n", expires.duration_since(UNIX_EPOCH).unwrap().as_secs());
    assert!(shows(&olga, "/metrics", "holdfast_certificate_reload_failed 0").await.contains(&series));
}
