//! The contents of the audit log, and the secrets that must not appear in any output.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_tests::{PATIENCE, Setup, eventually};
use serde_json::json;
use tokio::io::AsyncWriteExt;

use super::secured::{Secured, key, section};

#[tokio::test]
async fn refusals_admin_calls_and_policies_are_audited_at_any_log_level() {
    let secured = Secured::start(Setup { log_level: "error".into(), ..Setup::nodes(1) }, &[]).await;
    secured.apply(&section("billing", "hold = ['a', 'ordinary']")).await;
    let billing = secured.key("billing");
    billing.acquire("ordinary").await.ok();
    let id = billing.acquire("b").await.is(403, json!({}))["request_id"].clone();
    let fence = billing.acquire("a").await.ok()["fence"].clone();
    secured.olga.post("/v1/locks/a/force-release", json!({"fence": fence, "reason": "stuck"})).await.ok();
    secured.audited(json!({"event": "access_changed", "revision": 1, "node": 1})).await;
    for fields in [
        json!({"event": "privileged", "caller": "olga", "route": "PUT /v1/access", "revision": 1}),
        json!({"event": "refused", "caller": "billing", "proof": "key", "lock": "b", "answer": "forbidden", "request_id": id}),
        json!({"caller": "olga", "proof": "certificate", "lock": "a", "fence": fence, "reason": "stuck", "answer": "ok"}),
    ] {
        let line = secured.audited(fields).await;
        assert!(line["time"].is_string() && line["address"].is_string(), "{line}");
    }
    assert!(!secured.cluster.node(1).log().contains("ordinary"));
}

#[tokio::test]
async fn audit_all_has_grants_and_expiries() {
    let secured = Secured::start(Setup::nodes(1), &["--audit", "all"]).await;
    let grant = secured.olga.post("/v1/locks/a/acquire", json!({"ttl_ms": 100})).await.ok();
    for event in ["acquired", "expired"] {
        secured
            .audited(json!({"event": event, "lock": "a", "fence": grant["fence"], "caller": "olga"}))
            .await;
    }
}

#[tokio::test]
async fn a_privileged_call_is_audited_even_if_its_client_disconnects() {
    let secured = Secured::start(Setup::nodes(1), &["--tls", "both"]).await;
    let body = r#"{"limit":2}"#;
    secured.begin("POST /v1/locks/a/limit", body).await.write_all(body.as_bytes()).await.unwrap();
    secured.audited(json!({"event": "privileged", "lock": "a"})).await;
}

#[tokio::test]
async fn a_full_audit_disk_blocks_no_call_and_its_losses_are_counted() {
    let secured = Secured::start(Setup::nodes(1), &["--audit-file", "/dev/full"]).await;
    for _ in 0..3 {
        secured.anonymous().acquire("a").await.is(401, json!({}));
    }
    eventually(PATIENCE, "three lines are counted", async || {
        secured
            .olga
            .get("/metrics")
            .await
            .text
            .contains("holdfast_audit_lines_dropped_total 3\n")
            .then_some(())
    })
    .await;
}

fn contents(path: &Path) -> String {
    match path.read_dir() {
        Ok(entries) => entries.map(|entry| contents(&entry.unwrap().path())).collect(),
        Err(_) => String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned(),
    }
}

#[tokio::test]
async fn no_api_key_is_in_logs_backups_data_directories_or_errors() {
    let secured =
        Secured::start(Setup { log_level: "trace".into(), ..Setup::nodes(1) }, &["--audit", "all"]).await;
    secured.apply(&section("billing", "hold = ['a']")).await;
    let token = secured.key("billing").acquire("a").await.ok()["token"].as_str().unwrap().to_owned();
    let private_key = contents(&secured.certs("node").join("tls.key")).lines().nth(2).unwrap().to_owned();
    let (mut secrets, mut replies) = (vec![token.clone(), private_key], Vec::new());
    for key in [key("billing"), key("unknown")] {
        let (key, basic) = (key.expose(), STANDARD.encode(format!("user:{}", key.expose())));
        for header in
            [format!("Bearer {key}"), format!("Bearer {key}x"), format!("Basic {basic}"), key.into()]
        {
            let caller = secured.anonymous().authorized(header);
            replies.push(caller.post("/v1/locks/b/renew", json!({"token": token})).await);
            replies.push(caller.call("LOCK", "/v1/terraform/a", json!({"ID": "1"})).await);
            replies.push(caller.get("/v1/whoami").await);
            replies.push(caller.get(&format!("/v1/access?api_key={key}")).await);
        }
        for text in [format!("[a]\nkeys = ['{key}']"), format!("# {key}")] {
            replies.push(secured.olga.call("PUT", "/v1/access", json!({"text": text, "replaces": 1})).await);
        }
        secrets.extend([key["hfk_".len()..].to_owned(), basic]);
    }
    let backup = secured.olga.get("/v1/cluster/backup").await;
    assert!(backup.text.contains(&key("billing").hash().to_string()), "a search can find text in a backup");
    replies.extend([backup, secured.olga.get("/metrics").await]);
    let node = secured.cluster.node(1);
    node.terminate().await;
    assert!(node.log().contains("DEBUG") && node.log().contains("unauthenticated"));
    for (place, text) in
        [("answers", format!("{replies:?}")), ("log", node.log()), ("folder", contents(node.data_dir()))]
    {
        assert_eq!(secrets.iter().find(|secret| text.contains(*secret)), None, "in the {place}");
    }
}
