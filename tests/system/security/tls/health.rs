//! How certificate problems affect cluster health and rolling restarts.

use std::fs;
use std::process::Command;

use holdfast_tests::{Attempt, Client, PATIENCE, Setup, eventually, holdfast};
use serde_json::Value;

use super::{Certs, https, shows};

async fn status_with(client: &Client, field: &str, words: &str) -> Value {
    eventually(PATIENCE, &format!("{field} has {words:?}"), async || {
        Some(client.get("/v1/cluster").await.ok()?.body)
            .filter(|status| status[field].to_string().contains(words))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_half_copied_certificate_stops_a_rolling_restart_and_an_expiring_one_does_not() {
    let certs = Certs::new();
    let cluster = certs.start(Setup::nodes(1)).await;
    let olga = certs.client("olga", cluster.node(1));
    let roll = |patience: &str| {
        let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/rolling-restart"));
        script.args([
            "--command",
            "touch restarted",
            "--patience",
            patience,
            "--endpoints",
            &https(cluster.node(1)),
        ]);
        script.arg("--skip-comparison").env("HOLDFAST_BIN", holdfast()).env("HOLDFAST_CERTS", "olga");
        script.current_dir(certs.path(".")).output().unwrap()
    };

    fs::write(certs.path("node/tls.key"), "half a key").unwrap();
    status_with(&olga, "health", "tls.key").await;
    let refused = roll("0");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("tls.key has no private key"), "{refused:?}");
    assert!(!refused.status.success() && !certs.path("restarted").exists());
    olga.get("/readyz").await.unwrap().ok();

    certs.ok("certs renew node --all --valid-for 5m");
    status_with(&olga, "health", "tls.crt expires within a day").await;
    assert!(roll("60").status.success() && certs.path("restarted").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expiring_client_certificate_causes_a_hint_until_it_is_renewed() {
    let certs = Certs::new();
    let cluster = certs.start(Setup::nodes(1)).await;
    let node = cluster.node(1);
    let olga = certs.client("olga", node);
    certs.ok("certs client billing --valid-for 5m");
    certs.client("billing", node).acquire(&Attempt::at("db")).await.unwrap().ok();
    let status = status_with(&olga, "hints", "billing").await;
    assert!(!status["health"].to_string().contains("billing"), "{status}");
    shows(&olga, "/metrics", "holdfast_warning{about=\"client_certificates\"} 1").await;

    certs.ok("certs renew billing");
    eventually(PATIENCE, "the hint ends", async || {
        let status = certs.client("billing", node).get("/v1/cluster").await.ok()?.ok().body;
        (!status["hints"].to_string().contains("billing")).then_some(())
    })
    .await;
}
