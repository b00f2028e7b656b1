//! Clusters with a TCP proxy in front of each peer port.

use std::collections::BTreeMap;

use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup, eventually};
use test_support::TcpProxy;

use crate::storage::backups::run;

async fn start_behind_proxies(nodes: usize, args: &[&str]) -> (Cluster, BTreeMap<u64, TcpProxy>) {
    let mut cluster = Setup::nodes(nodes).make();
    let mut proxies = BTreeMap::new();
    for node in cluster.nodes() {
        proxies.insert(node.id(), TcpProxy::start(node.addresses().peer).await);
    }
    let members: Vec<_> = proxies.iter().map(|(id, proxy)| format!("{id}={}", proxy.addr())).collect();
    for (id, proxy) in &proxies {
        let own = ["--initial-cluster", &members.join(","), "--peer-advertise", &proxy.addr().to_string()];
        let args = own.iter().chain(args).map(|arg| (*arg).to_owned()).collect();
        let node = cluster.node(*id).again(cluster.node(*id).data_dir().to_owned(), args);
        cluster.dismiss(*id);
        cluster.adopt(node);
    }
    cluster.start_all();
    (cluster, proxies)
}

async fn every_node_grants(cluster: &Cluster, prefix: &str) {
    for id in cluster.ids() {
        let attempt = Attempt::at(format!("{prefix}-{id}"));
        eventually(PATIENCE, &format!("node {id} grants a lock"), async || {
            cluster.client(id).acquire(&attempt).await.ok()?.is_ok().then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_recovers_when_all_of_its_connections_get_stuck() {
    let (cluster, proxies) = start_behind_proxies(3, &[]).await;
    every_node_grants(&cluster, "before").await;
    // A status request opens the forwarding connections to all peers, so no later leader can be reached over a new one.
    for id in cluster.ids() {
        eventually(PATIENCE, &format!("node {id} reaches its peers"), async || {
            let status = cluster.status(id).await?;
            cluster.ids().into_iter().all(|peer| status.applied_index(peer).is_some()).then_some(())
        })
        .await;
    }
    proxies.values().for_each(TcpProxy::stick_connections);
    every_node_grants(&cluster, "after").await;
    assert!(cluster.nodes().iter().any(|node| node.log().contains("delivered no responses")));
}

/// With two nodes, the follower cannot replace the leader. The long timeout rules out missed heartbeats.
#[tokio::test(flavor = "multi_thread")]
async fn refused_connections_do_not_make_a_follower_suspect_a_leader_that_is_still_connected() {
    let (cluster, mut proxies) = start_behind_proxies(2, &["--election-timeout", "4s"]).await;
    let leader = cluster.leader().await;
    let follower = cluster.node(3 - leader);
    let earlier = follower.log().len();
    proxies.remove(&leader);
    eventually(PATIENCE, "the follower notices", async || (!follower.is_ready().await).then_some(())).await;
    assert!(!follower.log()[earlier..].contains("the leader appears to be down"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_of_a_node_with_a_blocked_peer_port_says_that_the_leader_cannot_reach_it() {
    let (cluster, mut proxies) = start_behind_proxies(3, &[]).await;
    let blocked = cluster.others(cluster.leader().await)[0];
    let addr = proxies.remove(&blocked).unwrap().addr();
    let (leader, shown) = eventually(PATIENCE, "the status gives the cause", async || {
        let leader = cluster.leader_among(&cluster.others(blocked)).await;
        let output = run(&["cluster", "status", "--endpoints", cluster.client(blocked).url()]);
        let shown = String::from_utf8(output.stdout).unwrap();
        let cause =
            format!("degraded; the leader, node {leader}, cannot reach this node's peer port at {addr}");
        (shown.contains(&cause) && output.status.success()).then_some((leader, shown))
    })
    .await;
    let words = shown.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        words.contains(&format!("leader {leader} term")) && words.contains(&format!("{leader} leader yes")),
        "{shown}"
    );
}
