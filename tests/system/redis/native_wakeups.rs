//! Redis clients that sleep on a release signal get it when a native lock becomes free.

use std::time::Duration;

use holdfast_tests::{Attempt, Cluster, RedisConnection, new_token};
use serde_json::json;

use super::start;
use crate::storage::backups::queue_of;

const LONG_MS: u64 = 600_000;

/// Subscribes to Redisson's channel of a lock.
async fn subscribe(redis: &mut RedisConnection, lock: &str) {
    redis.ask(&format!("SUBSCRIBE redisson_lock__channel:{{{lock}}}")).await.has("subscribe");
}

async fn expect_signal(redis: &mut RedisConnection, lock: &str) {
    assert_eq!(redis.reply().await, format!("[message, redisson_lock__channel:{{{lock}}}, 0]").as_str());
}

/// Waits for two polls of the node, and asserts that they send the subscriber nothing else.
async fn expect_silence(cluster: &Cluster, redis: &mut RedisConnection) {
    for _ in 0..2 {
        let marker = Attempt::at(new_token());
        subscribe(redis, &marker.lock).await;
        cluster.retrying_client(0).acquire(&marker).await.ok();
        cluster.retrying_client(0).release(&marker).await.ok();
        expect_signal(redis, &marker.lock).await;
    }
}

#[tokio::test]
async fn a_sleeper_is_signalled_however_the_native_lock_becomes_free() {
    let cluster = start(1).await;
    let (http, mut redis) = (cluster.retrying_client(0), cluster.node(1).redis().await);
    for lock in ["expiry", "delay", "minimum", "session"] {
        subscribe(&mut redis, lock).await;
        let attempt = Attempt::at(lock);
        match lock {
            "expiry" => drop(http.acquire(&attempt.ttl_ms(300)).await.ok()),
            "delay" => drop(http.acquire(&attempt.ttl_ms(100).delay_ms(500)).await.ok()),
            "minimum" => {
                let attempt = attempt.ttl_ms(LONG_MS).min_hold_ms(500);
                http.acquire(&attempt).await.ok();
                http.release(&attempt).await.ok();
            }
            _ => {
                let token = new_token();
                let body = json!({"token": token, "ttl_ms": LONG_MS});
                let session = http.post("/v1/sessions", &body, Duration::ZERO).await.ok();
                let id = session.body["id"].as_str().unwrap();
                http.acquire(&attempt.in_session(id, &token)).await.ok();
                let path = format!("/v1/sessions/{id}/end");
                http.post(&path, &json!({"token": token}), Duration::ZERO).await.ok();
            }
        }
        expect_signal(&mut redis, lock).await;
        assert_eq!(cluster.node(1).redis().await.ask(&format!("SETNX {lock} t")).await, "1", "{lock}");
    }
}

#[tokio::test]
async fn a_sleeper_is_signalled_once_and_only_when_the_last_native_client_has_gone() {
    let cluster = start(1).await;
    let (http, mut redis) = (cluster.retrying_client(0), cluster.node(1).redis().await);
    let [first, other] = ["job", "other"].map(|lock| Attempt::at(lock).ttl_ms(LONG_MS));
    http.acquire(&first).await.ok();
    http.acquire(&other).await.ok();
    subscribe(&mut redis, "job").await;

    let second = Attempt::at("job").owner("second").ttl_ms(LONG_MS).wait_ms(LONG_MS);
    tokio::join!(async { http.acquire(&second).await.ok() }, async {
        queue_of(&cluster, "job", &["second"]).await;
        http.release(&first).await.ok();
    });
    expect_silence(&cluster, &mut redis).await;

    // A waiter for both locks keeps `job` reserved after its holder has gone, until it disconnects.
    let both = json!({"owner": "both", "locks": [{"name": "job"}, {"name": "other"}], "wait_ms": LONG_MS});
    tokio::select! {
        _ = http.post("/v1/acquire", &both, Duration::from_millis(LONG_MS)) => unreachable!("`other` is held"),
        () = async {
            queue_of(&cluster, "job", &["both"]).await;
            http.release(&second).await.ok();
            expect_silence(&cluster, &mut redis).await;
        } => {}
    }
    expect_signal(&mut redis, "job").await;
    expect_silence(&cluster, &mut redis).await;
}

#[tokio::test]
async fn a_lock_that_only_redis_clients_use_gets_no_signal_from_the_node() {
    let cluster = start(1).await;
    let (mut holder, mut redis) = (cluster.node(1).redis().await, cluster.node(1).redis().await);
    assert_eq!(holder.ask("SETNX job t").await, "1");
    assert_eq!(redis.ask("SETNX job u").await, "0");
    subscribe(&mut redis, "job").await;
    expect_silence(&cluster, &mut redis).await;
    assert_eq!(holder.ask("DEL job").await, "1");
    expect_silence(&cluster, &mut redis).await;
}
