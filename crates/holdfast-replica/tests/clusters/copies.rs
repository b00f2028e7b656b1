//! Copies of data directories.

use holdfast_core::VersionRange;
use holdfast_replica::runtime::Timing;

use crate::machines::{Machines, end, eventually, stop};

/// Whether the lineage file of node `id` has the current boot of `peer`.
fn knows_boot(machines: &Machines, id: u64, peer: u64) -> bool {
    let lineage = |id| std::fs::read_to_string(machines.data_dir(id).join("lineage.hf")).unwrap();
    let of_peer = lineage(peer);
    let boot = of_peer.lines().filter_map(|line| line.strip_prefix("opened ")).next_back().unwrap();
    lineage(id).contains(boot)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_is_refused_although_the_members_connected_before_the_election() {
    let (mut machines, copies) = (Machines::of(3), Machines::of(3));
    let mut followers = machines.start_all().await;
    let leader =
        eventually("a node leads", async || followers.iter().position(|node| node.status().is_leader)).await;
    let leader = followers.remove(leader);
    let ids = [followers[0].node_id(), followers[1].node_id()];
    // The leader stops last and stays down, because it would resume without an election.
    stop(followers).await;
    end(leader).await;
    test_support::copy_dir(machines.directory.path(), copies.directory.path());

    machines.timing = Timing { election_min_ms: 2_000, election_max_ms: 3_000, ..Timing::default() };
    let mut nodes = Vec::new();
    for id in ids {
        nodes.push(machines.start(id, VersionRange::SUPPORTED).await.unwrap());
    }
    for [id, peer] in [ids, [ids[1], ids[0]]] {
        eventually("a boot is recorded", async || knows_boot(&machines, id, peer).then_some(())).await;
    }

    for id in ids {
        let copy = copies.start(id, VersionRange::SUPPORTED).await.unwrap();
        let why = eventually("the copy stops", async || Some(copy.failed().await)).await;
        assert!(why.contains("is an older copy"), "{why}");
        end(copy).await;
    }
    stop(nodes).await;
}
