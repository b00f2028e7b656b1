//! Blocking pops. `oracle/blocking.rs` compares their edge cases with Redis.

use std::time::Duration;

use holdfast_tests::{PATIENCE, eventually, let_pass};

use super::{metric_becomes, start};

const BLOCKED: &str = "holdfast_redis_blocked_clients";

#[tokio::test]
async fn waiters_at_all_nodes_get_the_elements_in_the_order_of_their_arrival() {
    let cluster = start(3).await;
    let mut waiters = Vec::new();
    for (node, blocked) in [(3, 1), (1, 1), (2, 1), (1, 2), (3, 2), (2, 2)] {
        let mut waiter = cluster.node(node).redis().await;
        waiter.send(&["BLPOP other signal 0"]).await;
        metric_becomes(cluster.node(node), BLOCKED, blocked).await;
        let_pass(Duration::from_millis(2)).await; // Arrivals are ordered by the millisecond.
        waiters.push(waiter);
    }
    let mut pusher = cluster.node(1).redis().await;
    assert_eq!(pusher.ask("RPUSH signal 0").await, "1");
    assert_eq!(waiters[0].reply().await, "[signal, 0]");
    assert_eq!(pusher.ask("RPUSH signal 1 2 3 4 5 6").await, "6");
    for (at, waiter) in waiters.iter_mut().enumerate().skip(1) {
        assert_eq!(waiter.reply().await.to_string(), format!("[signal, {at}]"));
    }
    assert_eq!(pusher.ask("BLPOP signal 0.001").await, "[signal, 6]");
}

#[tokio::test]
async fn an_abandoned_blocking_pop_consumes_no_element() {
    let cluster = start(1).await;
    let (mut gone, mut redis) = (cluster.node(1).redis().await, cluster.node(1).redis().await);
    gone.send(&["BLPOP signal 0"]).await;
    metric_becomes(cluster.node(1), BLOCKED, 1).await;
    drop(gone);
    metric_becomes(cluster.node(1), BLOCKED, 0).await;
    assert_eq!(redis.pipeline(&["LPUSH signal 1", "BLPOP signal 0"]).await, "[1, [signal, 1]]");
}

#[tokio::test]
async fn a_wait_ends_with_null_and_then_the_next_command_runs() {
    let cluster = start(1).await;
    let mut redis = cluster.node(1).redis().await;
    assert_eq!(redis.pipeline(&["SET k v", "BLPOP signal 0.05", "GET k"]).await, "[OK, nil, v]");
    redis.ask("BLPOP k 0").await.has("-WRONGTYPE");
    assert_eq!(redis.ask("BLPOP signal -1").await, "-ERR timeout is negative");
}

#[tokio::test]
async fn a_waiter_whose_node_has_missed_a_signal_gets_null() {
    let cluster = start(3).await;
    let leader = cluster.leader().await;
    let paused = cluster.node(cluster.others(leader)[0]);
    let (mut waiter, mut holder) = (paused.redis().await, cluster.node(leader).redis().await);
    waiter.send(&["BLPOP signal 0"]).await;
    metric_becomes(paused, BLOCKED, 1).await;
    paused.pause();
    assert_eq!(holder.pipeline(&["LPUSH signal 1", "PEXPIRE signal 50"]).await, "[1, 1]");
    eventually(PATIENCE, "the signal expires", async || {
        (holder.ask("EXISTS signal").await == "0").then_some(())
    })
    .await;
    paused.resume();
    assert_eq!(waiter.reply().await, "nil");
}

#[tokio::test]
async fn an_earlier_waiter_at_a_frozen_node_keeps_no_element_from_a_later_one() {
    let cluster = start(3).await;
    let leader = cluster.leader().await;
    let paused = cluster.node(cluster.others(leader)[0]);
    let (mut earlier, mut later) = (paused.redis().await, cluster.node(leader).redis().await);
    earlier.send(&["BLPOP q 0"]).await;
    metric_becomes(paused, BLOCKED, 1).await;
    paused.pause();
    assert_eq!(later.pipeline(&["RPUSH q 1", "BLPOP q 0.1"]).await, "[1, [q, 1]]");
}

#[tokio::test]
async fn no_element_is_lost_to_a_wait_that_times_out() {
    let cluster = start(3).await;
    let (mut waiter, mut pusher) = (cluster.node(1).redis().await, cluster.node(2).redis().await);
    for timeout_ms in 1..40 {
        let pop = format!("BLPOP q 0.{timeout_ms:03}");
        let (popped, _) = tokio::join!(waiter.ask(&pop), pusher.ask("RPUSH q 1"));
        assert_eq!(pusher.ask("LPOP q").await, if popped == "nil" { "1" } else { "nil" });
    }
}
