//! Holdfast and Redis 8.8 give equal answers to seeded random commands, transactions and scripts.

mod blocking;
mod commands;
mod comparison;
mod scripts;
mod wire;

use std::net::TcpStream;

use holdfast_tests::Setup;

use self::comparison::Comparison;
use self::wire::{Connection, RedisServer};

/// Runs `compare` with three connections to each side. Holdfast's second one goes to another node.
async fn with_both_sides(protocol: &'static str, compare: fn(&mut Comparison)) {
    let Some(redis) = RedisServer::start().await else { return };
    let cluster = Setup::nodes(3).with_redis().start().await;
    let leader = cluster.leader().await;
    let ours = [leader, cluster.others(leader)[0], leader]
        .map(|id| Connection::over_tcp(TcpStream::connect(cluster.node(id).redis_addr()).unwrap()));
    let theirs = [redis.connect(), redis.connect(), redis.connect()];
    tokio::task::spawn_blocking(move || compare(&mut Comparison::new(ours, theirs, protocol))).await.unwrap();
}

#[tokio::test]
async fn random_commands_and_scripts_get_the_answers_of_redis_in_resp2() {
    with_both_sides("2", |comparison| (0..40).for_each(|seed| comparison.play(seed))).await;
}

#[tokio::test]
async fn random_commands_and_scripts_get_the_answers_of_redis_in_resp3() {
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
