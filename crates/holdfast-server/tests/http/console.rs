//! The files of the console, and the calls that exist for it.

use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::client::{Reply, Service, request};
use crate::streams::read_until;

async fn get(service: &Service, path: &str, headers: &str) -> Reply {
    service.raw(format!("GET {path} HTTP/1.1\r\nHost: box\r\n{headers}\r\nConnection: close\r\n\r\n")).await
}

#[tokio::test]
async fn only_browsers_are_redirected_to_the_console_which_has_a_strict_csp() {
    let service = Service::start().await;
    let redirect = get(&service, "/", "Accept: text/html,*/*;q=0.8").await;
    assert_eq!((redirect.status, redirect.header("location")), (302, Some("/ui")));
    for accept in ["Accept: */*", "Accept: application/json, text/html;q=0"] {
        get(&service, "/", accept).await.problem("not_found");
    }
    service.post("/", json!({})).await.problem("not_found");
    service.post("/ui", json!({})).await.problem("method_not_allowed");
    for (path, kind) in [
        ("/ui", "text/html"),
        ("/ui/page.js", "text/javascript"),
        ("/ui/js/views/table.js", "text/javascript"),
        ("/ui/page.css", "text/css"),
    ] {
        let file = get(&service, path, "Origin: http://box").await;
        assert!(file.header("content-type").unwrap().starts_with(kind), "{path}");
        let policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; base-uri 'none'; \
                      form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";
        assert_eq!(file.header("content-security-policy"), Some(policy));
        assert_eq!(file.header("x-content-type-options"), Some("nosniff"));
        assert_eq!(file.header("referrer-policy"), Some("no-referrer"));
        let foreign = get(&service, path, "Origin: http://other.example").await;
        assert_eq!((foreign.status, foreign.header("access-control-allow-origin")), (403, None));
    }
    service.stop().await;
}

#[tokio::test]
async fn a_ranking_is_current_filtered_and_not_paginated() {
    let service = Service::start().await;
    let mut tokens = Vec::new();
    for lock in ["a", "a1", "a2", "b"] {
        let grant = service.post(&format!("/v1/locks/{lock}/acquire"), json!({"ttl_ms": 600_000})).await.ok();
        tokens.push(grant["token"].clone());
    }
    let list = async |query: &str| {
        let list = service.get(&format!("/v1/locks?{query}")).await.ok();
        let names: Vec<_> = list["locks"].as_array().unwrap().iter().map(|lock| &lock["name"]).collect();
        json!([names, list["total"], list["next"]])
    };
    assert_eq!(list("order=held&prefix=a&limit=2").await, json!([["a", "a1"], 3, null]));
    assert_eq!(list("order=held&name=a").await, json!([["a"], 1, null]));
    assert_eq!(list("order=waiting").await, json!([[], 0, null]));
    service.post("/v1/locks/a/release", json!({"token": tokens[0]})).await.ok();
    assert_eq!(list("order=held&prefix=a").await, json!([["a1", "a2"], 2, null]));
    assert_eq!(list("name=a&limit=1").await, json!([[], null, null]));
    for (query, field) in [("order=age", "order"), ("name=", "name")] {
        assert!(service.get(&format!("/v1/locks?{query}")).await.detail("invalid_argument").contains(field));
    }
    service.stop().await;
}

#[tokio::test]
async fn cluster_events_have_no_id_and_are_opt_in() {
    let service = Service::start().await;
    let watch = async |path| {
        let mut stream = TcpStream::connect(service.addr()).await.unwrap();
        stream.write_all(request("GET", path, None).as_bytes()).await.unwrap();
        stream
    };
    let mut plain = watch("/v1/events?since=0").await;
    let mut all = watch("/v1/events?since=0&include=age,cluster").await;
    read_until(&mut all, "event: leader\ndata: {\"event\":\"leader\",\"node_id\":1,").await;
    read_until(&mut all, "event: status\ndata: ").await;
    service.post("/v1/locks/a/acquire", json!({})).await.ok();
    read_until(&mut all, "\"seq\":1,\"age_ms\":0,").await;
    let text = read_until(&mut plain, "\"metadata\":{}}").await;
    assert!(text.matches("data:").count() == 1 && !text.contains("age_ms"), "{text}");
    drop(plain);
    tokio::join!(service.stop(), async move { read_until(&mut all, "0\r\n\r\n").await });
}
