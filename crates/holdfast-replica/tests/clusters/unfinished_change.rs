//! A membership change that its leader left unfinished.

use holdfast_core::VersionRange;
use holdfast_replica::leader::{ChangeFailure, ChangeRefusal, ForceMode};
use holdfast_replica::requests::RequestError;
use holdfast_replica::start::NodeReplica;

use crate::machines::{Machines, end, eventually, is_ready, stop};

async fn members(node: &NodeReplica) -> Vec<(u64, bool)> {
    node.cluster().await.members.iter().map(|member| (member.id, member.voter)).collect()
}

/// A change needs a majority of both voter sets. Here only the old set has one, so the joint configuration is
/// replicated but cannot commit. Then the leader fails permanently.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_finishes_an_interrupted_removal() {
    let machines = Machines::of(5);
    let mut nodes = Vec::new();
    for id in 1..=5 {
        nodes.push(machines.start(id, VersionRange::SUPPORTED).await.unwrap());
    }
    for node in &nodes {
        is_ready(node).await;
    }
    let first = nodes[0].transfer(Some(1)).await.unwrap();
    assert_eq!(first, 1);
    end(nodes.remove(3)).await;
    end(nodes.remove(2)).await;

    // Nodes 1, 2 and 5 are a majority of the old voters, but 1 and 2 are not a majority of the new ones.
    let cut_short = nodes[0].remove(5, ForceMode::Forced).await;
    assert!(matches!(cut_short, Err(ChangeFailure::RequestError(_))), "{cut_short:?}");
    let refused = nodes[0].remove(4, ForceMode::Forced).await;
    assert!(matches!(refused, Err(ChangeFailure::Refused(ChangeRefusal::InProgress))), "{refused:?}");
    // A repeated request has an unknown outcome, at any node.
    for node in &nodes[..2] {
        let again = node.remove(5, ForceMode::Forced).await;
        let is_unknown = matches!(&again, Err(ChangeFailure::RequestError(RequestError::UnknownOutcome(_))));
        assert!(is_unknown, "node {}: {again:?}", node.node_id());
    }
    end(nodes.remove(0)).await;

    for id in [3, 4] {
        nodes.push(machines.start(id, VersionRange::SUPPORTED).await.unwrap());
    }
    let left = [(1, true), (2, true), (3, true), (4, true)];
    let done = async || (members(&nodes[0]).await == left).then_some(());
    eventually("the removal is finished", done).await;
    // The next change succeeds.
    nodes[0].remove(1, ForceMode::Checked).await.unwrap();
    assert_eq!(members(&nodes[0]).await, left[1..]);
    stop(nodes).await;
}
