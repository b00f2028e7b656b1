//! Holdfast and Redis 8.8 give equal replies to seeded random commands, transactions and scripts.

mod blocking;
mod commands;
mod comparison;
mod scripts;

use std::net::SocketAddr;

use holdfast_tests::Setup;

use self::comparison::{Comparison, Connection};
use super::ask_until_served;
use super::real_redis::RealRedis;

/// Runs `compare` with three connections to each side. Holdfast's second one goes to another node.
async fn with_both_sides(protocol: &'static str, compare: fn(&mut Comparison)) {
    let cluster = Setup::nodes(3).with_redis().start().await;
    let leader = cluster.leader().await;
    let ours = [leader, cluster.others(leader)[0], leader].map(|id| cluster.node(id).redis_addr());
    compare_with_redis(ours, protocol, compare).await;
}

async fn compare_with_redis(ours: [SocketAddr; 3], protocol: &'static str, compare: fn(&mut Comparison)) {
    let Some(redis) = RealRedis::start().await else { return };
    let theirs = [redis.address; 3];
    let run = move || {
        compare(&mut Comparison::new(ours.map(Connection::open), theirs.map(Connection::open), protocol))
    };
    tokio::task::spawn_blocking(run).await.unwrap();
}

#[tokio::test]
async fn forwarded_commands_get_the_same_replies_as_in_redis() {
    for protocol in ["2", "3"] {
        let Some(old) = RealRedis::start().await else { return };
        let cluster = old.behind_a_node().start().await;
        ask_until_served(&mut cluster.node(1).redis().await, "GET ready").await;
        let compare = |comparison: &mut Comparison| {
            comparison.queues_unknown_commands = true;
            for seed in 80..85 {
                comparison.play(seed);
            }
        };
        compare_with_redis([cluster.node(1).redis_addr(); 3], protocol, compare).await;
    }
}

#[tokio::test]
async fn random_commands_and_scripts_get_the_same_replies_as_in_redis_with_resp2() {
    with_both_sides("2", |comparison| (0..40).for_each(|seed| comparison.play(seed))).await;
}

#[tokio::test]
async fn random_commands_and_scripts_get_the_same_replies_as_in_redis_with_resp3() {
    with_both_sides("3", |comparison| (40..80).for_each(|seed| comparison.play(seed))).await;
}

#[tokio::test]
async fn lua_converts_and_fails_as_in_redis() {
    with_both_sides("2", Comparison::run_probes).await;
    with_both_sides("3", Comparison::run_probes).await;
}

#[tokio::test]
async fn blocked_clients_are_served_as_in_redis() {
    with_both_sides("2", Comparison::run_waits).await;
}
