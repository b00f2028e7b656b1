//! Many clients on one key, through all nodes.

use futures_util::future::join_all;
use holdfast_tests::{Cluster, RedisConnection};

use super::{RELEASE, connect_to_each, log_length, metric_becomes, start};

const CLIENTS: u64 = 64;

/// Runs `client` on 64 connections, spread over three nodes.
async fn all_clients<T>(cluster: &Cluster, client: impl AsyncFn(RedisConnection) -> T) -> Vec<T> {
    join_all((0..CLIENTS).map(async |at| client(cluster.node(1 + at % 3).redis().await).await)).await
}

async fn all_count_with(command: &[&str]) {
    const ROUNDS: u64 = 5;
    let cluster = start(3).await;
    let drawn = all_clients(&cluster, async |mut redis| {
        let mut drawn = Vec::new();
        while drawn.len() < ROUNDS as usize {
            let reply = redis.call(command).await;
            // On a slow machine a command may miss its deadline. It must then have no effect.
            if !reply.to_string().starts_with("-LOADING") {
                drawn.push(reply.number().unsigned_abs());
            }
        }
        drawn
    });
    let mut drawn = drawn.await.concat();
    drawn.sort_unstable();
    assert_eq!(drawn, Vec::from_iter(1..=CLIENTS * ROUNDS));
    cluster.equal_digests(&cluster.ids()).await;
}

#[tokio::test]
async fn sixty_four_clients_that_increment_one_key_all_finish() {
    all_count_with(&["INCR", "n"]).await;
}

#[tokio::test]
async fn sixty_four_clients_that_run_one_script_on_one_key_all_finish() {
    let script = "local n = (redis.call('get', KEYS[1]) or 0) + 1 redis.call('set', KEYS[1], n) return n";
    all_count_with(&["EVAL", script, "1", "n"]).await;
}

#[tokio::test]
async fn one_of_many_acquires_with_the_same_value_wins_and_refusals_write_nothing() {
    let cluster = start(3).await;
    let take = async |mut redis: RedisConnection| redis.ask("SET job 1 NX").await.to_string();
    let mut replies = all_clients(&cluster, take).await;
    replies.sort();
    assert_eq!((&replies[0][..], &replies[1][..], &replies[63][..]), ("OK", "nil", "nil"));

    let (before, _) = cluster.settled().await;
    for _ in 0..5 {
        assert!(all_clients(&cluster, take).await.iter().all(|reply| reply == "nil"));
    }
    // Each node reports its count of refusals once a second.
    assert!(log_length(&cluster).await - before < 30);
}

#[tokio::test]
async fn a_write_is_visible_immediately_at_every_node() {
    let cluster = start(3).await;
    let mut nodes = connect_to_each(&cluster).await;
    for round in 0..30 {
        assert_eq!(nodes[round % 3].ask(&format!("SET job t{round} NX PX 60000")).await, "OK");
        assert_eq!(nodes[(round + 1) % 3].ask("GET job").await.to_string(), format!("t{round}"));
        assert_eq!(
            nodes[(round + 2) % 3].call(&["EVAL", RELEASE, "1", "job", &format!("t{round}")]).await,
            "1"
        );
    }
}

#[tokio::test]
async fn a_redlock_client_with_three_addresses_is_told_what_to_change() {
    let cluster = start(3).await;
    let [mut first, mut second, mut third] = connect_to_each(&cluster).await;
    let take = |lock: &str| format!("SET {lock} 0123456789abcdef0123 NX PX 60000");
    assert_eq!(first.pipeline(&[take("retried"), take("retried")]).await, "[OK, nil]");
    assert_eq!(first.ask(&take("retried")).await, "nil");
    assert_eq!(first.ask("SET constant 1 NX").await, "OK");
    assert_eq!(second.ask("SET constant 1 NX").await, "nil");
    for node in cluster.nodes() {
        metric_becomes(node, "holdfast_redis_redlock_takes_total", 0).await;
    }

    let take = take("job");
    let replies = tokio::join!(first.ask(&take), second.ask(&take), third.ask(&take));
    let loser = if replies.0 == "OK" { 2 } else { 1 };
    cluster.node(loser).wait_for_log("change its list of Redis servers to one address").await;
    assert!(!cluster.node(loser).log().contains("0123456789abcdef"));
}

#[tokio::test]
async fn concurrent_writers_of_one_key_share_log_entries() {
    let cluster = start(1).await;
    let mut crowd = Vec::new();
    for _ in 0..400 {
        crowd.push(cluster.node(1).redis().await);
    }
    let before = log_length(&cluster).await;
    let mut drawn = join_all(crowd.iter_mut().map(async |redis| redis.ask("INCR n").await.number())).await;
    drawn.sort_unstable();
    assert_eq!(drawn, Vec::from_iter(1..=400));
    assert!(log_length(&cluster).await - before < 200);
}
