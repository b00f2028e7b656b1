//! Operational and monitoring endpoints.

use serde_json::json;

use crate::client::{Service, token};

#[tokio::test]
async fn a_leader_passes_livez_and_readyz() {
    let service = Service::start().await;
    assert_eq!(service.get("/livez").await.ok(), json!({"status": "alive"}));
    assert_eq!(service.get("/readyz").await.ok(), json!({"status": "ready"}));
    service.stop().await;
}

#[tokio::test]
async fn readyz_lists_its_checks_as_text_or_json() {
    let service = Service::start().await;
    for path in ["/readyz?verbose", "/readyz?verbose=true&format=text", "/readyz?format=text"] {
        let reply = service.get(path).await;
        assert_eq!((reply.status, reply.header("content-type")), (200, Some("text/plain; charset=utf-8")));
        let text = reply.text();
        assert!(
            text.contains("\n[+] leader ok: this node is the leader in term ") && text.ends_with("\nready\n"),
            "{text}"
        );
        assert!(!text.contains("[-]"), "{text}");
    }
    let asked = service.get("/readyz?verbose&format=json").await.ok();
    let request =
        "GET /readyz?verbose HTTP/1.1\r\nHost: test\r\nConnection: close\r\nAccept: application/json\r\n\r\n";
    let accepted = service.raw(request).await.ok();
    for response in [asked, accepted] {
        let checks = response["checks"].as_array().unwrap();
        let names: Vec<_> = checks.iter().map(|check| &check["name"]).collect();
        assert_eq!(names, ["running", "membership", "log", "disk", "leader", "recovery", "diverged"]);
        assert!(checks.iter().all(|check| check["ok"] == true), "{response}");
        assert_eq!(response["status"], "ready");
        assert!(response["warnings"].is_array());
    }
    assert_eq!(service.get("/readyz?format=json").await.ok(), json!({"status": "ready"}));
    for path in ["/readyz?verbose=1", "/readyz?verbose&format=xml", "/readyz?quiet"] {
        service.get(path).await.detail("invalid_argument");
    }
    service.stop().await;
}

#[tokio::test]
async fn the_cluster_shows_its_one_member() {
    let service = Service::start().await;
    let cluster = service.get("/v1/cluster").await.ok();
    assert_eq!((&cluster["node_id"], &cluster["leader_id"]), (&json!(1), &json!(1)));
    assert_eq!(cluster["cluster_id"].as_str().unwrap().len(), 32);
    let member = &cluster["members"][0];
    assert_eq!(
        (&member["id"], &member["role"], &member["voter"]),
        (&json!(1), &json!("leader"), &json!(true))
    );
    assert_eq!(member["client_url"], service.cluster.urls()[0]);
    assert!(member["applied_index"].as_u64().unwrap() > 0);
    service.stop().await;
}

#[tokio::test]
async fn metrics_count_requests_and_name_no_lock() {
    let service = Service::start().await;
    service.post("/v1/locks/precious/acquire", json!({"token": token('a')})).await.ok();
    service.post("/v1/locks/precious/acquire", json!({"token": token('b')})).await.problem("held");
    let metrics = service.get("/metrics").await;
    assert_eq!(metrics.header("content-type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    let text = metrics.text();
    for line in [
        "holdfast_http_requests_total{route=\"/v1/locks/{name}/acquire\",status=\"200\",code=\"ok\"} 1\n",
        "holdfast_http_requests_total{route=\"/v1/locks/{name}/acquire\",status=\"409\",code=\"held\"} 1\n",
        "holdfast_http_requests_in_flight 1\n",
        "holdfast_ready 1\n",
        "holdfast_is_leader 1\n",
        "holdfast_locks_held 1\n",
        "holdfast_grants_total 1\n",
    ] {
        assert!(text.contains(line), "{line}\n{text}");
    }
    assert!(!text.contains("precious"));
    service.stop().await;
}

#[tokio::test]
async fn a_request_id_is_echoed_or_generated() {
    let service = Service::start().await;
    let with_id =
        "GET /v1/nowhere HTTP/1.1\r\nHost: test\r\nConnection: close\r\nX-Request-Id: job 17\r\n\r\n";
    let reply = service.raw(with_id).await;
    assert_eq!(reply.header("x-request-id"), Some("job 17"));
    assert_eq!(reply.problem("not_found")["request_id"], "job 17");
    let (first, second) = (service.get("/livez").await, service.get("/livez").await);
    assert_ne!(first.header("x-request-id").unwrap(), second.header("x-request-id").unwrap());
    service.stop().await;
}

#[tokio::test]
async fn a_stale_read_is_marked() {
    let service = Service::start().await;
    service.post("/v1/locks/x/acquire", json!({"token": token('a')})).await.ok();
    for path in ["/v1/locks/x", "/v1/locks"] {
        let stale = service.get(&format!("{path}?consistency=stale")).await.ok();
        assert_eq!(stale["stale"], true, "{path}");
        let fresh = service.get(&format!("{path}?consistency=linearizable")).await.ok();
        assert_eq!(fresh.get("stale"), None, "{path}");
    }
    service.stop().await;
}

#[tokio::test]
async fn the_digest_changes_with_the_state() {
    let service = Service::start().await;
    let before = service.get("/debug/digest").await.ok();
    service.post("/v1/locks/x/acquire", json!({"token": token('a')})).await.ok();
    let after = service.get("/debug/digest").await.ok();
    assert!(after["applied_index"].as_u64() > before["applied_index"].as_u64());
    assert_ne!(after["digest"], before["digest"]);
    assert_eq!(after["digest"].as_str().unwrap().len(), 16);
    service.stop().await;
}

#[tokio::test]
async fn the_openapi_document_is_served() {
    let service = Service::start().await;
    let api = service.get("/openapi.json").await.ok();
    assert!(api["openapi"].as_str().unwrap().starts_with("3.1"));
    assert!(api["paths"]["/v1/locks/{name}/acquire"]["post"].is_object());
    service.stop().await;
}

#[tokio::test]
async fn an_oversized_body_is_refused_over_http2() {
    let service = Service::start().await;
    let client = reqwest::Client::builder().http2_prior_knowledge().build().unwrap();
    let url = format!("http://{}/v1/locks/x/acquire", service.addr());
    let body = vec![b' '; 3 << 20];
    let response =
        client.post(url).header("content-type", "application/json").body(body).send().await.unwrap();
    assert_eq!(response.status(), 413);
    assert!(response.text().await.unwrap().contains("too_large"));
    service.stop().await;
}

#[tokio::test]
async fn http2_works_with_prior_knowledge() {
    let service = Service::start().await;
    let client = reqwest::Client::builder().http2_prior_knowledge().build().unwrap();
    let url = format!("{}/v1/locks/x/acquire", service.cluster.urls()[0]);
    let response = client.post(&url).json(&json!({"token": token('a')})).send().await.unwrap();
    assert_eq!((response.version(), response.status().as_u16()), (reqwest::Version::HTTP_2, 200));
    let grant: serde_json::Value = response.json().await.unwrap();
    assert_eq!(grant["name"], "x");
    let busy = client.post(&url).json(&json!({"token": token('b')})).send().await.unwrap();
    assert_eq!(busy.status().as_u16(), 409);
    let head = client.head(format!("{}/livez", service.cluster.urls()[0])).send().await.unwrap();
    assert_eq!(head.status().as_u16(), 200);
    // The grant was delivered: the lock is still held.
    let lock: serde_json::Value =
        client.get(url.trim_end_matches("/acquire")).send().await.unwrap().json().await.unwrap();
    assert_eq!(lock["state"], "held");
    service.stop().await;
}
