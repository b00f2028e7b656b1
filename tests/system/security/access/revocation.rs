//! What a new access policy does to calls and holds that began before it.

use std::time::{Duration, Instant};

use holdfast_tests::{PATIENCE, Setup, eventually, median, new_token};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::secured::{Secured, section};

#[tokio::test]
async fn revocation_ends_waits_and_streams_within_a_second() {
    let secured = Secured::start(Setup::nodes(3), &["--election-timeout", "2s"]).await;
    let others = section("other", "hold = ['a']");
    secured.apply(&others).await;
    let token = secured.olga.acquire("a").await.ok()["token"].clone();
    let other = secured.key("other").spawn("POST", "/v1/locks/a/acquire", json!({"wait_ms": 600_000}));
    let mut delays = Vec::new();
    for node in secured.cluster.ids() {
        secured.apply(&(section("billing", "hold = ['a*', 'b']") + &others)).await;
        let billing = secured.key("billing").at(&secured.cluster, node);
        let waits = [
            billing.spawn("POST", "/v1/locks/a/acquire", json!({"wait_ms": 600_000})),
            billing.spawn("POST", "/v1/elections/a/campaign", json!({"wait_ms": 600_000})),
            billing.spawn(
                "POST",
                "/v1/acquire",
                json!({"locks": [{"name": "b"}, {"name": "a"}], "wait_ms": 600_000}),
            ),
            billing.spawn("GET", "/v1/locks/a-quiet?wait_ms=600000", Value::Null),
        ];
        let stream = billing.send("GET", "/v1/events?prefix=a-quiet", Value::Null).await.unwrap();
        assert_eq!(stream.status(), 200);
        secured.queue_becomes("a", 4).await;
        secured.apply(&(section("billing", "hold = ['b']") + &others)).await;
        let applied = Instant::now();
        for wait in waits {
            wait.await.unwrap().is(403, json!({"code": "forbidden", "caller": "billing"}));
        }
        stream.text().await.unwrap();
        delays.push(applied.elapsed());
        secured.queue_becomes("a", 1).await;
    }
    assert!(median(&delays) < Duration::from_secs(1), "{delays:?}");
    secured.olga.post("/v1/locks/a/release", json!({"token": token})).await.ok();
    other.await.unwrap().ok();
    secured.audited(json!({"event": "refused", "route": "/v1/events", "caller": "billing"})).await;
}

#[tokio::test]
async fn a_revoked_hold_can_be_released_but_not_extended() {
    let secured = Secured::with_text(&section("billing", "hold = ['*']")).await;
    let billing = secured.certificate("billing");
    let one = json!({"token": billing.acquire("one").await.ok()["token"]});
    let many = billing
        .post("/v1/acquire", json!({"locks": [{"name": "kept"}, {"name": "many"}], "ttl_ms": 600_000}))
        .await
        .ok();
    let many = json!({"token": many["token"]});
    let open = json!({"token": new_token(), "ttl_ms": 600_000});
    let id = billing.post("/v1/sessions", open.clone()).await.ok()["id"].as_str().unwrap().to_owned();
    let session = json!({"token": open["token"]});
    billing
        .post("/v1/locks/in-session/acquire", json!({"session": id, "session_token": open["token"]}))
        .await
        .ok();

    secured.apply(&section("billing", "hold = ['kept']")).await;
    for (path, body, lock) in [
        ("/v1/locks/one/renew", &one, "one"),
        ("/v1/locks/one/acquire", &one, "one"),
        ("/v1/renew", &many, "many"),
        (&format!("/v1/sessions/{id}/renew"), &session, "in-session"),
        ("/v1/sessions", &open, "in-session"),
    ] {
        billing.post(path, body.clone()).await.is(403, json!({"right": "hold", "name": lock}));
    }
    assert_ne!(billing.post("/v1/renew", one.clone()).await.status, 200);

    secured.apply("").await;
    for (path, body) in
        [("/v1/locks/one/release", one), ("/v1/release", many), (&format!("/v1/sessions/{id}/end"), session)]
    {
        billing.post(path, body).await.ok();
    }
    secured.olga.get("/v1/locks").await.is(200, json!({"locks": []}));
}

#[tokio::test]
async fn a_lagging_node_never_uses_an_outdated_policy() {
    let secured = Secured::start(Setup::nodes(3), &["--tls", "both"]).await;
    let cluster = &secured.cluster;
    secured.apply("enforce = false").await;
    cluster.node(3).kill();
    let applied = secured.apply(&section("billing", "hold = ['*']")).await;
    assert!(applied["not_confirmed"].as_array().unwrap().contains(&3.into()), "{applied}");
    // The calls arrive while node 3 cannot catch up.
    cluster.kill_all();
    cluster.node(3).start();
    eventually(PATIENCE, "node 3 has opened its folder", async || cluster.status(3).await).await;
    let (nobody, billing) = (secured.anonymous().at(cluster, 3), secured.key("billing").at(cluster, 3));
    let (write, read, allowed, ()) =
        tokio::join!(nobody.acquire("a"), nobody.get("/v1/locks"), billing.acquire("b"), async {
            cluster.start_all()
        });
    assert_eq!([write.status, read.status, allowed.status], [401, 401, 200]);
    billing.get("/v1/locks/a").await.is(200, json!({"state": "free"}));
}

#[tokio::test]
async fn a_revoked_admin_cannot_finish_a_request_in_flight() {
    let secured = Secured::start(Setup::nodes(1), &["--tls", "both"]).await;
    let text = "[anybody]\nadmin = true";
    secured.apply(text).await;
    let body = json!({"text": text, "replaces": 2}).to_string();
    let mut stream = secured.begin("PUT /v1/access", &body).await;
    secured.apply("").await;
    stream.write_all(body.as_bytes()).await.unwrap();
    stream.read_to_end(&mut Vec::new()).await.unwrap();
    secured.olga.get("/v1/access").await.is(200, json!({"revision": 2}));
}
