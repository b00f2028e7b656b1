//! A node that shuts down sends its clients away, and lets holders release first.

use holdfast_tests::{PATIENCE, Signal};
use tokio::net::TcpStream;

use super::sentinel::{all_name_the_leader, sentinel};
use super::{ask_until_served, metric_becomes, start};

#[tokio::test]
async fn a_stopping_leader_is_no_longer_advertised_and_serves_a_holder_until_its_release() {
    let cluster = start(3).await;
    let node = cluster.node(cluster.leader().await);
    let (mut holder, mut former) = (node.redis().await, node.redis().await);
    assert_eq!(former.ask("SET job first NX").await, "OK");
    assert_eq!(former.ask("DEL job").await, "1");
    assert_eq!(holder.ask("SET job second NX").await, "OK");

    node.signal(Signal::Term);
    assert_eq!(former.reply().await, "(closed)");
    assert!(!node.is_ready().await);
    holder.ask("INFO replication").await.has("role:slave");
    assert!(TcpStream::connect(node.redis_addr()).await.is_err());
    let named = sentinel(&cluster, node.id()).await.ask("SENTINEL get-master-addr-by-name holdfast").await;
    assert_ne!(named.to_string(), format!("[{}, {}]", node.redis_addr().ip(), node.redis_addr().port()));

    assert_eq!(holder.ask("DEL job").await, "1");
    assert_eq!(holder.ask("SET job third NX").await, "(closed)");
    assert!(node.exited(PATIENCE).await.success());
    let leader = all_name_the_leader(&cluster, &cluster.others(node.id())).await;
    assert_eq!(ask_until_served(&mut cluster.node(leader).redis().await, "GET job").await, "nil");
}

#[tokio::test]
async fn a_stopping_node_replies_to_its_waiters_and_does_not_wait_forever_for_a_holder() {
    let cluster = start(1).await;
    let node = cluster.node(1);
    let (mut holder, mut waiter, mut subscriber) =
        (node.redis().await, node.redis().await, node.redis().await);
    assert_eq!(holder.ask("SET job token NX").await, "OK");
    subscriber.ask("SUBSCRIBE jobs").await;
    waiter.send(&["BLPOP signal 0"]).await;
    metric_becomes(node, "holdfast_redis_blocked_clients", 1).await;
    assert!(node.terminate().await.success());
    waiter.reply().await.has("-LOADING ");
    assert_eq!([holder.reply().await, subscriber.reply().await], ["(closed)"; 2]);
    assert!(!node.log().contains("did not drain"));

    node.start();
    cluster.ready().await;
    assert_eq!(node.redis().await.ask("GET job").await, "token");
}
