//! Structured logs and request ids.

use std::time::Duration;

use bytes::Bytes;
use holdfast_tests::{Attempt, Cluster, Node, PATIENCE, Setup, eventually, let_pass};
use hyper::Method;
use serde_json::{Value, json};

fn json_logs(nodes: usize, level: &str, args: &[&str]) -> Setup {
    let mut setup = Setup::nodes(nodes);
    setup.log_level = level.into();
    setup.args = ["--log-format", "json"].iter().chain(args).map(|arg| (*arg).to_owned()).collect();
    setup
}

/// Parses each line of the node's log as a JSON object.
fn lines(node: &Node) -> Vec<Value> {
    let log = node.log();
    let whole = log.rsplit_once('\n').map_or("", |(whole, _)| whole);
    let parsed = whole.lines().map(|line| (line, serde_json::from_str::<Value>(line)));
    parsed.map(|(line, value)| value.unwrap_or_else(|error| panic!("{error}: {line}"))).collect()
}

/// Waits for the log line with this request id.
async fn line_of(node: &Node, id: &str) -> Value {
    eventually(PATIENCE, &format!("request {id} is told of"), async || {
        lines(node).into_iter().find(|line| line["request_id"] == id)
    })
    .await
}

async fn call(cluster: &Cluster, node: u64, path: &str, id: &str, body: &Value, wait: Duration) -> u16 {
    let headers = [("content-type", "application/json"), ("x-request-id", id)];
    let body = Bytes::from(body.to_string());
    let response = cluster.client(node).send_with(Method::POST, path, &headers, body, wait).await.unwrap();
    assert_eq!(response.headers["x-request-id"], id);
    response.status
}

#[tokio::test(flavor = "multi_thread")]
async fn every_json_log_line_has_the_node_and_the_request_id() {
    let cluster = json_logs(3, "debug,openraft=info", &[]).start().await;
    let cluster_id = cluster.client(1).get("/v1/cluster").await.unwrap().ok().body["cluster_id"].clone();
    assert_eq!(call(&cluster, 2, "/v1/locks/db/acquire", "job 17/a", &json!({}), Duration::ZERO).await, 200);
    let line = line_of(cluster.node(2), "job 17/a").await;
    for (key, value) in [
        ("level", json!("DEBUG")),
        ("message", json!("request")),
        ("node_id", json!(2)),
        ("cluster_id", cluster_id),
        ("route", json!("/v1/locks/{name}/acquire")),
        ("name", json!("db")),
        ("status", json!(200)),
    ] {
        assert_eq!(line[key], value, "{line}");
    }
    // The log line of an operator's action has the same id.
    let fence = cluster.client(1).get("/v1/locks/db").await.unwrap().ok().body["holders"][0]["fence"].clone();
    let force = json!({"fence": fence, "reason": "it hangs", "by": "olga"});
    let path = "/v1/locks/db/force-release";
    assert_eq!(call(&cluster, 3, path, "op-1", &force, Duration::ZERO).await, 200);
    let line = line_of(cluster.node(3), "op-1").await;
    assert_eq!((line["level"].as_str(), line["by"].as_str()), (Some("WARN"), Some("olga")), "{line}");
    for node in cluster.nodes() {
        let lines = lines(node);
        assert!(lines.len() > 10, "it is as talkative as it was told to be");
        for line in lines {
            assert_eq!(line["node_id"], node.id(), "{line}");
            for key in ["timestamp", "level", "target", "message"] {
                assert!(line[key].is_string(), "{key}: {line}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_text_line_carries_the_id_of_its_request() {
    let cluster = Setup { log_level: "debug,openraft=error".into(), ..Setup::nodes(1) }.start().await;
    call(&cluster, 1, "/v1/locks/db/acquire", "job \"17\"", &json!({}), Duration::ZERO).await;
    let log = eventually(PATIENCE, "the request is told of", async || {
        let log = cluster.node(1).log();
        log.contains("acquire").then_some(log)
    })
    .await;
    let line = log.lines().find(|line| line.contains("/v1/locks/{name}/acquire")).unwrap();
    assert!(line.contains("DEBUG") && line.ends_with(r#"request_id="job \"17\"""#), "{line}");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_requests_are_logged_with_their_steps_but_waits_are_not() {
    const STUCK: Duration = Duration::from_millis(700);
    let cluster = json_logs(3, "debug,openraft=error", &["--slow-request", "400ms"]).start().await;
    let leader = cluster.leader().await;
    let node = cluster.node(leader);
    cluster.client(leader).acquire(&Attempt::at("held").ttl_ms(600_000)).await.unwrap().ok();
    // The request asks to wait for longer than the threshold.
    let wait = Duration::from_millis(900);
    let waits = json!({"wait_ms": 900});
    assert_eq!(call(&cluster, leader, "/v1/locks/held/acquire", "waits", &waits, wait).await, 409);
    let line = line_of(node, "waits").await;
    assert_eq!(
        (line["level"].as_str(), line["message"].as_str()),
        (Some("DEBUG"), Some("request")),
        "{line}"
    );
    assert!(line["waited_ms"].as_u64().unwrap() >= 800, "{line}");
    // Pause the followers, so that the entry cannot be committed.
    for id in cluster.others(leader) {
        cluster.node(id).pause();
    }
    let free = json!({});
    let stuck = call(&cluster, leader, "/v1/locks/free/acquire", "stuck", &free, Duration::ZERO);
    let resumed = async {
        let_pass(STUCK).await;
        for id in cluster.others(leader) {
            cluster.node(id).resume();
        }
    };
    tokio::join!(stuck, resumed);
    let line = line_of(node, "stuck").await;
    assert_eq!(
        (line["level"].as_str(), line["message"].as_str()),
        (Some("WARN"), Some("slow request")),
        "{line}"
    );
    assert!(line["work_ms"].as_u64().unwrap() >= 400, "{line}");
    assert!(line["spent_on"].is_string() && line["waited_for"].as_str() != Some("the lock"), "{line}");
    assert!(line.get("name").is_none(), "{line}");
}

#[tokio::test]
async fn a_node_with_an_unknown_log_level_starts_and_warns() {
    for level in ["loud", "error,loud"] {
        let cluster = json_logs(1, level, &[]).start().await;
        cluster.node(1).wait_for_log("`loud` is not a known level or module").await;
        assert_eq!(lines(cluster.node(1))[0]["level"], "WARN");
    }
}
