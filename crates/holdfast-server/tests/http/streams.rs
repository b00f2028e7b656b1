//! Streamed responses: clients can detect truncation and know where to resume.

use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client::{Service, token};

/// Reads until the received text contains `end`.
pub(crate) async fn read_until(stream: &mut TcpStream, end: &str) -> String {
    let mut read = Vec::new();
    while !String::from_utf8_lossy(&read).contains(end) {
        assert_ne!(stream.read_buf(&mut read).await.unwrap(), 0, "{}", String::from_utf8_lossy(&read));
    }
    String::from_utf8(read).unwrap()
}

async fn watch(service: &Service, headers: &str) -> TcpStream {
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    let request = format!("GET /v1/events HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

/// A browser reconnects with the last event id that it received.
#[tokio::test]
async fn an_event_stream_resumes_even_before_its_first_event() {
    let service = Service::start().await;
    service.post("/v1/locks/a/acquire", json!({"token": token('a')})).await.ok();
    let mut stream = watch(&service, "").await;
    let begun = read_until(&mut stream, "\nid: 1\n\n").await;
    assert!(!begun.contains("data:"), "{begun}");
    drop(stream);
    service.post("/v1/locks/b/acquire", json!({"token": token('b')})).await.ok();
    let mut again = watch(&service, "Last-Event-ID: 1\r\n").await;
    let told = read_until(&mut again, "\"name\":\"b\"").await;
    assert!(!told.contains("\"name\":\"a\""), "{told}");
    drop(again);
    service.stop().await;
}

#[tokio::test]
async fn a_backup_ends_with_its_last_chunk() {
    let service = Service::start().await;
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    stream
        .write_all(b"GET /v1/cluster/backup HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .await
        .unwrap();
    let mut all = Vec::new();
    tokio::time::timeout(Duration::from_secs(20), stream.read_to_end(&mut all)).await.unwrap().unwrap();
    assert!(all.ends_with(b"\r\n0\r\n\r\n"));
    service.stop().await;
}
