//! Any node serves any call; a node without a majority says so.

use std::time::{Duration, Instant};

use holdfast_server::{Listeners, Node, ServeConfig, ServeOptions};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client::{Service, addr_of, call, raw, token};

#[tokio::test]
async fn every_node_serves_every_request_with_the_same_responses() {
    let service = Service::start_nodes(3).await;
    for url in service.cluster.urls() {
        let addr = addr_of(url);
        let body = Some(json!({"token": token('a'), "owner": "alice"}));
        let grant = call(addr, "POST", "/v1/locks/x/acquire", body).await.ok();
        for other in service.cluster.urls() {
            let lock = call(addr_of(other), "GET", "/v1/locks/x", None).await.ok();
            assert_eq!(lock["holders"][0]["fence"], grant["fence"], "{other} after {url}");
        }
        call(addr, "POST", "/v1/locks/x/acquire", Some(json!({"token": token('b')}))).await.problem("held");
        call(addr, "POST", "/v1/locks/x/renew", Some(json!({"token": token('a')}))).await.ok();
        call(addr, "POST", "/v1/locks/x/renew", Some(json!({"token": "x"})))
            .await
            .problem("invalid_argument");
        let cluster = call(addr, "GET", "/v1/cluster", None).await.ok();
        assert_eq!(cluster["members"].as_array().unwrap().len(), 3);
        for (member, url) in cluster["members"].as_array().unwrap().iter().zip(service.cluster.urls()) {
            assert_eq!(member["client_url"], *url);
        }
    }
    service.cluster.shutdown().await.unwrap();
}

/// The configuration of a node whose two peers are unreachable.
fn lonely(directory: &TempDir) -> ServeConfig {
    let options = ServeOptions {
        node_id: Some(1),
        listen: Some("127.0.0.1:0".into()),
        peer_listen: Some("127.0.0.1:0".into()),
        data_dir: Some(directory.path().into()),
        initial_cluster: Some("1=127.0.0.1:1,2=127.0.0.1:2,3=127.0.0.1:3".into()),
        ..ServeOptions::default()
    };
    // Below the configurable minimum, to keep the test fast.
    ServeConfig { idle_timeout: Duration::from_secs(1), ..options.resolve().unwrap() }
}

/// Runs `look` against a node whose two peers are unreachable.
async fn with_lonely_node(look: impl AsyncFnOnce(&str)) {
    let directory = tempfile::tempdir().unwrap();
    let config = lonely(&directory);
    let listeners = Listeners::bind(&config).unwrap();
    let node = Node::start(config, listeners).await.unwrap();
    let addr = addr_of(node.client_url()).to_owned();
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let running = tokio::spawn(node.run(stopped));
    look(&addr).await;
    stop.send(true).unwrap();
    running.await.unwrap().unwrap();
}

/// HAProxy's default health check uses OPTIONS.
#[tokio::test]
async fn an_options_health_check_reports_readiness() {
    with_lonely_node(async |addr| {
        assert_eq!(call(addr, "OPTIONS", "/readyz", None).await.status, 503);
        assert_eq!(call(addr, "OPTIONS", "/livez", None).await.status, 204);
    })
    .await;
    let service = Service::start().await;
    assert_eq!(service.call("OPTIONS", "/readyz", None).await.status, 200);
    service.stop().await;
}

/// The types of the frames that an HTTP/2 client gets until the node closes the connection.
async fn frames_until_the_end(stream: &mut TcpStream) -> Vec<u8> {
    const HEAD_LEN: usize = 9;
    let (mut all, mut kinds) = (Vec::new(), Vec::new());
    stream.read_to_end(&mut all).await.unwrap();
    let mut rest = &all[..];
    while let Some(head) = rest.get(..HEAD_LEN) {
        kinds.push(head[3]);
        let len = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
        rest = &rest[HEAD_LEN + len..];
    }
    kinds
}

#[tokio::test]
async fn an_idle_http2_connection_gets_goaway() {
    const SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];
    const GOAWAY: u8 = 7;
    with_lonely_node(async |addr| {
        let mut stream = TcpStream::connect(addr).await.unwrap();
        stream.write_all(&[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", SETTINGS].concat()).await.unwrap();
        let ended = tokio::time::timeout(Duration::from_secs(30), frames_until_the_end(&mut stream)).await;
        let kinds = ended.expect("the connection ends");
        assert!(kinds.contains(&GOAWAY), "{kinds:?}");
    })
    .await;
}

/// An `EventSource` never reconnects after a 503 response.
#[tokio::test]
async fn an_event_source_is_told_to_retry_without_a_leader() {
    with_lonely_node(async |addr| {
        call(addr, "GET", "/v1/events", None).await.problem("no_leader");
        let of_browser = format!(
            "GET /v1/events HTTP/1.1\r\nHost: {addr}\r\nAccept: text/event-stream\r\nReferer: http://{addr}/\r\n\
             Connection: close\r\n\r\n"
        );
        let told = raw(addr, of_browser).await;
        assert_eq!((told.status, told.header("content-type")), (200, Some("text/event-stream")));
        assert_eq!(told.text(), "retry: 1000\n\n");
    })
    .await;
}

#[tokio::test]
async fn readyz_names_the_failed_check_with_503() {
    with_lonely_node(async |addr| {
        let reply = call(addr, "GET", "/readyz?verbose", None).await;
        assert_eq!((reply.status, reply.header("retry-after")), (503, Some("1")));
        assert_eq!(reply.header("content-type"), Some("text/plain; charset=utf-8"));
        let lines: Vec<_> = reply.text().lines().collect();
        for line in ["[+] running ok", "not ready"] {
            assert!(lines.contains(&line), "{lines:#?}");
        }
        for begins in [
            "[+] log ok: entries up to ",
            "[+] disk ok: ",
            "[-] leader: the cluster cannot start: node 2 does not respond at 127.0.0.1:2: ",
            "[-] recovery: the node is still catching up after startup; 0 of 0 entries applied",
        ] {
            assert!(lines.iter().any(|line| line.starts_with(begins)), "{begins}: {lines:#?}");
        }
        let problem = call(addr, "GET", "/readyz?verbose&format=json", None).await.problem("no_leader");
        let checks = problem["checks"].as_array().unwrap().iter();
        let missing: Vec<_> =
            checks.filter(|check| check["ok"] == false).map(|check| &check["name"]).collect();
        assert_eq!(missing, ["leader", "recovery"], "{problem}");
        assert_eq!(call(addr, "GET", "/readyz", None).await.problem("no_leader").get("checks"), None);
        let metrics = call(addr, "GET", "/metrics", None).await;
        for line in [
            "holdfast_ready 0\n",
            "holdfast_ready_check{check=\"leader\"} 0\n",
            "holdfast_ready_check{check=\"log\"} 1\n",
        ] {
            assert!(metrics.text().contains(line), "{line}\n{}", metrics.text());
        }
    })
    .await;
}

/// Returns the value of a series.
fn number(text: &str, series: &str) -> f64 {
    let line = text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("there is no {series} in\n{text}")).parse().unwrap()
}

#[tokio::test]
async fn leader_and_follower_each_measure_their_part_of_a_call() {
    let service = Service::start_nodes(3).await;
    let leader = service.get("/v1/cluster").await.ok()["leader_id"].as_u64().unwrap();
    let (follower, third) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let addr = |node: u64| addr_of(&service.cluster.urls()[usize::try_from(node).unwrap() - 1]).to_owned();
    let body = json!({"token": token('a')});
    call(&addr(follower), "POST", "/v1/locks/x/acquire", Some(body)).await.ok();
    call(&addr(follower), "GET", "/v1/locks/x", None).await.ok();
    let at_follower = call(&addr(follower), "GET", "/metrics", None).await;
    let at_leader = call(&addr(leader), "GET", "/metrics", None).await;
    for (series, node) in [
        ("holdfast_commands_forwarded_total{outcome=\"answered\"}".to_owned(), &at_follower),
        ("holdfast_command_duration_seconds_count{path=\"forward\"}".to_owned(), &at_follower),
        ("holdfast_read_index_duration_seconds_count".to_owned(), &at_follower),
        (format!("holdfast_peer_connections{{node=\"{leader}\"}}"), &at_follower),
        ("holdfast_log_append_duration_seconds_count".to_owned(), &at_follower),
        ("holdfast_log_sync_duration_seconds_count".to_owned(), &at_follower),
        ("holdfast_log_apply_duration_seconds_count".to_owned(), &at_follower),
        ("holdfast_command_duration_seconds_count{path=\"log\"}".to_owned(), &at_leader),
        ("holdfast_group_commands_count".to_owned(), &at_leader),
        ("holdfast_peer_sent_bytes_total{lane=\"consensus\"}".to_owned(), &at_leader),
        (format!("holdfast_peer_connects_total{{node=\"{third}\"}}"), &at_leader),
        (format!("holdfast_peer_round_trip_seconds_count{{node=\"{follower}\"}}"), &at_leader),
        ("holdfast_voters".to_owned(), &at_leader),
        ("holdfast_disk_size_bytes".to_owned(), &at_leader),
    ] {
        assert!(number(node.text(), &series) >= 1.0, "{series}\n{}", node.text());
    }
    let silence = format!("holdfast_follower_last_contact_seconds{{node=\"{follower}\"}}");
    assert!(number(at_leader.text(), &silence) < 5.0);
    assert!(!at_follower.text().contains("holdfast_follower_last_contact_seconds{"));
    service.stop().await;
}

#[tokio::test]
async fn a_node_without_a_quorum_is_alive_but_not_ready() {
    with_lonely_node(async |addr| {
        call(addr, "GET", "/livez", None).await.ok();
        let not_ready = call(addr, "GET", "/readyz", None).await;
        assert_eq!((not_ready.status, not_ready.header("retry-after")), (503, Some("1")));
        for (method, path) in [("POST", "/v1/locks/x/acquire"), ("GET", "/v1/locks/x"), ("GET", "/v1/locks")]
        {
            let begun = Instant::now();
            let reply = call(addr, method, path, None).await;
            assert!(begun.elapsed() < Duration::from_secs(5), "{path} took {:?}", begun.elapsed());
            assert_eq!((reply.status, reply.header("retry-after")), (503, Some("1")), "{path}");
            reply.problem("no_leader");
        }
        assert_eq!(call(addr, "GET", "/v1/cluster", None).await.ok()["leader_id"], json!(null));
    })
    .await;
}
