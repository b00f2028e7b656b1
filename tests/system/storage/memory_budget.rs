//! A lock table that reaches its memory budget rejects new state, and keeps serving what it has.

use std::process::Command;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use holdfast_tests::{Attempt, Client, Cluster, PATIENCE, Response, Setup, eventually, holdfast, new_token};
use serde_json::{Value, json};

const HOUR_MS: u64 = 3_600_000;
const BUDGET: &str = "HOLDFAST_TABLE_MAX_MEMORY";
/// Grows the table, because it signals the next waiter.
const RELEASE: &str = "redis.call('lpush', KEYS[2], 1) return redis.call('del', KEYS[1])";

async fn start(cluster: &Cluster, budgets: [&str; 3]) {
    for (node, budget) in cluster.nodes().iter().zip(budgets) {
        node.start_with_variable(BUDGET, budget);
    }
    cluster.ready().await;
}

/// Retries only during an election, which a busy machine can cause.
async fn post(client: &Client, path: &str, body: &Value) -> Response {
    eventually(PATIENCE, path, async || {
        let response = client.post(path, body, Duration::ZERO).await.ok()?;
        (!matches!(response.code(), "no_leader" | "unknown_outcome")).then_some(response)
    })
    .await
}

/// Acquires new names until the node rejects them. Returns the successful requests and the rejection.
async fn leak(client: &Client) -> (Vec<Value>, Response) {
    let mut requests = Vec::new();
    loop {
        let token = new_token();
        let locks: Vec<_> =
            (0..16).map(|number| json!({"name": format!("leak/{token}/{number:0200}")})).collect();
        let request = json!({"locks": locks, "token": token, "owner": "leaker", "ttl_ms": HOUR_MS});
        let response = post(client, "/v1/acquire", &request).await;
        if !response.is_ok() {
            assert_eq!((response.status, response.code()), (503, "no_space"));
            return (requests, response);
        }
        requests.push(request);
        assert!(requests.len() < 1_000, "the budget is not enforced");
    }
}

async fn wait_for_metric(client: &Client, series: &str, value: f64) {
    eventually(PATIENCE, series, async || (client.metric(series).await? == value).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_table_serves_its_holders_survives_a_restart_and_recovers() {
    let cluster = Setup::nodes(3).make();
    start(&cluster, ["256KiB"; 3]).await;
    let (client, retrying) = (cluster.client(2), cluster.retrying_client(0));
    let (holder, waiter) =
        (Attempt::at("db").ttl_ms(HOUR_MS), Attempt::at("db").ttl_ms(HOUR_MS).wait_ms(120_000));
    let fence = retrying.acquire(&holder).await.ok().fence();
    let session = json!({"token": new_token(), "ttl_ms": HOUR_MS});
    post(&client, "/v1/sessions", &session).await.ok();

    let fill_and_release = async {
        wait_for_metric(&client, "holdfast_waiters", 1.0).await;
        let (leaked, _) = leak(&client).await;
        assert_eq!(post(&client, "/v1/sessions", &json!({"token": new_token()})).await.code(), "no_space");
        post(&client, "/v1/sessions", &session).await.ok();
        post(&client, "/v1/acquire", &leaked[0]).await.ok();
        assert_eq!(retrying.acquire(&holder).await.ok().fence(), fence);
        retrying.renew(&holder).await.ok();
        post(&client, "/v1/elections/db/proclaim", &json!({"token": holder.token, "value": "new"}))
            .await
            .ok();
        retrying.release(&holder).await.ok();
        leaked
    };
    let (granted, leaked) = tokio::join!(retrying.acquire(&waiter), fill_and_release);
    let fence = granted.ok().fence();

    cluster.kill_all();
    start(&cluster, ["200KiB"; 3]).await;
    assert_eq!(retrying.renew(&waiter).await.ok().fence(), fence);
    eventually(PATIENCE, "the cluster is degraded, but safe to restart", async || {
        let status = cluster.status(1).await?.0;
        let is_reported =
            status["health"].to_string().contains("new locks are rejected. Its largest part is `holds`");
        (is_reported && status["restart_blockers"] == json!([])).then_some(())
    })
    .await;
    let output = Command::new(holdfast())
        .args(["acquire", "new", "--timeout", "3s", "--endpoints", client.url()])
        .output()
        .unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(message.contains("low on memory") && !message.contains("disk"), "{message}");

    for request in leaked {
        post(&client, "/v1/release", &json!({"token": request["token"]})).await.ok();
    }
    retrying.acquire(&Attempt::at("new")).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_smallest_budget_applies_while_its_voter_responds() {
    let cluster = Setup::nodes(3).make();
    start(&cluster, ["off", "1GiB", "64KiB"]).await;
    let client = cluster.client(1);
    wait_for_metric(&client, "holdfast_table_bytes_max", 65_536.0).await;
    let (_, rejection) = leak(&client).await;
    let first_sentence = rejection.detail().split(". ").next().unwrap();
    assert!(first_sentence.contains("memory") && first_sentence.contains("node 3"), "{first_sentence}");
    let status = cluster.status(1).await.unwrap().0;
    assert!(
        status["table_bytes_max"] == 65_536 && status["table_bytes"].as_u64() >= Some(65_536),
        "{status}"
    );

    cluster.node(3).kill();
    wait_for_metric(&client, "holdfast_table_bytes_max", f64::from(1 << 30)).await;
    post(&client, "/v1/locks/new/acquire", &Attempt::at("new").body()).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cache_gets_a_warning_and_then_oom_while_redis_locks_are_renewed_and_released() {
    let args = vec!["--table-max-memory".into(), "100KiB".into()];
    let cluster = Setup { args, ..Setup::nodes(1) }.with_redis().start().await;
    let (client, mut redis) = (cluster.client(1), cluster.node(1).redis().await);
    let value = "v".repeat(34_000);
    assert_eq!(redis.ask("SET lock token NX PX 600000").await, "OK");
    for key in ["a", "b"] {
        assert_eq!(redis.call(&["SET", key, &value]).await, "OK");
    }
    wait_for_metric(&client, r#"holdfast_warning{about="table_memory"}"#, 1.0).await;
    assert_eq!(redis.call(&["SET", "c", &value]).await, "OK");
    wait_for_metric(&client, r#"holdfast_warning{about="table_full"}"#, 1.0).await;

    redis.ask("SET other token NX PX 600000").await.has("OOM");
    let replies =
        redis.pipeline(&["PEXPIRE lock 600000", "SET d 1", "SET lock longer-token XX PX 600000"]).await;
    assert_eq!(replies.parts()[0].number(), 1);
    replies.parts()[1].has("OOM This cluster is low on memory");
    assert_eq!(replies.parts()[2], "OK");
    assert_eq!(redis.call(&["EVAL", RELEASE, "2", "lock", "signal"]).await.number(), 1);
    assert_eq!(redis.ask("DEL a").await.number(), 1);
    assert_eq!(redis.ask("SET other token NX PX 600000").await, "OK");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cache_that_overwrites_its_keys_cannot_use_up_the_room_for_releases() {
    let args = vec!["--table-max-memory".into(), "100KiB".into()];
    let cluster = Setup { args, ..Setup::nodes(1) }.with_redis().start().await;
    let mut redis = cluster.node(1).redis().await;
    assert_eq!(redis.ask("SET lock token NX PX 600000").await, "OK");
    assert_eq!(redis.ask("SET permits 9").await, "OK");
    let keys: Vec<_> = (0..30).map(|number| format!("cache:{number}")).collect();
    for key in &keys {
        assert_eq!(redis.ask(&format!("SET {key} v NX PX 600000")).await, "OK");
    }

    let mut is_rejected = false;
    for (step, key) in (1..=15).flat_map(|step| keys.iter().map(move |key| (step, key))) {
        is_rejected = redis.call(&["SET", key, &"v".repeat(step * 3_000), "KEEPTTL"]).await != "OK";
        if is_rejected {
            break;
        }
    }
    assert!(is_rejected && cluster.client(1).metric("holdfast_table_bytes").await > Some(f64::from(1 << 20)));
    assert_eq!(redis.ask("INCR permits").await.number(), 10);
    assert_eq!(redis.call(&["EVAL", RELEASE, "2", "lock", "signal"]).await.number(), 1);
}

#[tokio::test]
async fn a_budget_that_cannot_fit_is_logged_and_does_not_affect_the_health() {
    let args = vec!["--table-max-memory".into(), "102400GiB".into()];
    let cluster = Setup { args, ..Setup::nodes(1) }.start().await;
    eventually(PATIENCE, "the warning", async || {
        cluster.node(1).log().contains("budget of 100.0 TiB does not fit").then_some(())
    })
    .await;
    assert!(cluster.node(1).log().contains("budget is 100.0 TiB, set by table_max_memory"));
    let status = cluster.status(1).await.unwrap().0;
    assert!(!status.to_string().contains("budget"), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn usage_counts_every_page_and_lists_all_owners_largest_first() {
    let cluster = Cluster::start(1).await;
    let client = &cluster.client(1);
    for pod in 1..=50 {
        let locks: Vec<_> = (0..pod).map(|number| json!({"name": format!("mail/{pod}/{number}")})).collect();
        let request =
            json!({"locks": locks, "token": new_token(), "owner": format!("pod-{pod}:7"), "ttl_ms": HOUR_MS});
        post(client, "/v1/acquire", &request).await.ok();
    }
    let open_session = |_| async move {
        post(client, "/v1/sessions", &json!({"token": new_token(), "owner": "web", "ttl_ms": HOUR_MS}))
            .await
            .ok();
    };
    stream::iter(0..1_001).for_each_concurrent(32, open_session).await;

    let output =
        Command::new(holdfast()).args(["usage", "--json", "--endpoints", client.url()]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "", "progress is shown only on a terminal");
    let usage: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(usage["total"], json!({"holds": 1_275, "waits": 0, "sessions": 1_001}));
    assert_eq!(usage["prefixes"], json!([{"prefix": "mail/", "holds": 1_275, "waits": 0}]));
    assert_eq!(usage["owner_words"][0], json!({"word": "pod", "holds": 1_275, "waits": 0, "sessions": 0}));
    assert_eq!([0, 1, 50].map(|at| usage["owners"][at]["owner"].clone()), ["web", "pod-50", "pod-1"]);
    assert_eq!(usage["owners"][0]["session_ids"].as_array().unwrap().len(), 1_001);
}
