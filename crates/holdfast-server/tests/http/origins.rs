//! Third-party pages cannot reach the API through a visitor's browser.

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::client::{Service, token};

/// Every operation that the service describes: method and path.
fn operations(description: &Value) -> Vec<(String, String)> {
    let mut operations = Vec::new();
    for (template, item) in description["paths"].as_object().unwrap() {
        let path = template.replace("{name}", "x").replace("{id}", "9");
        let others = item["x-additional-operations"].as_object().into_iter().flatten();
        let known = item.as_object().unwrap().iter().filter(|(method, _)| !method.starts_with("x-"));
        operations.extend(known.chain(others).map(|(method, _)| (method.to_uppercase(), path.clone())));
    }
    operations
}

/// Returns only the status, because some responses stream forever.
async fn status(service: &Service, method: &str, path: &str, headers: &str) -> u16 {
    let mut stream = TcpStream::connect(service.addr()).await.unwrap();
    let request =
        format!("{method} {path} HTTP/1.1\r\n{headers}Content-Length: 0\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).await.unwrap();
    line.split(' ').nth(1).unwrap_or_else(|| panic!("{method} {path}: {line:?}")).parse().unwrap()
}

#[tokio::test]
async fn every_route_rejects_a_foreign_origin_and_serves_non_browser_clients() {
    let service = Service::start().await;
    let host = service.addr().to_owned();
    let operations = operations(&service.get("/openapi.json").await.ok());
    assert!(operations.len() > 30 && operations.contains(&("UNLOCK".into(), "/v1/terraform/x".into())));
    for (method, path) in operations {
        for foreign in ["http://evil.example", "null", "http://127.0.0.1:1", "https://127.0.0.1"] {
            let headers = format!("Host: {host}\r\nOrigin: {foreign}\r\n");
            assert_eq!(status(&service, &method, &path, &headers).await, 403, "{method} {path} {foreign}");
        }
        for own in [String::new(), format!("Origin: http://{host}\r\n")] {
            let headers = format!("Host: {host}\r\n{own}");
            assert_ne!(status(&service, &method, &path, &headers).await, 403, "{method} {path} {own}");
        }
        // DNS rebinding: the page's host name now resolves to this machine.
        let rebound = "Host: evil.example\r\nOrigin: http://evil.example\r\n";
        assert_eq!(status(&service, &method, &path, rebound).await, 403, "{method} {path}");
        let read = "Host: evil.example\r\nAccept-Language: en\r\n";
        assert_eq!(status(&service, &method, &path, read).await == 403, method == "GET", "{method} {path}");
        assert_ne!(
            status(&service, &method, &path, "Host: locks.corp.example\r\n").await,
            403,
            "{method} {path}"
        );
    }
    service.stop().await;
}

#[tokio::test]
async fn a_foreign_origin_gets_the_reason_and_changes_nothing() {
    let service = Service::start().await;
    let request = "POST /v1/locks/x/acquire HTTP/1.1\r\nHost: localhost\r\nOrigin: http://evil.example\r\n\
                   Connection: close\r\n\r\n";
    let reply = service.raw(request).await;
    assert_eq!(reply.status, 403);
    assert!(reply.detail("foreign_origin").contains("page_hosts"));
    assert_eq!(service.get("/v1/locks/x").await.ok()["state"], "free");
    service.stop().await;
}

#[tokio::test]
async fn curl_needs_no_content_type_but_a_browser_form_is_refused() {
    let service = Service::start().await;
    let host = service.addr().to_owned();
    let body = json!({"token": token('a')}).to_string();
    let post = |more: &str, body: &str| {
        let len = body.len();
        format!(
            "POST /v1/locks/x/acquire HTTP/1.1\r\nHost: {host}\r\nContent-Type: application/x-www-form-urlencoded\r\n\
             {more}Content-Length: {len}\r\nConnection: close\r\n\r\n{body}"
        )
    };
    let of_page = service.raw(post(&format!("Origin: http://{host}\r\n"), &body)).await;
    of_page.problem("unsupported_media_type");
    service.raw(post("Sec-Fetch-Site: cross-site\r\n", "")).await.problem("unsupported_media_type");
    service.raw(post("", "token=x")).await.problem("unsupported_media_type");
    assert_eq!(service.get("/v1/locks/x").await.ok()["state"], "free");
    service.raw(post("", &body)).await.ok();
    service.stop().await;
}
