//! What responses reveal about callers, and what they hide.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_client::{Client, WatchItem};
use holdfast_tls::Certificates;
use serde_json::json;

use super::secured::{Secured, has, key, section};

#[tokio::test]
async fn the_caller_appears_in_holders_events_history_and_forced_ends() {
    let secured = Secured::with_text(&section("billing", "hold = ['a']")).await;
    let (billing, olga) = (secured.key("billing"), &secured.olga);
    billing
        .get("/v1/whoami")
        .await
        .is(200, json!({"caller": "billing", "proof": "key", "read": ["a"], "operate": [], "admin": false}));
    olga.acquire("a-of-others").await.ok();
    let fence = billing.acquire("a").await.ok()["fence"].clone();
    let _waiter = olga.spawn("POST", "/v1/locks/a/acquire", json!({"wait_ms": 60_000}));
    secured.queue_becomes("a", 1).await;
    let lock = billing.get("/v1/locks/a").await.ok();
    assert_eq!([&lock["holders"][0]["caller"], &lock["queue"][0]["caller"]], ["billing", "olga"]);
    assert_eq!(billing.get("/v1/elections/a").await.ok()["leader"]["caller"], "billing");
    olga.post("/v1/locks/a/force-release", json!({"fence": fence, "by": "piet", "reason": "stuck"}))
        .await
        .ok();
    let ending = &billing.get("/v1/locks/a/history").await.ok()["endings"][0];
    assert!(has(ending, &json!({"caller": "billing", "by": "olga", "reason": "stuck (piet)"})), "{ending}");

    let certificates = Certificates::open(&secured.certs("billing")).unwrap();
    let client = Client::builder().endpoints([&*billing.url]).certificates(certificates).build().unwrap();
    let WatchItem::Event { json, .. } = client.watch_lock("a", Some(0)).next().await.unwrap() else {
        panic!("a reset")
    };
    assert!(has(&serde_json::from_slice(&json).unwrap(), &json!({"name": "a", "caller": "billing"})));
}

#[tokio::test]
async fn a_forbidden_list_or_stream_names_the_readable_prefixes() {
    let secured = Secured::with_text(&section("billing", "read = ['jobs/*']\nhold = ['one']")).await;
    let billing = secured.key("billing");
    for route in ["/v1/locks", "/v1/events"] {
        for query in ["", "?prefix=", "?prefix=jobs", "?prefix=one", "?%70refix=j", "?prefix=jobs%252F"] {
            billing.get(&format!("{route}{query}")).await.is(403, json!({"readable": ["jobs/*", "one"]}));
        }
        billing
            .get(&format!("{route}?prefix=jobs/&prefix="))
            .await
            .is(400, json!({"code": "invalid_argument"}));
        billing.get(&format!("{route}?name=other&prefix=jobs/")).await.is(403, json!({}));
    }
    billing.get("/v1/locks/one?name=other").await.is(403, json!({}));
}

#[tokio::test]
async fn deadlocks_and_sessions_hide_unreadable_names() {
    let secured = Secured::with_text(&section("billing", "hold = ['a', 'b']")).await;
    let (billing, olga) = (secured.key("billing"), &secured.olga);
    let mut waits = Vec::new();
    for (caller, lock) in [(&billing, "a"), (olga, "b"), (olga, "payroll")] {
        let session = caller.post("/v1/sessions", json!({"ttl_ms": 600_000})).await.ok();
        let wait = json!({"session": session["id"], "session_token": session["token"], "wait_ms": 60_000});
        caller.post(&format!("/v1/locks/{lock}/acquire"), wait.clone()).await.ok();
        waits.push(wait);
    }
    let _first = olga.spawn("POST", "/v1/locks/payroll/acquire", waits[1].clone());
    let _second = olga.spawn("POST", "/v1/locks/a/acquire", waits[2].clone());
    secured.queue_becomes("payroll", 1).await;
    secured.queue_becomes("a", 1).await;
    let deadlock = billing.post("/v1/locks/b/acquire", waits[0].clone()).await;
    deadlock.is(409, json!({"code": "deadlock", "cycle": ["b", "a"], "hidden": 1}));
    let session = billing.get(&format!("/v1/sessions/{}", waits[2]["session"].as_str().unwrap())).await;
    session.is(200, json!({"caller": "olga", "holds": [], "waits": ["a"], "hidden": 1}));
    for reply in
        [deadlock, session, billing.get("/v1/locks/a/why").await, billing.get("/v1/locks/b/why").await]
    {
        assert!(!reply.text.contains("payroll"), "{reply:?}");
    }
}

#[tokio::test]
async fn terraform_uses_basic_auth_and_a_reader_cannot_unlock() {
    let reads = section("reader", "read = ['prod']") + &section("rival", "hold = ['prod']");
    let secured = Secured::with_text(&(section("ci", "hold = ['prod']") + &reads)).await;
    let basic = STANDARD.encode(format!("terraform:{}", key("ci").expose()));
    let (ci, reader) = (secured.anonymous().authorized(format!("Basic {basic}")), secured.key("reader"));
    let (path, info) = ("/v1/terraform/prod", json!({"ID": "public"}));
    ci.get("/v1/locks/prod").await.is(401, json!({}));
    let token = json!({"token": ci.call("LOCK", path, info.clone()).await.ok()["token"]});
    reader.call("UNLOCK", path, info.clone()).await.is(403, json!({"right": "hold"}));
    secured.key("rival").call("UNLOCK", path, info.clone()).await.is(403, json!({"right": "operate"}));
    for release in ["/v1/locks/prod/release", "/v1/elections/prod/resign", "/v1/release"] {
        reader.post(release, token.clone()).await.is(409, json!({"code": "not_holder"}));
    }
    secured.apply(&(section("ci", "") + &reads)).await;
    ci.call("UNLOCK", path, info).await.ok();
    reader.get("/v1/locks/prod").await.is(200, json!({"state": "free"}));
}

#[tokio::test]
async fn an_invalid_or_outdated_policy_is_refused_and_the_largest_accepted() {
    let secured = Secured::with_text("# The first.").await;
    let put = async |text: &str, replaces: u64| {
        secured.olga.call("PUT", "/v1/access", json!({"text": text, "replaces": replaces})).await
    };
    let wrong = put("[a]\nholds = []", 1).await;
    assert!(wrong.status == 400 && wrong.text.contains("line 2: a.holds"), "{wrong:?}");
    put(&"\n".repeat(65_537), 1).await.is(400, json!({}));
    put("[a]", 0).await.is(409, json!({"code": "revision_conflict", "revision": 1}));
    secured.olga.get("/v1/access").await.is(200, json!({"revision": 1, "text": "# The first."}));
    put(&"\n".repeat(65_536), 1).await.is(200, json!({"revision": 2, "replaced": 1}));
}
