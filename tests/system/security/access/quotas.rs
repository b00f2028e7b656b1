//! Quotas and rate limits.

use std::time::Instant;

use futures_util::future::join_all;
use serde_json::json;

use super::secured::{Secured, section};

#[tokio::test]
async fn the_key_and_the_certificate_of_a_caller_share_its_quotas() {
    let text = section("billing", "hold = ['*']\nmost = { holds = 1, waits = 1, sessions = 1 }");
    let secured = Secured::with_text(&text).await;
    let (first, second) = (secured.key("billing"), secured.certificate("billing"));
    let full =
        |which| json!({"code": "quota_full", "caller": "billing", "which": which, "limit": 1, "used": 1});
    first.post("/v1/sessions", json!({"ttl_ms": 600_000})).await.ok();
    second.post("/v1/sessions", json!({})).await.is(409, full("sessions"));

    secured.olga.acquire("busy").await.ok();
    let _waiter = first.spawn("POST", "/v1/locks/busy/acquire", json!({"wait_ms": 60_000}));
    secured.queue_becomes("busy", 1).await;
    second.post("/v1/locks/busy/acquire", json!({"wait_ms": 60_000})).await.is(409, full("waits"));

    let token = first.acquire("a").await.ok()["token"].clone();
    second.acquire("b").await.is(409, full("holds"));
    second.post("/v1/acquire", json!({"locks": [{"name": "b"}]})).await.is(409, full("holds"));
    second.post("/v1/elections/b/campaign", json!({})).await.is(409, full("holds"));
    second.call("LOCK", "/v1/terraform/b", json!({"ID": "1"})).await.is(409, full("holds"));
    first.post("/v1/locks/a/release", json!({"token": token})).await.ok();
    second.acquire("b").await.ok();

    secured.apply(&format!("enforce = false\n{text}")).await;
    second.acquire("c").await.ok();
    assert!(
        first
            .get("/metrics")
            .await
            .text
            .contains(r#"holdfast_caller_usage{caller="billing",which="holds"} 2"#)
    );
}

#[tokio::test]
async fn renewals_and_releases_pass_at_a_hundred_times_the_rate_limit() {
    let secured = Secured::with_text(&section("billing", "hold = ['a']")).await;
    let billing = secured.key("billing");
    let token = json!({"token": billing.acquire("a").await.ok()["token"]});
    let session = billing.post("/v1/sessions", json!({"ttl_ms": 600_000})).await.ok();
    let of_session = |action| format!("/v1/sessions/{}/{action}", session["id"].as_str().unwrap());
    secured.apply(&section("billing", "hold = ['a']\nmost.calls_per_s = 1")).await;

    let begun = Instant::now();
    let reads = join_all((0..100).map(|_| billing.get("/v1/locks/a"))).await;
    let (served, refused): (Vec<_>, Vec<_>) = reads.into_iter().partition(|reply| reply.status == 200);
    assert!((1..=1 + begun.elapsed().as_secs()).contains(&(served.len() as u64)), "{}", served.len());
    for reply in refused {
        reply.is(429, json!({"code": "rate_limited", "caller": "billing", "limit": 1}));
        assert_eq!(reply.headers["retry-after"], "1");
    }
    let (named, session_token) =
        (json!({"token": token["token"], "names": ["a"]}), json!({"token": session["token"]}));
    for (path, body) in [
        ("/v1/locks/a/renew", &token),
        ("/v1/elections/a/renew", &token),
        ("/v1/renew", &named),
        ("/v1/locks/a/attempt", &token),
        (&of_session("renew"), &session_token),
        (&of_session("end"), &session_token),
        ("/v1/locks/a/release", &token),
    ] {
        for reply in join_all((0..100).map(|_| billing.post(path, body.clone()))).await {
            reply.ok();
        }
    }
}
