//! Identity tokens in the place of API keys.

mod github;
pub(crate) mod issuer;
mod kubernetes;

use std::fs;
use std::process::Stdio;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use holdfast_tests::{PATIENCE, Setup, eventually, holdfast};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_issuer::{SigningKey, key_set, tokens_line};
use tokio::process::Command;

use self::issuer::Issuer;
use super::secured::{Secured, section};

pub(crate) const HOUR_S: i64 = 3_600;
/// Tests wait this long for a token to expire.
pub(crate) const SHORT_S: i64 = 8;
const HOLD: &str = "hold = ['jobs*']";

async fn metric_becomes(secured: &Secured, name: &str, value: u64) {
    eventually(PATIENCE, name, async || {
        let text = secured.olga.get("/metrics").await.text;
        text.lines()
            .any(|line| line.starts_with(name) && line.ends_with(&format!("}} {value}")))
            .then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_token_has_the_permissions_of_its_section_and_the_audit_log_shows_its_subject() {
    let (issuer, secured) =
        (Issuer::start().await, Secured::start(Setup::nodes(1), &["--audit", "all"]).await);
    secured.apply(&issuer.section("ci", "hold = ['jobs*']\noperate = ['jobs*']")).await;
    let token = issuer.token("ci:main", HOUR_S);
    let ci = secured.bearer(&token);
    ci.get("/v1/whoami").await.is(200, json!({"caller": "ci", "proof": "token"}));
    let fence = ci.acquire("jobs").await.ok()["fence"].clone();
    assert_eq!(ci.get("/v1/locks/jobs").await.ok()["holders"][0]["caller"], "ci");
    ci.acquire("payroll").await.is(403, json!({"caller": "ci", "right": "hold"}));
    ci.post("/v1/locks/jobs/force-release", json!({"fence": fence, "reason": "stuck"})).await.ok();
    for (event, lock) in [
        ("authenticated", None),
        ("allowed", Some("jobs")),
        ("refused", Some("payroll")),
        ("privileged", Some("jobs")),
    ] {
        let line = json!({"event": event, "lock": lock, "caller": "ci", "proof": "token", "subject": "ci:main", "issuer": issuer.url});
        secured.audited(line).await;
    }
    let log = secured.cluster.node(1).log();
    assert_eq!(log.matches(r#""event":"authenticated""#).count(), 1);
    assert!(token.split('.').all(|part| !log.contains(part)));
}

#[tokio::test]
async fn an_invalid_token_is_rejected_with_its_cause_and_gets_no_anonymous_permissions() {
    let issuer = Issuer::start().await;
    let secured = Secured::with_text(&(issuer.section("ci", HOLD) + "[anybody]\n" + HOLD)).await;
    let valid = json!({"iss": issuer.url, "aud": "holdfast", "sub": "ci:main", "exp": 1_u64 << 40});
    let with = |claim: &str, value: Value| {
        let mut claims = valid.clone();
        claims[claim] = value;
        issuer.key().sign(&claims)
    };
    let with_algorithm = |name: &str| {
        let signed = issuer.key().sign(&valid);
        format!(
            "{}.{}",
            URL_SAFE_NO_PAD.encode(json!({"alg": name}).to_string()),
            signed.split_once('.').unwrap().1
        )
    };
    secured.bearer(&with("aud", json!(["other", "holdfast"]))).acquire("jobs-1").await.ok();
    for (token, cause) in [
        (with("iss", json!("https://other.example")), "does not list the issuer"),
        (with("aud", json!("other")), "no such audience"),
        (with("aud", Value::Null), "`aud`"),
        (with("exp", Value::Null), "`exp`"),
        (with("exp", json!(1)), "expired"),
        (with("nbf", json!(1_u64 << 39)), "not valid for another"),
        (with("sub", json!("other:main")), "No section"),
        (with("padding", json!("x".repeat(8_192))), "8 KiB"),
        (with_algorithm("none"), "must be signed with"),
        (with_algorithm("HS256"), "must be signed with"),
        (SigningKey::new("first").token(&issuer.url, "ci:forged", HOUR_S), "not signed by any"),
    ] {
        let refusal =
            secured.bearer(&token).acquire("jobs-2").await.is(401, json!({"code": "unauthenticated"}));
        assert!(refusal["detail"].as_str().unwrap().contains(cause), "{cause}: {refusal}");
    }
    secured.audited(json!({"event": "refused", "caller": null, "subject": "other:main"})).await;
    secured.olga.get("/v1/access").await.ok();
    secured.audited(json!({"event": "privileged", "route": "/v1/access"})).await;
    assert!(!secured.cluster.node(1).log().contains("ci:forged"));
}

#[tokio::test]
async fn a_new_key_works_immediately_and_known_keys_survive_an_issuer_outage_and_a_restart() {
    let mut issuer = Issuer::start().await;
    let secured = Secured::with_text(&issuer.section("ci", HOLD)).await;
    let with_old_key = secured.bearer(&issuer.token("ci:main", HOUR_S));
    let stream = with_old_key.send("GET", "/v1/events?prefix=jobs", Value::Null).await.unwrap();
    assert_eq!(stream.status(), 200);
    issuer.replace_key("second");
    let token = issuer.token("ci:main", HOUR_S);
    secured.bearer(&token).acquire("jobs-1").await.ok();
    with_old_key.acquire("jobs-2").await.is(401, json!({}));
    stream.text().await.unwrap();

    issuer.go_away();
    secured.apply(&issuer.section("ci", "hold = ['*']")).await;
    secured.bearer(&token).acquire("other").await.ok();
    assert!(secured.cluster.node(1).terminate().await.success());
    secured.cluster.node(1).start();
    secured.cluster.node(1).wait_for_log("cannot load the keys of an issuer").await;
    secured.bearer(&token).acquire("jobs-3").await.ok();
    secured.audited(json!({"event": "authenticated", "lock": "jobs-3"})).await;
}

#[tokio::test]
async fn a_node_without_the_issuers_keys_asks_for_a_retry_and_serves_other_callers() {
    let mut issuer = Issuer::start().await;
    issuer.go_away();
    let secured = Secured::with_text(&(issuer.section("ci", HOLD) + &section("billing", HOLD))).await;
    let response =
        secured.bearer(&issuer.token("ci:main", HOUR_S)).send("GET", "/v1/locks/jobs", Value::Null).await;
    assert_eq!(response.unwrap().status(), 503);
    metric_becomes(&secured, "holdfast_issuer_unreachable", 1).await;
    let readiness = secured.olga.get("/readyz?verbose&format=text").await.text;
    assert!(readiness.contains("[!] issuers") && readiness.contains(&issuer.url), "{readiness}");
    secured.key("billing").acquire("jobs-1").await.ok();
    issuer.replace_key("second");
    secured.bearer(&issuer.token("ci:main", HOUR_S)).acquire("jobs-2").await.ok();
    metric_becomes(&secured, "holdfast_issuer_unreachable", 0).await;
    metric_becomes(&secured, r#"holdfast_warning{about="issuers""#, 0).await;
}

#[tokio::test]
async fn a_node_that_cannot_fetch_a_rotated_key_asks_for_a_retry() {
    let mut issuer = Issuer::start().await;
    let secured = Secured::with_text(&issuer.section("ci", HOLD)).await;
    secured.bearer(&issuer.token("ci:main", HOUR_S)).acquire("jobs").await.ok();
    issuer.replace_key("second");
    issuer.go_away();
    let rotated = secured.bearer(&issuer.token("ci:main", HOUR_S));
    for when in ["after the failed fetch", "in the pause after it"] {
        assert_eq!(rotated.send("GET", "/v1/whoami", Value::Null).await.unwrap().status(), 503, "{when}");
    }
}

#[tokio::test]
async fn a_key_file_is_read_again_and_a_broken_one_changes_nothing() {
    let (directory, [old, new]) = (TempDir::new().unwrap(), ["old", "new"].map(SigningKey::new));
    let file = directory.path().join("keys.json");
    fs::write(&file, format!("\u{feff}{}\r\n", key_set(&[&old]))).unwrap();
    let secured =
        Secured::start(Setup::nodes(1), &["--issuers", &format!("offline keys={}", file.display())]).await;
    secured.apply(&format!("[ci]\n{}{HOLD}", tokens_line("offline", "ci"))).await;
    let [with_old, with_new] = [&old, &new].map(|key| secured.bearer(&key.token("offline", "ci", HOUR_S)));
    with_old.acquire("jobs-1").await.ok();
    fs::write(&file, "{\"keys\": [").unwrap();
    secured.cluster.node(1).wait_for_log("is not a JSON Web Key Set").await;
    with_old.acquire("jobs-2").await.ok();
    fs::write(&file, key_set(&[&new, &SigningKey::new("next")])).unwrap();
    metric_becomes(&secured, "holdfast_issuer_keys", 2).await;
    with_new.acquire("jobs-3").await.ok();
    with_old.acquire("jobs-4").await.is(401, json!({}));
}

#[tokio::test]
async fn a_basic_auth_password_is_used_only_if_it_is_a_token_for_this_cluster() {
    let issuer = Issuer::start().await;
    let secured = Secured::with_text(&(issuer.section("ci", HOLD) + &section("deploy", HOLD))).await;
    let for_state_server =
        issuer.key().sign(&json!({"iss": issuer.url, "aud": "state", "sub": "ci:main", "exp": 1_u64 << 40}));
    for (lock, password, caller) in
        [("jobs-1", issuer.token("ci:main", HOUR_S), "ci"), ("jobs-2", for_state_server, "deploy")]
    {
        let basic = format!("Basic {}", STANDARD.encode(format!("user:{password}")));
        let terraform = secured.certificate("deploy").authorized(basic);
        terraform.call("LOCK", &format!("/v1/terraform/{lock}"), json!({"ID": "1"})).await.ok();
        assert_eq!(secured.olga.get(&format!("/v1/locks/{lock}")).await.ok()["holders"][0]["caller"], caller);
    }
}

#[tokio::test]
async fn holders_and_waiters_outlive_their_first_identity_token_and_a_stream_does_not() {
    let (issuer, directory) = (Issuer::start().await, TempDir::new().unwrap());
    let secured = Secured::with_text(&issuer.section("ci", HOLD)).await;
    let (file, first) = (directory.path().join("token"), issuer.token("ci:main", SHORT_S));
    fs::write(&file, &first).unwrap();
    let lock = |command: &str| {
        let mut program = Command::new(holdfast());
        program
            .args(["lock", "jobs", "--ttl", "4s", "--endpoints", &secured.olga.url, "--api-key-file"])
            .arg(&file);
        program.arg("--certs").arg(secured.certs("ca")).args(["--", command]);
        program.stdin(Stdio::piped()).kill_on_drop(true).spawn().unwrap()
    };
    let stream = secured.bearer(&first).send("GET", "/v1/events?prefix=jobs", Value::Null).await.unwrap();
    let mut holder = lock("cat");
    let held_ms = async || secured.olga.get("/v1/locks/jobs").await.ok()["holders"][0]["held_ms"].as_u64();
    eventually(PATIENCE, "the lock is held", held_ms).await;
    let mut waiter = lock("true");
    secured.queue_becomes("jobs", 1).await;
    fs::write(&file, issuer.token("ci:main", HOUR_S) + "\n").unwrap();

    assert!(stream.text().await.unwrap().contains("queued"));
    secured.bearer(&first).get("/v1/whoami").await.is(401, json!({}));
    let at_expiry = held_ms().await.unwrap();
    eventually(PATIENCE, "the hold outlasts its TTL", async || {
        held_ms().await.filter(|ms| *ms > at_expiry + 4_000)
    })
    .await;
    drop(holder.stdin.take());
    assert!(holder.wait().await.unwrap().success() && waiter.wait().await.unwrap().success());
}

#[test]
fn the_policies_of_the_manual_are_valid() {
    let page = include_str!("../../../../docs/operate/identities.md");
    let blocks = page.split("```toml\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    assert_eq!(holdfast_access::parse(&blocks.collect::<String>()).unwrap().issuers().count(), 3);
}
