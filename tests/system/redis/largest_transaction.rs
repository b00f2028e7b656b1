//! The largest transaction must fit in a peer message and in a log entry, together with the rest of its batch.

use futures_util::future::join_all;
use holdfast_tests::{Cluster, Node};

use super::{ask_until_served, start};

/// Writes this many values of 65,400 bytes. The limit of 3 MiB leaves room for only 5 kB more than 48 of them.
fn write_values(count: usize) -> [String; 3] {
    let script = format!("for i = 1, {count} do redis.call('set', i, string.rep('v', 65400)) end return 1");
    ["EVAL".into(), script, "0".into()]
}

/// Commits the largest transaction through `node`, while other clients of that node fill batches.
pub(crate) async fn commit_among_full_batches(node: &Node) {
    let mut redis = node.redis().await;
    ask_until_served(&mut redis, "GET 1").await;
    redis.call(&write_values(49)).await.has("3145728 bytes");
    let value = "v".repeat(60_000);
    let fill = async |client: usize| {
        let mut redis = node.redis().await;
        for _ in 0..4 {
            assert_eq!(redis.call(&["SET", &format!("filler:{client}"), &value]).await, "OK");
        }
    };
    let largest = write_values(48);
    let (reply, _) = tokio::join!(redis.call(&largest), join_all((0..8).map(fill)));
    assert_eq!(reply, "1");
}

/// Checks that every node has the transaction.
pub(crate) async fn is_replicated(cluster: &Cluster) {
    cluster.ready().await;
    cluster.equal_digests(&cluster.ids()).await;
    for node in cluster.nodes() {
        assert_eq!(ask_until_served(&mut node.redis().await, "STRLEN 48").await, "65400");
    }
}

#[tokio::test]
async fn a_follower_forwards_the_largest_transaction_and_another_catches_up_with_it() {
    let cluster = start(3).await;
    let followers = cluster.others(cluster.leader().await);
    cluster.node(followers[0]).kill();
    commit_among_full_batches(cluster.node(followers[1])).await;
    cluster.node(followers[0]).start();
    is_replicated(&cluster).await;
}
