//! A key of database 0 and the lock of its name exclude each other.

use std::time::Duration;

use holdfast_tests::Attempt;
use serde_json::json;

use super::{RELEASE, metric_becomes, start};
use crate::storage::backups::queue_of;

#[tokio::test]
async fn no_redis_command_ends_a_hold_that_was_taken_over_http() {
    let cluster = start(3).await;
    let attempt = Attempt::at("job").ttl_ms(60_000);
    let fence = cluster.retrying_client(0).acquire(&attempt).await.ok().fence();
    let mut redis = cluster.node(2).redis().await;
    assert_eq!(redis.pipeline(&["SET job t NX", "EXISTS job"]).await, "[nil, 1]");
    assert!((1..=60_000).contains(&redis.ask("PTTL job").await.number()));
    assert_eq!(redis.call(&["EVAL", RELEASE, "1", "job", &attempt.token]).await, "0");
    redis.pipeline(&["DEL job", "SET job t", "PEXPIRE job 1", "GETDEL job"]).await;
    assert_eq!(cluster.retrying_client(2).lock("job").await.ok().held_fence(), Some(fence));
    assert_eq!(redis.pipeline(&["SELECT 1", "SET job t NX", "SELECT 0"]).await, "[OK, OK, OK]");

    cluster.retrying_client(0).release(&attempt).await.ok();
    assert_eq!(redis.ask("SET job t NX").await, "OK");
}

#[tokio::test]
async fn a_take_is_a_hold_with_a_fence_and_its_http_waiter_comes_before_any_poller() {
    let cluster = start(3).await;
    let (http, mut redis) = (cluster.retrying_client(0), cluster.node(2).redis().await);
    assert_eq!(redis.pipeline(&["CLIENT SETNAME worker-1", "SET job t NX PX 60000"]).await, "[OK, OK]");
    let lock = http.lock("job").await.ok();
    assert_eq!(lock.body["holders"][0]["owner"], "worker-1");
    assert_eq!(http.acquire(&Attempt::at("job")).await.code(), "held");
    assert_eq!(redis.ask("SET job u NX").await, "nil");
    for outcome in ["granted", "held"] {
        let series = format!(r#"holdfast_lock_acquires_total{{group="other",outcome="{outcome}"}}"#);
        metric_becomes(cluster.node(2), &series, 1).await;
    }

    let waiter = Attempt::at("job").owner("bob").ttl_ms(60_000).wait_ms(60_000);
    let release = async {
        queue_of(&cluster, "job", &["bob"]).await;
        redis.pipeline(&["DEL job", "SET job u NX"]).await
    };
    let (granted, replies) = tokio::join!(http.acquire(&waiter), release);
    assert_eq!(replies, "[1, nil]");
    assert!(Some(granted.ok().fence()) > lock.held_fence());
}

#[tokio::test]
async fn an_operator_ends_a_take() {
    let cluster = start(1).await;
    let (http, mut redis) = (cluster.retrying_client(0), cluster.node(1).redis().await);
    assert_eq!(redis.ask("SETNX job t").await, "1");
    let body = json!({"fence": http.lock("job").await.ok().held_fence(), "reason": "stuck"});
    http.post("/v1/locks/job/force-release", &body, Duration::ZERO).await.ok();
    assert_eq!(redis.ask("GET job").await, "nil");
}
