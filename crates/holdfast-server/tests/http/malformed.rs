//! Invalid requests are rejected immediately, with an error that identifies the field, and have no effect.

use std::time::Duration;

use futures_util::stream::{self, FuturesUnordered, StreamExt};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client::{Reply, Service, request, token};

const POSTS: [&str; 3] = ["/v1/locks/x/acquire", "/v1/locks/x/renew", "/v1/locks/x/release"];

fn post(path: &str, headers: &str, body: &str) -> String {
    let len = body.len();
    format!(
        "POST {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n{headers}Content-Length: {len}\r\n\r\n{body}"
    )
}

const JSON: &str = "Content-Type: application/json\r\n";

#[tokio::test]
async fn malformed_json_and_unknown_fields_are_refused_by_name() {
    let service = Service::start().await;
    let token = token('a');
    let bodies = [
        ("{", "`body`"),
        ("", "`body`"),
        ("[]", "`body`"),
        ("null", "`body`"),
        ("{}x", "`body`"),
        (&format!("{{\"token\":\"{token}\",\"nonsense\":1}}"), "`nonsense`"),
        (&format!("{{\"token\":\"{token}\",\"token\":\"{token}\"}}"), "`token`"),
        ("{\"token\":5}", "`token`"),
        ("{\"token\":\"short\"}", "`token`"),
        ("{\"token\":\"with a space in it\"}", "`token`"),
    ];
    for path in POSTS {
        for (body, field) in bodies {
            let reply = service.raw(post(path, JSON, body)).await;
            assert_eq!(reply.status, 400, "{path} {body}");
            let detail = reply.detail("invalid_argument");
            assert!(detail.starts_with(field), "{path} {body}: {detail}");
            assert!(!detail.contains("with a space") && !detail.contains(&token), "{detail}");
        }
    }
    for path in &POSTS[1..] {
        let unset = service.raw(post(path, JSON, "{\"token\":null}")).await;
        assert!(unset.detail("invalid_argument").starts_with("`token` is missing"));
        assert!(service.raw(post(path, JSON, "{}")).await.detail("invalid_argument").starts_with("`token`"));
        assert!(service.call("POST", path, None).await.detail("invalid_argument").starts_with("`body`"));
    }
    service.stop().await;
}

#[tokio::test]
async fn a_ttl_outside_its_limits_changes_no_lease() {
    let service = Service::start().await;
    service.post("/v1/locks/x/acquire", json!({"token": token('a')})).await.ok();
    let left_ms =
        async || service.get("/v1/locks/x").await.ok()["holders"][0]["expires_in_ms"].as_u64().unwrap();
    let before = left_ms().await;
    for ttl in ["0", "-1", "-20", "99", "86400001", "0.0004", "1e30", "\"\"", "\"30s\"", "[]", "true"] {
        let body = format!("{{\"token\":\"{}\",\"ttl_ms\":{ttl}}}", token('a'));
        for path in ["/v1/locks/x/renew", "/v1/locks/y/acquire"] {
            let reply = service.raw(post(path, JSON, &body)).await;
            assert_eq!(reply.status, 400, "{path} {ttl}");
            let detail = reply.detail("invalid_argument");
            for part in ["`ttl_ms`", "100", "86400000", "milliseconds"] {
                assert!(detail.contains(part), "{path} {ttl}: {detail}");
            }
        }
    }
    let lock = service.get("/v1/locks/x").await.ok();
    assert_eq!((&lock["state"], &lock["holders"][0]["ttl_ms"]), (&json!("held"), &json!(30_000)));
    assert!((1..=before).contains(&left_ms().await));
    assert_eq!(service.get("/v1/locks/y").await.ok()["state"], "free");
    // If `ttl_ms` is omitted, the current TTL is kept.
    let renewed = service.post("/v1/locks/x/renew", json!({"token": token('a')})).await.ok();
    assert_eq!(renewed["ttl_ms"], 30_000);
    service.stop().await;
}

#[tokio::test]
async fn the_other_fields_of_an_acquire_have_their_limits() {
    let service = Service::start().await;
    let refused = [
        (json!({"owner": ""}), "`owner`", "1 to 256 bytes"),
        (json!({"owner": "x".repeat(257)}), "`owner`", "256 bytes"),
        (json!({"owner": "a\nb"}), "`owner`", "control characters"),
        (json!({"wait_ms": 600_001}), "`wait_ms`", "600000 milliseconds"),
        (json!({"wait_ms": -1}), "`wait_ms`", "600000 milliseconds"),
        (json!({"metadata": {"x": "y".repeat(1_024)}}), "`metadata`", "1024 bytes"),
        (json!({"metadata": "x"}), "`metadata`", "JSON object"),
        (json!({"token": "x".repeat(15)}), "`token`", "16 to 128 characters"),
        (json!({"token": "x".repeat(129)}), "`token`", "16 to 128 characters"),
    ];
    for (body, field, limit) in refused {
        let detail = service.post("/v1/locks/x/acquire", body.clone()).await.detail("invalid_argument");
        assert!(detail.starts_with(field) && detail.contains(limit), "{body}: {detail}");
    }
    let full =
        json!({"owner": "o".repeat(256), "token": "t".repeat(128), "metadata": {"x": "y".repeat(1_016)}});
    service.post("/v1/locks/x/acquire", full).await.ok();
    service.stop().await;
}

#[tokio::test]
async fn a_content_type_other_than_json_is_refused() {
    let service = Service::start().await;
    let body = format!("{{\"token\":\"{}\"}}", token('a'));
    for path in POSTS {
        for headers in [
            "",
            "Content-Type: text/plain\r\n",
            "Content-Type: application/x-www-form-urlencoded\r\nSec-Fetch-Mode: no-cors\r\n",
            "Content-Type: application/json\r\nContent-Encoding: gzip\r\n",
        ] {
            let reply = service.raw(post(path, headers, &body)).await;
            assert_eq!(reply.status, 415, "{path} {headers}");
            reply.problem("unsupported_media_type");
        }
    }
    let headers = "Content-Type: Application/JSON; charset=utf-8\r\nContent-Encoding: identity\r\n";
    service.raw(post("/v1/locks/x/acquire", headers, &body)).await.ok();
    service.stop().await;
}

#[tokio::test]
async fn a_large_content_length_is_refused_before_the_body() {
    let service = Service::start().await;
    let head = "POST /v1/locks/x/acquire HTTP/1.1\r\nHost: test\r\nContent-Type: application/json\r\n\
                Content-Length: 100000000\r\n\r\n";
    let reply = service.raw(head).await;
    assert_eq!(reply.status, 413);
    assert!(reply.detail("too_large").contains("65536 bytes"));
    service.stop().await;
}

#[tokio::test]
async fn a_client_that_sends_100_megabytes_gets_the_refusal() {
    let service = Service::start().await;
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    let head = "POST /v1/locks/x/acquire HTTP/1.1\r\nHost: test\r\nContent-Type: application/json\r\n\
                Content-Length: 100000000\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let chunk = vec![b' '; 1_000_000];
    for _ in 0..100 {
        if stream.write_all(&chunk).await.is_err() {
            break;
        }
    }
    let mut bytes = Vec::new();
    let _ = stream.read_to_end(&mut bytes).await;
    Reply::parse(&bytes).problem("too_large");
    service.stop().await;
}

#[tokio::test]
async fn a_chunked_body_is_cut_at_the_limit() {
    let service = Service::start().await;
    let mut request = String::from(
        "POST /v1/locks/x/acquire HTTP/1.1\r\nHost: test\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Transfer-Encoding: chunked\r\n\r\n",
    );
    for _ in 0..17 {
        request += &format!("1000\r\n{}\r\n", " ".repeat(4096));
    }
    let reply = service.raw(request).await;
    assert_eq!(reply.status, 413);
    reply.problem("too_large");
    service.stop().await;
}

#[tokio::test]
async fn a_chunked_body_is_reassembled() {
    let service = Service::start().await;
    let body = format!("{{\"token\":\"{}\",\"owner\":\"in pieces\"}}", token('a'));
    let mut request = String::from(
        "POST /v1/locks/x/acquire HTTP/1.1\r\nHost: test\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Transfer-Encoding: chunked\r\n\r\n",
    );
    for byte in body.chars() {
        request += &format!("1\r\n{byte}\r\n");
    }
    assert_eq!(service.raw(request + "0\r\n\r\n").await.ok()["owner"], "in pieces");
    service.stop().await;
}

#[tokio::test]
async fn a_slow_body_times_out_and_blocks_no_other_call() {
    let service = Service::start().await;
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    stream
        .write_all(post("/v1/locks/x/acquire", JSON, "{}")[..].trim_end_matches('}').as_bytes())
        .await
        .unwrap();
    service.post("/v1/locks/x/acquire", json!({})).await.ok();
    assert!(stream.try_read(&mut [0]).is_err(), "the slow request is still open");
    let reply = tokio::time::timeout(Duration::from_secs(15), Reply::read(&mut stream)).await.unwrap();
    assert_eq!(reply.status, 408);
    reply.problem("request_timeout");
    service.stop().await;
}

#[tokio::test]
async fn a_wrong_method_is_refused_with_the_allow_header() {
    let service = Service::start().await;
    let body = || Some(json!({"token": token('a')}));
    for path in POSTS {
        for method in ["GET", "PUT", "DELETE", "PATCH", "HEAD", "FROBNICATE"] {
            let reply = service.call(method, path, if method == "DELETE" { body() } else { None }).await;
            assert_eq!(
                (reply.status, reply.header("allow")),
                (405, Some("POST, OPTIONS")),
                "{method} {path}"
            );
        }
    }
    for path in ["/v1/locks/x", "/v1/locks", "/v1/cluster", "/livez", "/readyz", "/metrics", "/openapi.json"]
    {
        for method in ["POST", "PUT", "DELETE", "PATCH", "TRACE"] {
            let reply = service.call(method, &format!("{path}?token=x"), body()).await;
            assert_eq!(
                (reply.status, reply.header("allow")),
                (405, Some("GET, HEAD, OPTIONS")),
                "{method} {path}"
            );
            reply.problem("method_not_allowed");
        }
    }
    service.stop().await;
}

#[tokio::test]
async fn head_and_options_responses_have_no_body() {
    let service = Service::start().await;
    let get = service.get("/v1/locks/x").await;
    let head = service.call("HEAD", "/v1/locks/x", None).await;
    assert_eq!((head.status, head.body.len()), (200, 0));
    assert_eq!(head.header("content-length").unwrap(), get.body.len().to_string());
    assert_eq!(head.header("content-type"), Some("application/json"));
    let options = service.call("OPTIONS", "/v1/locks/x/acquire", None).await;
    assert_eq!((options.status, options.header("allow")), (204, Some("POST, OPTIONS")));
    service.stop().await;
}

#[tokio::test]
async fn an_unknown_path_and_an_unknown_parameter_are_refused() {
    let service = Service::start().await;
    for path in ["/", "/v1", "/v2/locks", "/v1/locks.json", "//v1/locks", "/v1/cluster/", "/LIVEZ"] {
        let reply = service.get(path).await;
        assert_eq!(reply.status, 404, "{path}");
        reply.problem("not_found");
    }
    let parameters = [
        ("/v1/holds", "`owner` is missing"),
        ("/v1/locks?page=2", "`page`"),
        ("/v1/locks?limit=0", "`limit`"),
        ("/v1/locks?limit=1001", "`limit`"),
        ("/v1/locks?limit=ten", "`limit`"),
        ("/v1/locks?limit=1&limit=2", "`limit`"),
        ("/v1/locks?prefix=%ff", "`prefix`"),
        ("/v1/locks?consistency=none", "`consistency`"),
        ("/v1/locks/x?consistency=STALE", "`consistency`"),
        ("/v1/locks/x?limit=1", "`limit`"),
        ("/v1/locks?limit=%2B5", "`limit`"),
        ("/v1/locks/x?wait_ms=600001", "`wait_ms`"),
        ("/v1/sessions?after=07", "`after`"),
        ("/readyz?verbose=1", "`verbose`"),
        ("/readyz?format=xml", "`format`"),
        ("/livez?x", "`x`"),
    ];
    for (path, field) in parameters {
        let detail = service.get(path).await.detail("invalid_argument");
        assert!(detail.starts_with(field), "{path}: {detail}");
    }
    service.stop().await;
}

#[tokio::test]
async fn expect_100_continue_gets_an_interim_response() {
    let service = Service::start().await;
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    let head = "POST /v1/locks/x/acquire HTTP/1.1\r\nHost: test\r\nConnection: close\r\nExpect: 100-continue\r\n\
                Content-Type: application/json\r\nContent-Length: 2\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut go_on = [0; 25];
    stream.read_exact(&mut go_on).await.unwrap();
    assert_eq!(&go_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(b"{}").await.unwrap();
    Reply::read(&mut stream).await.ok();
    service.stop().await;
}

#[tokio::test]
async fn garbage_is_refused_with_an_http_status() {
    let service = Service::start().await;
    for bytes in [
        "GET /v1/locks/a b HTTP/1.1\r\nHost: test\r\n\r\n",
        "GET /v1/locks HTTP/1.1\r\nHost: test\r\nBad Header: x\r\n\r\n",
        "nonsense\r\n\r\n",
        "\r\n\r\n\0\0\0",
        "GET\r\n\r\n",
        "GET / HTTP/9.9\r\n\r\n",
        "{\"token\":1}\r\n\r\n",
        "POST /v1/locks/x/acquire HTTP/1.1\r\nHost: test\r\nContent-Length: -1\r\n\r\n",
    ] {
        let reply = service.raw(bytes).await;
        assert_eq!(reply.status, 400, "{bytes}");
    }
    let long = format!("GET /v1/locks HTTP/1.1\r\nHost: test\r\nX-Long: {}\r\n\r\n", "x".repeat(1_000_000));
    assert_eq!(service.raw(long).await.status, 431);
    service.post("/v1/locks/x/acquire", json!({})).await.ok();
    service.stop().await;
}

#[tokio::test]
async fn keep_alive_survives_a_refusal() {
    let service = Service::start().await;
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    let refused = "POST /v1/locks/x/acquire HTTP/1.1\r\nHost: test\r\nContent-Type: application/json\r\n\
                   Content-Length: 2\r\n\r\n[]";
    stream.write_all(refused.as_bytes()).await.unwrap();
    stream.write_all(request("GET", "/livez", None).as_bytes()).await.unwrap();
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).await.unwrap();
    let text = String::from_utf8(bytes).unwrap();
    assert!(text.starts_with("HTTP/1.1 400") && text.contains("HTTP/1.1 200"), "{text}");
    service.stop().await;
}

#[tokio::test]
async fn the_incomplete_bodies_of_one_http2_connection_are_bounded() {
    let service = Service::start().await;
    let client = reqwest::Client::builder().no_proxy().http2_prior_knowledge().build().unwrap();
    let url = format!("http://{}/v1/locks/x/acquire", service.addr());
    let post =
        |body: reqwest::Body| client.post(&url).header("content-type", "application/json").body(body).send();
    let large = format!("{{\"mode\":\"shared\"}}{}", " ".repeat(65_000));
    assert_eq!(post(large.clone().into()).await.unwrap().status(), 200); // Opens the connection.
    let endless = || stream::iter([std::io::Result::Ok(large.clone())]).chain(stream::pending());
    let requests: FuturesUnordered<_> =
        (0..100).map(|_| post(reqwest::Body::wrap_stream(endless()))).collect();
    let statuses: Vec<_> = requests.map(|response| response.unwrap().status().as_u16()).collect().await;
    // Requests whose bodies fit into the 4 MiB budget time out. The others are rejected.
    assert!(statuses.contains(&503) && statuses.contains(&408), "{statuses:?}");
    assert_eq!(post(large.into()).await.unwrap().status(), 200, "the budget is free again");
    service.stop().await;
}
