//! Membership changes and leadership transfers.

mod by_hand;
mod joining;
mod leading;
mod load;
mod moving;
mod removal;
mod warnings;

use holdfast_tests::{Cluster, ClusterView, Node, PATIENCE, Reply, Response, eventually};
use serde_json::json;

/// Asks a node to remove a member.
async fn remove(cluster: &Cluster, through: u64, id: u64) -> Reply {
    cluster.client(through).delete(&format!("/v1/cluster/members/{id}"), &json!({})).await
}

/// Requests a leadership transfer.
async fn transfer(cluster: &Cluster, through: u64, to: u64) -> Response {
    let reply = cluster.client(through).post("/v1/cluster/transfer", &json!({ "to": to }), PATIENCE).await;
    reply.expect("the node runs")
}

/// Waits until a node's view of the cluster meets the condition.
async fn sees(cluster: &Cluster, id: u64, what: &str, is_so: impl Fn(&ClusterView) -> bool) -> ClusterView {
    let what = format!("node {id} sees {what}");
    eventually(PATIENCE, &what, async || cluster.status(id).await.filter(&is_so)).await
}

/// Waits until a node serves and another node lists it as a voter.
async fn votes(cluster: &Cluster, through: u64, node: &Node) {
    let id = node.id();
    sees(cluster, through, &format!("that {id} votes"), |view| view.voter_ids().contains(&id)).await;
    node.ready(PATIENCE).await;
}

/// The leader and its term.
async fn leader_and_term(cluster: &Cluster) -> (u64, u64) {
    let leader = cluster.leader().await;
    (leader, cluster.status(leader).await.expect("the leader runs").term())
}
