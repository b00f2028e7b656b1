//! Old and new versions in one cluster: replicas in one process that support different versions.

use std::time::Duration;

use holdfast_core::{ClusterVersion, VersionRange};
use holdfast_replica::leader::{ForceMode, Joiner};
use holdfast_replica::start::{NodeReplica, StartMode};
use holdfast_replica::storage::log::LogLimits;

use crate::in_memory::{advance, cluster_with};
use crate::locks::{hold, holder};
use crate::machines::{Machines, end, eventually, is_ready, stop};

pub(crate) const OLD: VersionRange = VersionRange { oldest: ClusterVersion(1), newest: ClusterVersion(1) };
const NEW: VersionRange = VersionRange { oldest: ClusterVersion(1), newest: ClusterVersion(2) };

fn version(node: &NodeReplica) -> u16 {
    node.status().cluster_version.0
}

async fn upgraded(nodes: &[NodeReplica]) {
    for node in nodes {
        eventually("the cluster is upgraded", async || (version(node) == 2).then_some(())).await;
    }
}

/// The reasons that this node reports for a blocked upgrade.
async fn waits_for(node: &NodeReplica) -> Vec<String> {
    eventually("an upgrade is seen", async || Some(node.cluster().await.upgrade?.waits_for)).await
}

pub(crate) async fn three(supported_versions: VersionRange) -> (Machines, Vec<NodeReplica>) {
    let machines = Machines::of(3);
    let nodes = machines.start_all_with(supported_versions).await;
    (machines, nodes)
}

#[tokio::test(start_paused = true)]
async fn an_old_or_absent_member_blocks_the_upgrade_until_it_is_removed() {
    let mut nodes = cluster_with(3, &[NEW, NEW, OLD, OLD], LogLimits::default()).await;
    nodes.sort_by_key(|node| node.replica.node_id());
    let [first, _, old, learner] = &nodes[..] else { unreachable!() };
    let (first, learner) = (&first.replica, &learner.replica);
    let version_later = async || {
        advance(10_000).await;
        version(first)
    };
    assert_eq!(version_later().await, 1, "an old voter");
    old.port.is_cut_off.send_replace(true);
    assert_eq!(version_later().await, 1, "an absent voter");
    first.join(Joiner { node: 4, addr: "node-4".into(), storage: learner.storage() }).await.unwrap();
    first.remove(3, ForceMode::Checked).await.unwrap();
    assert_eq!(version_later().await, 1, "an old learner");
    first.remove(4, ForceMode::Checked).await.unwrap();
    assert_eq!(version_later().await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_upgraded_with_its_last_member_and_never_goes_back() {
    let (machines, mut nodes) = three(OLD).await;
    let fence = hold(&nodes[0], "db").await;
    machines.restart(&mut nodes, 0, NEW).await;
    machines.restart(&mut nodes, 1, NEW).await;
    assert_eq!(nodes.iter().map(version).collect::<Vec<_>>(), [1, 1, 1]);
    for node in &nodes[..2] {
        assert_eq!(waits_for(node).await, ["node 3 only supports version 1: upgrade it"]);
    }
    // Downgrade, on the files of the newer version.
    machines.restart(&mut nodes, 1, OLD).await;
    assert_eq!(holder(&nodes[1], "db").await, Some(fence));
    machines.restart(&mut nodes, 1, NEW).await;

    machines.restart(&mut nodes, 2, NEW).await;
    upgraded(&nodes).await;
    for node in &nodes {
        assert_eq!(holder(node, "db").await, Some(fence));
        let status = node.cluster().await;
        assert_eq!((status.version.0, status.upgrade), (2, None));
    }

    // The cluster version cannot be downgraded.
    end(nodes.remove(2)).await;
    let refused = machines.start(3, OLD).await.unwrap_err().to_string();
    assert!(refused.contains("the data directory is of a cluster at version 2"), "{refused}");
    nodes.push(machines.start(3, NEW).await.unwrap());
    is_ready(&nodes[2]).await;
    assert_eq!(holder(&nodes[2], "db").await, Some(fence));
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_absent_member_blocks_the_upgrade_until_it_is_removed() {
    let (machines, mut nodes) = three(OLD).await;
    end(nodes.remove(2)).await;
    for at in 0..2 {
        machines.restart(&mut nodes, at, NEW).await;
    }
    assert_eq!(nodes.iter().map(version).collect::<Vec<_>>(), [1, 1]);
    let why = waits_for(&nodes[0]).await;
    assert_eq!(why, ["node 3 does not respond: bring it back, or remove it (holdfast cluster remove 3)"]);
    nodes[0].remove(3, ForceMode::Checked).await.unwrap();
    upgraded(&nodes).await;
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_learner_blocks_the_upgrade_and_cannot_join_after_it() {
    let mut machines = Machines::of(2);
    let joiner = machines.members.pop().unwrap();
    let mut first = machines.start(1, OLD).await.unwrap();
    is_ready(&first).await;
    machines.members.push(joiner);
    let mut learner = machines.start_as(2, OLD, StartMode::Join).await.unwrap();
    let ask =
        |learner: &NodeReplica| Joiner { node: 2, addr: joiner.1.to_string(), storage: learner.storage() };
    first.join(ask(&learner)).await.unwrap();
    is_ready(&learner).await;
    end(first).await;
    first = machines.start(1, NEW).await.unwrap();
    is_ready(&first).await;
    assert_eq!(version(&first), 1);
    assert_eq!(waits_for(&first).await, ["node 2 only supports version 1: upgrade it"]);

    // Once the old node is removed, the version is raised and old binaries can no longer join.
    first.remove(2, ForceMode::Checked).await.unwrap();
    end(learner).await;
    upgraded(std::slice::from_ref(&first)).await;
    machines.members.push((3, joiner.1));
    learner = machines.start_as(3, OLD, StartMode::Join).await.unwrap();
    let asked = Joiner { node: 3, ..ask(&learner) };
    let refused = first.join(asked).await.unwrap_err().to_string();
    assert!(
        refused.contains("the cluster is at version 2, but this program supports version 1."),
        "{refused}"
    );
    assert_eq!(first.cluster().await.members.len(), 1);
    end(learner).await;
    learner = machines.start_as(3, NEW, StartMode::Join).await.unwrap();
    // The leader backs off after a refused connection.
    let is_let_in = async || first.join(Joiner { node: 3, ..ask(&learner) }).await.ok();
    eventually("the newer program is let in", is_let_in).await;
    upgraded(std::slice::from_ref(&learner)).await;
    stop(vec![first, learner]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cap_holds_back_a_new_cluster_but_keeps_no_node_out_of_an_upgraded_one() {
    let mut machines = Machines::of(4);
    let joiner = machines.members.pop().unwrap();
    machines.caps.insert(3, ClusterVersion(1));
    let mut nodes = machines.start_all_with(NEW).await;
    eventually("the status names the capped node", async || {
        (waits_for(&nodes[0]).await == ["node 3 holds the version back (max_cluster_version is 1)"])
            .then_some(())
    })
    .await;
    assert_eq!(nodes.iter().map(version).collect::<Vec<_>>(), [1, 1, 1]);

    machines.caps.clear();
    machines.restart(&mut nodes, 2, NEW).await;
    upgraded(&nodes).await;

    machines.caps.extend([(3, ClusterVersion(1)), (4, ClusterVersion(1))]);
    machines.restart(&mut nodes, 2, NEW).await;
    machines.members.push(joiner);
    nodes.push(machines.start_as(4, NEW, StartMode::Join).await.unwrap());
    let request = Joiner { node: 4, addr: joiner.1.to_string(), storage: nodes[3].storage() };
    eventually("the capped node joins", async || nodes[0].join(request.clone()).await.ok()).await;
    upgraded(&nodes).await;
    stop(nodes).await;
}

/// The node learns the new version from its peers, not from its data directory.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_node_that_missed_the_upgrade_stops_with_a_remedy() {
    let (machines, mut nodes) = three(OLD).await;
    end(nodes.remove(2)).await;
    let (dir, kept) = (machines.data_dir(3), machines.directory.path().join("kept"));
    test_support::copy_dir(&dir, &kept);
    nodes.push(machines.start(3, NEW).await.unwrap());
    for at in 0..2 {
        machines.restart(&mut nodes, at, NEW).await;
    }
    upgraded(&nodes).await;
    end(nodes.remove(2)).await;
    // Simulates a node that was down during the raise. Safe only because its peers refuse it.
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::rename(&kept, &dir).unwrap();
    // Makes the peers forget node 3's later boot. Otherwise node 3 would stop because its disk was rolled back.
    stop(std::mem::take(&mut nodes)).await;
    for id in [1, 2] {
        std::fs::remove_file(machines.data_dir(id).join("lineage.hf")).unwrap();
        nodes.push(machines.start(id, NEW).await.unwrap());
    }
    upgraded(&nodes).await;
    let late = machines.start(3, OLD).await.unwrap();
    let why = tokio::time::timeout(Duration::from_secs(30), late.failed()).await.unwrap();
    for part in ["node 3 (supports version 1)", "the cluster is at version 2", "Start the version"] {
        assert!(why.contains(part), "{part}: {why}");
    }
    assert_eq!(version(&late), 1);
    end(late).await;
    stop(nodes).await;
}
