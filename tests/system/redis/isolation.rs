//! A renewal gets through, or is sent to another node, whatever other clients and members do.

use futures_util::future::join_all;
use holdfast_tests::{Attempt, PATIENCE, RedisConnection, Setup, eventually, new_token};
use serde_json::json;
use tokio::task::JoinSet;

use super::{metric_becomes, start};

const HEAVY: &str = "holdfast_redis_heavy_commands_total";
const KEYS: usize = 300;

/// Runs a command on many keys in one transaction, which the node classifies as heavy.
async fn on_all_keys(redis: &mut RedisConnection, command: &str, expected: &str) {
    let commands: Vec<_> = (0..KEYS).map(|at| command.replace('#', &at.to_string())).collect();
    redis.ask("MULTI").await;
    redis.pipeline(&commands).await;
    assert_eq!(redis.ask("EXEC").await, format!("[{}]", [expected; KEYS].join(", ")).as_str());
}

#[tokio::test]
async fn large_renewals_overtake_heavy_commands_that_are_waiting_for_a_frozen_member() {
    const CONNECTIONS: u32 = 60;
    let setup = Setup { args: vec!["--election-timeout=2s".into()], ..Setup::nodes(3) };
    let cluster = setup.with_redis().start().await;
    let node = cluster.node(cluster.leader().await);
    let mut holder = node.redis().await;
    on_all_keys(&mut holder, "SET lock:of-report:# t NX PX 600000", "OK").await;
    cluster.node(cluster.others(node.id())[0]).pause();
    let mut listers = join_all((0..CONNECTIONS).map(|_| node.redis())).await;
    for lister in &mut listers {
        lister.send(&["PUBSUB CHANNELS"]).await;
    }
    metric_becomes(node, HEAVY, 1 + CONNECTIONS).await;
    on_all_keys(&mut holder, "PEXPIRE lock:of-report:# 600000", "1").await;
    metric_becomes(node, HEAVY, 2 + CONNECTIONS).await;

    let replies = join_all(listers.iter_mut().map(RedisConnection::reply)).await;
    let count = |words| replies.iter().filter(|reply| reply.to_string().contains(words)).count() as u32;
    let overloaded = count("-LOADING This node is overloaded");
    // Each "cannot be counted" reply took a one-second wait for the member. If the commands ran sequentially, only four
    // would have started before the deadline.
    assert!(count("cannot be counted") > 4 && overloaded > 0, "{replies:?}");
    metric_becomes(node, r#"holdfast_overload_refusals_total{queue="heavy_commands"}"#, overloaded).await;
}

#[tokio::test]
async fn a_transaction_on_a_lock_may_have_large_replies_and_writes_once() {
    let cluster = start(1).await;
    let mut redis = cluster.node(1).redis().await;
    let large = "x".repeat(60_000);
    redis.call(&["SET", "lock", &large, "NX"]).await;
    redis.pipeline(&["MULTI", "INCR n", "GET lock", "GET lock", "GET lock"]).await;
    assert_eq!(redis.ask("EXEC").await.parts(), ["1", &large, &large, &large]);
    assert_eq!(redis.ask("GET n").await, "1");
}

#[tokio::test]
async fn the_waits_of_a_dead_client_end_in_small_batches() {
    const WAITS: usize = 150;
    let cluster = start(1).await;
    let client = cluster.client(1);
    let name = |at| format!("{}{at}", "a".repeat(250));
    client.acquire(&Attempt::at(name(0)).ttl_ms(600_000)).await.unwrap().ok();
    let queue_becomes = async |len| {
        let has_len = async || (client.lock(&name(0)).await.ok()?.body["queue_length"] == len).then_some(());
        eventually(PATIENCE, &format!("{len} wait"), has_len).await;
    };
    let locks: Vec<_> = (0..64).map(|at| json!({"name": name(at)})).collect();
    let mut program = JoinSet::new();
    for _ in 0..WAITS {
        let body = json!({"token": new_token(), "ttl_ms": 600_000, "wait_ms": 600_000, "locks": locks});
        let client = client.clone();
        program.spawn(async move {
            while client.post("/v1/acquire", &body, PATIENCE).await.unwrap().has_no_outcome() {}
        });
    }
    queue_becomes(WAITS).await;
    program.shutdown().await;
    queue_becomes(0).await;
    let entries = client.metric("holdfast_group_commands_count").await.unwrap();
    assert!(client.metric(r#"holdfast_group_commands_bucket{le="64"}"#).await.unwrap() >= entries);
}

#[tokio::test]
async fn a_restarted_node_rejects_renewals_until_it_has_caught_up() {
    let cluster = start(2).await;
    cluster.kill_all();
    let node = cluster.node(1);
    node.start();
    node.alive(PATIENCE).await;
    node.redis().await.ask("PEXPIRE lock 1000").await.has("-LOADING This node has restarted");
    let response = node.client().renew(&Attempt::at("lock")).await.unwrap();
    assert_eq!(response.code(), "no_leader");
    assert!(response.detail().starts_with("This node has restarted"), "{}", response.detail());
}
