//! Pub/sub across nodes.

use super::{connect_to_each, metric_becomes, start};

#[tokio::test]
async fn subscribers_at_all_nodes_get_each_message_once_and_in_order() {
    let cluster = start(3).await;
    let [mut publisher, mut exact, mut matching] = connect_to_each(&cluster).await;
    assert_eq!(publisher.ask("PUBLISH jobs:1 early").await, "0");
    assert_eq!(exact.ask("SUBSCRIBE jobs:1").await, "[subscribe, jobs:1, 1]");
    matching.ask("HELLO 3").await;
    assert_eq!(matching.ask("PSUBSCRIBE jobs:*").await, ">[psubscribe, jobs:*, 1]");

    publisher
        .pipeline(&["PUBLISH jobs:1 a", "PUBLISH other x", "MULTI", "PUBLISH jobs:1 never", "DISCARD"])
        .await;
    publisher.call(&["EVAL", "redis.call('publish', 'jobs:1', 'b')", "0"]).await;
    for payload in ["a", "b"] {
        assert_eq!(exact.reply().await.to_string(), format!("[message, jobs:1, {payload}]"));
        assert_eq!(matching.reply().await.to_string(), format!(">[pmessage, jobs:*, jobs:1, {payload}]"));
    }
    assert_eq!(matching.ask("GET k").await, "nil", "RESP3 allows all commands");
    assert_eq!(exact.ask("PING").await, "[pong, ]");
    exact.ask("GET k").await.has("-ERR Can't execute 'get'");
    assert_eq!(
        exact.pipeline(&["UNSUBSCRIBE", "UNSUBSCRIBE", "PING"]).await,
        "[[unsubscribe, jobs:1, 0], [unsubscribe, nil, 0], PONG]"
    );
}

#[tokio::test]
async fn a_subscriber_that_fell_behind_gets_its_backlog_before_any_reply() {
    const MESSAGES: usize = 1_500;
    let cluster = start(1).await;
    let node = cluster.node(1);
    let (mut publisher, mut quiet, mut leaving) =
        (node.redis().await, node.redis().await, node.redis().await);
    quiet.ask("SUBSCRIBE c").await;
    leaving.ask("SUBSCRIBE c").await;
    // Together they exceed what the sockets can buffer.
    let commands: Vec<_> = (0..MESSAGES).map(|n| format!("PUBLISH c {n:04000}")).collect();
    publisher.pipeline(&commands).await;
    let message = |n: usize| format!("[message, c, {n:04000}]");
    for n in 0..MESSAGES {
        assert_eq!(quiet.reply().await.to_string(), message(n));
    }
    assert_eq!(leaving.ask("UNSUBSCRIBE").await.to_string(), message(0));
    for n in 1..MESSAGES {
        assert_eq!(leaving.reply().await.to_string(), message(n));
    }
    assert_eq!(leaving.reply().await.to_string(), "[unsubscribe, c, 0]");
}

#[tokio::test]
async fn the_subscribers_of_all_nodes_are_counted_until_they_leave() {
    let cluster = start(3).await;
    let [mut redis, mut subscriber, _] = connect_to_each(&cluster).await;
    subscriber.pipeline(&["SUBSCRIBE a", "PSUBSCRIBE a*"]).await;
    let counts = ["PUBLISH a x", "PUBSUB NUMSUB a b", "PUBSUB NUMPAT", "PUBSUB CHANNELS"];
    assert_eq!(redis.pipeline(&counts).await, "[2, [a, 1, b, 0], 1, [a]]");
    drop(subscriber);
    metric_becomes(cluster.node(2), "holdfast_redis_connections", 0).await;
    assert_eq!(redis.pipeline(&counts).await, "[0, [a, 0, b, 0], 0, []]");
}

#[tokio::test]
async fn a_count_of_subscribers_is_an_error_while_a_member_cannot_be_asked() {
    let cluster = start(3).await;
    let leader = cluster.leader().await;
    cluster.node(cluster.others(leader)[0]).pause();
    cluster.node(leader).redis().await.ask("PUBSUB NUMSUB a").await.has("-LOADING ");
}
