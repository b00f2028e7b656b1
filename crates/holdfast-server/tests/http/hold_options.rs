//! Delay, minimum and maximum hold, and once per period over HTTP.

use serde_json::{Value, json};
use test_support::{PATIENCE, eventually};

use crate::client::{Reply, Service, call, token};

const PERIOD_MS: u64 = 3_600_000;

async fn acquire(service: &Service, letter: char, more: Value) -> Reply {
    let mut body = json!({"token": token(letter), "owner": letter.to_string()});
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    service.post("/v1/locks/x/acquire", body).await
}

async fn release(service: &Service, letter: char, more: Value) -> Reply {
    let mut body = json!({"token": token(letter)});
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    service.post("/v1/locks/x/release", body).await
}

async fn lock(service: &Service) -> Value {
    service.get("/v1/locks/x").await.ok()
}

async fn until_lock(service: &Service, what: &str, is_reached: impl Fn(&Value) -> bool) {
    eventually(PATIENCE, what, async || is_reached(&lock(service).await).then_some(())).await;
}

fn once() -> Value {
    json!({"once": {"period_ms": PERIOD_MS}})
}

#[tokio::test]
async fn a_delay_after_a_loss_is_reported_and_ends_in_time() {
    let service = Service::start().await;
    acquire(&service, 'a', json!({"ttl_ms": 100, "delay_ms": 1_500})).await.ok();
    until_lock(&service, "the expiry", |lock| lock["state"] != "held").await;
    let shown = lock(&service).await;
    let left = shown["delay_ms"].as_u64().unwrap();
    assert!((1..=1_500).contains(&left), "{shown}");
    assert_eq!(service.get("/v1/locks").await.ok()["locks"][0]["name"], "x");
    let refused = acquire(&service, 'b', json!({})).await;
    let seconds: u64 = refused.header("retry-after").unwrap().parse().unwrap();
    let problem = refused.problem("held");
    assert!(problem["delay_ms"].as_u64().unwrap() <= left && problem["holder"].is_null(), "{problem}");
    assert!((1..=2).contains(&seconds));
    let grant = acquire(&service, 'b', json!({"wait_ms": 5_000})).await.ok();
    assert!(grant["fence"].is_u64());
    assert!(lock(&service).await["delay_ms"].is_null());
    service.stop().await;
}

#[tokio::test]
async fn why_reports_the_minimum_hold_of_a_released_lock() {
    let service = Service::start().await;
    acquire(&service, 'a', json!({"min_hold_ms": PERIOD_MS})).await.ok();
    release(&service, 'a', json!({})).await.ok();
    let why = service.get("/v1/locks/x/why").await.ok()["why"].to_string();
    assert!(why.contains(", released, ") && why.contains(" left of its minimum hold"), "{why}");
    service.stop().await;
}

#[tokio::test]
async fn a_release_within_the_minimum_hold_says_when_it_takes_effect() {
    let service = Service::start().await;
    acquire(&service, 'a', json!({"min_hold_ms": 1_000})).await.ok();
    let released = release(&service, 'a', json!({})).await.ok();
    let left = released["effective_in_ms"].as_u64().unwrap();
    assert!((1..=1_000).contains(&left) && released["released"] == true, "{released}");
    assert_eq!(lock(&service).await["holders"][0]["releasing"], true);
    release(&service, 'a', json!({})).await.ok();
    service.post("/v1/locks/x/renew", json!({"token": token('a')})).await.problem("lease_released");
    let grant = acquire(&service, 'b', json!({"wait_ms": 5_000})).await.ok();
    let released = release(&service, 'b', json!({})).await.ok();
    assert_eq!(released, json!({"name": "x", "fence": grant["fence"], "released": true}));
    service.stop().await;
}

#[tokio::test]
async fn each_grant_reports_the_rest_of_the_maximum_hold() {
    let service = Service::start().await;
    let grant = acquire(&service, 'a', json!({"max_hold_ms": 1_000})).await.ok();
    assert_eq!((&grant["max_left_ms"], &grant["expires_in_ms"]), (&json!(1_000), &json!(1_000)));
    let grant = service.post("/v1/locks/x/renew", json!({"token": token('a')})).await.ok();
    assert_eq!((&grant["ttl_ms"], &grant["max_left_ms"]), (&json!(30_000), &grant["expires_in_ms"]));
    assert!(lock(&service).await["holders"][0]["max_left_ms"].as_u64().unwrap() <= 1_000);
    until_lock(&service, "the expiry", |lock| lock["state"] != "held").await;
    service.post("/v1/locks/x/renew", json!({"token": token('a')})).await.problem("lease_expired");
    let plain = acquire(&service, 'b', json!({})).await.ok();
    assert!(
        plain.get("max_left_ms").is_none() && lock(&service).await["holders"][0].get("releasing").is_none()
    );
    service.stop().await;
}

#[tokio::test]
async fn a_completed_once_run_is_reported_to_new_and_waiting_clients() {
    let service = Service::start().await;
    let fence = acquire(&service, 'a', once()).await.ok()["fence"].clone();
    let waiting = json!({"token": token('b'), "wait_ms": 60_000, "once": {"period_ms": PERIOD_MS}});
    let addr = service.addr().to_owned();
    let waiter = tokio::spawn(async move { call(&addr, "POST", "/v1/locks/x/acquire", Some(waiting)).await });
    until_lock(&service, "a waiter", |lock| lock["queue_length"] == 1).await;
    let released = release(&service, 'a', json!({"done": true})).await.ok();
    assert_eq!(released, json!({"name": "x", "fence": fence, "released": true, "done": true}));
    for told in [waiter.await.unwrap(), acquire(&service, 'c', once()).await] {
        let problem = told.problem("already_done");
        assert_eq!(
            (&problem["owner"], &problem["fence"], &problem["status"]),
            (&json!("a"), &fence, &json!(409))
        );
        let next_in_ms = problem["next_in_ms"].as_u64().unwrap();
        assert!((PERIOD_MS - 60_000..PERIOD_MS).contains(&next_in_ms), "{problem}");
        assert!(problem["done_ms_ago"].as_u64().unwrap() < 60_000, "{problem}");
    }
    assert_eq!(service.get("/v1/locks").await.ok()["locks"], json!([]));
    // An acquire without `once` is not affected, and does not complete a run.
    let grant = acquire(&service, 'd', json!({})).await.ok();
    let released = release(&service, 'd', json!({"done": true})).await.ok();
    assert_eq!(released, json!({"name": "x", "fence": grant["fence"], "released": true}));
    service.stop().await;
}

#[tokio::test]
async fn a_slow_run_is_reported_to_its_standby_and_to_that_standbys_retry() {
    let service = Service::start().await;
    // The standby joins before the run is granted, so it is within even the shortest period.
    acquire(&service, 'a', json!({})).await.ok();
    let request = |letter| json!({"token": token(letter), "owner": letter, "wait_ms": 60_000, "once": {"period_ms": 1}});
    let mut calls = Vec::new();
    for letter in ['b', 'c'] {
        let (addr, body) = (service.addr().to_owned(), request(letter));
        calls.push(tokio::spawn(async move { call(&addr, "POST", "/v1/locks/x/acquire", Some(body)).await }));
        until_lock(&service, "another waiter", |lock| lock["queue_length"] == calls.len()).await;
    }
    release(&service, 'a', json!({})).await.ok();
    let fence = calls.remove(0).await.unwrap().ok()["fence"].clone();
    until_lock(&service, "the end of the period", |lock| lock["holders"][0]["held_ms"] != 0).await;
    release(&service, 'b', json!({"done": true})).await.ok();
    for told in [calls.remove(0).await.unwrap(), service.post("/v1/locks/x/acquire", request('c')).await] {
        let problem = told.problem("already_done");
        assert_eq!(
            (&problem["owner"], &problem["fence"], &problem["next_in_ms"]),
            (&json!("b"), &fence, &json!(0))
        );
        assert!(problem["detail"].as_str().unwrap().contains("the next run is already due"), "{problem}");
    }
    service.post("/v1/locks/x/acquire", request('d')).await.ok();
    service.stop().await;
}

#[tokio::test]
async fn invalid_hold_options_are_refused_with_their_limits() {
    let service = Service::start().await;
    for (more, parts) in [
        (json!({"delay_ms": 300_001}), ["`delay_ms`", "300000 milliseconds"]),
        (json!({"delay_ms": "5s"}), ["`delay_ms`", "whole number"]),
        (json!({"min_hold_ms": 86_400_001}), ["`min_hold_ms`", "86400000"]),
        (json!({"min_hold_ms": 2_000, "max_hold_ms": 1_000}), ["`min_hold_ms`", "`max_hold_ms`"]),
        (json!({"max_hold_ms": 99}), ["`max_hold_ms`", "100"]),
        (json!({"once": {}}), ["`once.period_ms`", "missing"]),
        (json!({"once": 5}), ["`once`", "period_ms"]),
        (json!({"once": {"period_ms": 0}}), ["`once.period_ms`", "between 1 and 31622400000"]),
        (json!({"once": {"period_ms": 5_000, "more": 1}}), ["`once.more`", "period_ms"]),
    ] {
        let problem = acquire(&service, 'a', more).await.problem("invalid_argument");
        let detail = problem["detail"].as_str().unwrap();
        assert!(parts.iter().all(|part| detail.contains(part)), "{detail}");
    }
    let problem = release(&service, 'a', json!({"done": "yes"})).await.problem("invalid_argument");
    assert!(problem["detail"].as_str().unwrap().starts_with("`done` must be true or false"), "{problem}");
    service.stop().await;
}

#[tokio::test]
async fn hold_options_apply_to_elections_but_not_to_many_locks() {
    let service = Service::start().await;
    for field in ["delay_ms", "min_hold_ms", "max_hold_ms", "once"] {
        let problem = service.post("/v1/acquire", json!({(field): 1_000})).await.problem("invalid_argument");
        let detail = problem["detail"].as_str().unwrap();
        assert!(detail.starts_with(&format!("`{field}` is not a field")), "{detail}");
    }
    let asked =
        json!({"token": token('a'), "max_hold_ms": 60_000, "delay_ms": 5, "once": {"period_ms": 5_000}});
    let lead = service.post("/v1/elections/x/campaign", asked).await.ok();
    assert_eq!(lead["max_left_ms"], 60_000);
    let body = json!({"token": token('a'), "done": true});
    service.post("/v1/elections/x/resign", body).await.problem("invalid_argument");
    service.stop().await;
}

#[tokio::test]
async fn the_same_token_with_other_hold_options_is_a_conflict() {
    let service = Service::start().await;
    let asked = json!({"delay_ms": 5, "min_hold_ms": 6, "max_hold_ms": 60_000, "once": {"period_ms": 5_000}});
    acquire(&service, 'a', asked.clone()).await.ok();
    acquire(&service, 'a', asked).await.ok();
    acquire(&service, 'a', json!({"delay_ms": 5})).await.problem("token_conflict");
    service.stop().await;
}
