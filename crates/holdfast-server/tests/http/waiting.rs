//! Clients that wait for a lock.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client::{Reply, Service, request, token};

/// Starts an acquire of the lock `x`, and waits until it is queued.
async fn join_queue(service: &Service, body: Value, length: u64) -> TcpStream {
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    stream.write_all(request("POST", "/v1/locks/x/acquire", Some(body)).as_bytes()).await.unwrap();
    until_queue_has(service, length).await;
    stream
}

async fn until_queue_has(service: &Service, length: u64) {
    until_queue_of(service, "x", length).await;
}

async fn until_queue_of(service: &Service, lock: &str, length: u64) {
    let reached = async {
        while service.get(&format!("/v1/locks/{lock}")).await.ok()["queue_length"] != length {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), reached).await.expect("the queue gets that long");
}

fn wait(letter: char) -> Value {
    json!({"token": token(letter), "owner": letter.to_string(), "wait_ms": 60_000})
}

#[tokio::test]
async fn a_release_grants_the_lock_to_the_first_waiter() {
    let service = Service::start().await;
    let held = service.post("/v1/locks/x/acquire", json!({"token": token('a')})).await.ok();
    let mut second = join_queue(&service, wait('b'), 1).await;
    let mut third = join_queue(&service, wait('c'), 2).await;
    let lock = service.get("/v1/locks/x").await.ok();
    assert_eq!((&lock["queue"][0]["owner"], &lock["queue"][1]["owner"]), (&json!("b"), &json!("c")));
    service.post("/v1/locks/x/release", json!({"token": token('a')})).await.ok();
    let granted = Reply::read(&mut second).await.ok();
    assert_eq!(granted["owner"], "b");
    assert!(granted["fence"].as_u64() > held["fence"].as_u64());
    service.post("/v1/locks/x/release", json!({"token": token('b')})).await.ok();
    assert_eq!(Reply::read(&mut third).await.ok()["owner"], "c");
    service.stop().await;
}

#[tokio::test]
async fn a_disconnected_waiter_leaves_the_queue() {
    let service = Service::start().await;
    service.post("/v1/locks/x/acquire", json!({"token": token('a')})).await.ok();
    let gone = join_queue(&service, wait('b'), 1).await;
    let mut stays = join_queue(&service, wait('c'), 2).await;
    drop(gone);
    until_queue_has(&service, 1).await;
    service.post("/v1/locks/x/release", json!({"token": token('a')})).await.ok();
    assert_eq!(Reply::read(&mut stays).await.ok()["owner"], "c");
    service.stop().await;
}

#[tokio::test]
async fn a_waiter_that_is_released_is_told_so_and_leaves_the_queue() {
    let service = Service::start().await;
    service.post("/v1/locks/x/acquire", json!({"token": token('a')})).await.ok();
    let mut waiter = join_queue(&service, wait('b'), 1).await;
    let released = service.post("/v1/locks/x/release", json!({"token": token('b')})).await.ok();
    assert_eq!(released, json!({"name": "x", "fence": null, "released": true}));
    Reply::read(&mut waiter).await.problem("lease_released");
    assert_eq!(service.get("/v1/locks/x").await.ok()["queue_length"], 0);
    service.stop().await;
}

#[tokio::test]
async fn waiters_do_not_need_a_thread_each() {
    let service = Service::start().await;
    service.post("/v1/locks/x/acquire", json!({"token": token('a')})).await.ok();
    let before = std::fs::read_dir("/proc/self/task").unwrap().count();
    let mut waiting = Vec::new();
    for n in 0..100 {
        let mut stream = TcpStream::connect(service.addr()).await.unwrap();
        let body = json!({"token": format!("{}-{n}", token('w')), "wait_ms": 60_000});
        stream.write_all(request("POST", "/v1/locks/x/acquire", Some(body)).as_bytes()).await.unwrap();
        waiting.push(stream);
    }
    until_queue_has(&service, 100).await;
    assert!(std::fs::read_dir("/proc/self/task").unwrap().count() <= before + 2);
    assert!(service.get("/metrics").await.text().contains("holdfast_local_waiters 100\n"));
    service.stop().await;
}

/// Returns all responses on a connection whose first request waits for the lock. `with` is pipelined with that request,
/// and `later` is sent while it waits. The last request must ask for the connection to be closed.
async fn responses_around_a_wait(head: &str, with: &str, later: &str) -> String {
    let service = Service::start().await;
    service.post("/v1/locks/x/acquire", json!({"token": token('a')})).await.ok();
    let body = wait('b').to_string();
    let len = body.len();
    let waits = format!("{head}Content-Type: application/json\r\nContent-Length: {len}\r\n\r\n{body}{with}");
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    stream.write_all(waits.as_bytes()).await.unwrap();
    until_queue_has(&service, 1).await;
    stream.write_all(later.as_bytes()).await.unwrap();
    service.post("/v1/locks/x/release", json!({"token": token('a')})).await.ok();
    let responses = all_responses(stream).await;
    service.stop().await;
    responses
}

/// Reads until the service closes the connection, which must happen well before the idle timeout.
async fn all_responses(mut stream: TcpStream) -> String {
    let mut responses = String::new();
    let read = tokio::time::timeout(Duration::from_secs(20), stream.read_to_string(&mut responses)).await;
    read.expect("the connection is closed").unwrap();
    responses
}

#[tokio::test]
async fn a_request_pipelined_behind_a_wait_is_served() {
    let head = "POST /v1/locks/x/acquire HTTP/1.1\r\nHost: test\r\n";
    let (next, last) = ("GET /livez HTTP/1.1\r\nHost: test\r\n\r\n", request("GET", "/v1/locks/x", None));
    for (with, later) in
        [(next, last.as_str()), ("", &format!("{next}{last}")), (&format!("{next}{last}"), "")]
    {
        let responses = responses_around_a_wait(head, with, later).await;
        let bodies: Vec<_> = responses.split("HTTP/1.1 200 OK\r\n").skip(1).collect();
        assert_eq!(bodies.len(), 3, "{responses}");
        for (body, sign) in bodies.iter().zip(["\"fence\"", "\"alive\"", "\"state\""]) {
            assert!(body.contains(sign), "{responses}");
        }
    }
}

#[tokio::test]
async fn connection_close_is_honoured_after_a_wait() {
    for head in [
        "POST /v1/locks/x/acquire HTTP/1.0\r\n",
        "POST /v1/locks/x/acquire HTTP/1.1\r\nHost: test\r\nConnection: TE, close\r\n",
    ] {
        let responses = responses_around_a_wait(head, "", "").await;
        assert!(responses.contains(" 200 OK\r\n") && responses.contains("\"owner\":\"b\""), "{responses}");
    }
}

#[tokio::test]
async fn content_length_with_transfer_encoding_closes_the_connection() {
    let service = Service::start().await;
    let chunked = |path: &str, body: &Value| {
        let (body, len) = (body.to_string(), body.to_string().len());
        format!(
            "POST {path} HTTP/1.1\r\nHost: test\r\nContent-Type: application/json\r\nContent-Length: {len}\r\n\
             Transfer-Encoding: chunked\r\n\r\n{len:x}\r\n{body}\r\n0\r\n\r\n"
        )
    };
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    let at_once = chunked("/v1/locks/x/acquire", &json!({"token": token('a')}));
    stream.write_all(at_once.as_bytes()).await.unwrap();
    assert_eq!(all_responses(stream).await.matches(" 200 OK\r\n").count(), 1);
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    stream.write_all(chunked("/v1/locks/x/acquire", &wait('b')).as_bytes()).await.unwrap();
    until_queue_has(&service, 1).await;
    service.post("/v1/locks/x/release", json!({"token": token('a')})).await.ok();
    let response = all_responses(stream).await;
    assert!(response.contains(" 200 OK\r\n") && response.contains("connection: close\r\n"), "{response}");
    service.stop().await;
}

#[tokio::test]
async fn a_long_pipeline_behind_two_waits_is_served_whole() {
    let service = Service::start().await;
    let mut sent = String::new();
    // Trailing whitespace is ignored, but makes the server read far ahead.
    for (lock, body, spaces) in [("x", wait('b'), 30_000), ("y", wait('b'), 0), ("z", json!({}), 30_000)] {
        service.post(&format!("/v1/locks/{lock}/acquire"), json!({"token": token('a')})).await.ok();
        let body = format!("{body}{}", " ".repeat(spaces));
        let connection = if lock == "z" { "close" } else { "keep-alive" };
        sent +=
            &format!("POST /v1/locks/{lock}/acquire HTTP/1.1\r\nHost: test\r\nConnection: {connection}\r\n");
        sent += &format!("Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    }
    service.post("/v1/locks/z/release", json!({"token": token('a')})).await.ok();
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    stream.write_all(sent.as_bytes()).await.unwrap();
    for lock in ["x", "y"] {
        until_queue_of(&service, lock, 1).await;
        service.post(&format!("/v1/locks/{lock}/release"), json!({"token": token('a')})).await.ok();
    }
    let responses = all_responses(stream).await;
    assert_eq!(responses.matches("HTTP/1.1 200 OK\r\n").count(), 3, "{responses}");
    service.stop().await;
}
