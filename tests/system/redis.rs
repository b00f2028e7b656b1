//! The Redis port and the Sentinel port, on real nodes.

mod blocking;
mod budgets;
mod connection;
mod contention;
mod deadlines;
mod failures;
mod fences;
mod isolation;
mod keys_and_native_locks;
pub(crate) mod largest_transaction;
mod limits;
mod native_wakeups;
mod oracle;
mod permissions;
mod pubsub;
pub(crate) mod real_redis;
mod scripts;
mod sentinel;
mod shutdown;
mod transactions;
mod upstream;
mod upstream_password;

use holdfast_tests::{Cluster, Node, PATIENCE, RedisConnection, RedisReply, Setup, eventually};

/// Deletes a key if it has this value.
const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

async fn start(nodes: usize) -> Cluster {
    Setup::nodes(nodes).with_redis().start().await
}

/// One connection to each of three nodes.
async fn connect_to_each(cluster: &Cluster) -> [RedisConnection; 3] {
    [cluster.node(1).redis().await, cluster.node(2).redis().await, cluster.node(3).redis().await]
}

/// Retries a command while the reply is `LOADING`, as clients do.
pub(crate) async fn ask_until_served(connection: &mut RedisConnection, command: &str) -> RedisReply {
    eventually(PATIENCE, command, async || {
        Some(connection.ask(command).await).filter(|reply| !reply.to_string().starts_with("-LOADING"))
    })
    .await
}

async fn metric_becomes(node: &Node, series: &str, value: u32) {
    let what = format!("{series} is {value} at node {}", node.id());
    eventually(PATIENCE, &what, async || {
        (node.client().metric(series).await? == f64::from(value)).then_some(())
    })
    .await;
}

/// Kills all other nodes.
async fn lose_quorum(cluster: &Cluster, last: u64) {
    cluster.others(last).into_iter().for_each(|other| cluster.node(other).kill());
    let is_alone = async || (!cluster.node(last).is_ready().await).then_some(());
    eventually(PATIENCE, "the node has no leader", is_alone).await;
}

/// The length of the leader's log.
async fn log_length(cluster: &Cluster) -> u64 {
    cluster.equal_digests(&cluster.ids()).await.0
}
