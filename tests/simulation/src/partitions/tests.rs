//! Tests of specific partitions. `scripts/simulate --profile partitions` covers the others.

use holdfast_replica::requests::{Attempt, HealthStatus, Role};

use super::partition::Breakage::{self, BlocksPort, DropsData};
use super::*;
use crate::history::name;
use crate::plan::Profile;
use crate::scenario::NO_SNAPSHOTS;

fn start(nodes: u64, one_way_ms: u64) -> LoadedCluster {
    LoadedCluster::start(&begin(), nodes, one_way_ms, &[])
}

fn begin() -> Plan {
    executor::begin(1);
    Plan { tuning: NO_SNAPSHOTS, ..Plan::of(1, Profile::Partitions) }
}

/// Injects a partition and returns the leader's id. In `dead` and `broken`, node 1 stands for the leader.
fn inject(
    cluster: &mut LoadedCluster,
    dead: Option<NodeId>,
    broken: &[(NodeId, NodeId, Breakage)],
) -> NodeId {
    let leader = cluster.world.leader().unwrap();
    Partition { nodes: cluster.world.nodes, dead, broken: broken.into() }
        .led_by(leader)
        .inject(&mut cluster.world);
    leader
}

#[test]
fn a_leader_without_a_majority_does_not_keep_its_last_follower() {
    for one_way_ms in [0, 75] {
        let mut cluster = start(5, one_way_ms);
        inject(
            &mut cluster,
            Some(5),
            &[(1, 3), (3, 1), (1, 4), (4, 1)].map(|(from, to)| (from, to, DropsData)),
        );
        cluster.observe(3_000);
        assert!(cluster.observe(WINDOW_MS).granting.len() >= 3);
        assert_eq!(cluster.end(Vec::new()).violations, []);
    }
}

#[test]
fn a_leader_whose_peer_port_is_blocked_is_replaced() {
    for one_way_ms in [0, 75] {
        let mut cluster = start(3, one_way_ms);
        let broken = vec![(2, 1, BlocksPort), (3, 1, BlocksPort)];
        let violations = cluster.endure(&Partition { nodes: 3, dead: None, broken }, Load::Busy);
        assert_eq!(cluster.end(violations).violations, []);
    }
}

#[test]
fn a_follower_that_cannot_reach_the_leader_says_so_and_recovers_without_requests() {
    let mut cluster = start(3, 0);
    let before = cluster.leader_and_term();
    let leader = inject(&mut cluster, None, &[(2, 1, BlocksPort)]);
    let follower = cluster.world.replica(leader % 3 + 1).unwrap();
    assert_eq!(cluster.observe(3_500).always_ready.len(), 3, "a short fault leaves the node ready");
    cluster.world.run_ms(2_000);
    assert!(
        follower.status().not_ready.unwrap().contains(&format!("cannot reach the leader, node {leader}"))
    );
    cluster.world.network.with(|links| links.no_new_connections.clear());
    cluster.world.run_ms(2_500);
    assert_eq!(follower.status().not_ready, None);
    assert_eq!(cluster.leader_and_term(), before);
    drop(follower);
    assert_eq!(cluster.end(Vec::new()).violations, []);
}

/// The same happens when the followers' votes for a successor are tied, and the old leader wins the next election.
#[test]
fn a_leader_that_is_elected_again_is_still_known_to_be_unreachable() {
    let mut cluster = start(3, 0);
    let (leader, term) = cluster.leader_and_term().unwrap();
    let follower = inject(&mut cluster, Some(3), &[(2, 1, BlocksPort)]) % 3 + 1;
    cluster.world.run_ms(REPLACEMENT_MS);
    cluster.world.crash(leader, false);
    cluster.world.start(leader);
    cluster.world.run_ms(2_500);
    assert!(cluster.leader_and_term().is_some_and(|now| now.0 == leader && now.1 > term));
    assert!(!cluster.observe(100).always_ready.contains(&follower));
    cluster.world.network.with(|links| links.no_new_connections.clear());
    cluster.world.run_ms(600);
    assert!(cluster.observe(WINDOW_MS).always_ready.contains(&follower));
    assert_eq!(cluster.end(Vec::new()).violations, []);
}

/// An overloaded cluster can show the same connection failures.
#[test]
fn the_leader_stays_ready_when_no_follower_can_connect_to_any_node() {
    let mut cluster = start(3, 0);
    let leader = inject(
        &mut cluster,
        None,
        &[(2, 1), (2, 3), (3, 1), (3, 2)].map(|(from, to)| (from, to, BlocksPort)),
    );
    for _ in 0..10 {
        let window = cluster.observe(WINDOW_MS);
        assert!(window.always_ready.contains(&leader) && window.granting.contains(&leader));
    }
    assert_eq!(cluster.end(Vec::new()).violations, []);
}

#[test]
fn a_preferred_leader_that_a_majority_cannot_reach_does_not_come_back() {
    let mut cluster = LoadedCluster::start(&begin(), 5, 0, &[(1, 10), (2, 5)]);
    cluster.world.run_ms(12_000);
    assert_eq!(inject(&mut cluster, None, &[3, 4, 5].map(|from| (from, 1, BlocksPort))), 1);
    cluster.world.run_ms(REPLACEMENT_MS);
    for _ in 0..40 {
        cluster.world.run_ms(1_000);
        assert_ne!(cluster.world.leader(), Some(1));
    }
    cluster.world.network.with(|links| links.no_new_connections.clear());
    cluster.world.run_ms(25_000);
    assert_eq!(cluster.world.leader(), Some(1), "it leads again once its links work");
    assert_eq!(cluster.end(Vec::new()).violations, []);
}

#[test]
fn leadership_does_not_circle_in_a_ring_of_one_way_links() {
    let mut cluster = start(3, 0);
    let before = cluster.leader_and_term();
    inject(&mut cluster, None, &[(1, 2, BlocksPort), (2, 3, BlocksPort), (3, 1, BlocksPort)]);
    cluster.observe(2 * REPLACEMENT_MS);
    assert_eq!(cluster.leader_and_term(), before);
    assert_eq!(cluster.end(Vec::new()).violations, []);
}

#[test]
fn a_follower_is_ready_again_as_soon_as_its_flapping_link_is_back() {
    let mut cluster = start(3, 0);
    // The link returns at different points of the probe's interval.
    for blocked_ms in [6_000, 6_300, 6_600] {
        let leader = inject(&mut cluster, None, &[(2, 1, BlocksPort)]);
        let follower = leader % 3 + 1;
        cluster.observe(blocked_ms);
        assert!(!cluster.observe(100).always_ready.contains(&follower));
        cluster.world.network.with(|links| links.no_new_connections.clear());
        // A connection attempt that has already begun still times out.
        cluster.world.run_ms(600);
        assert!(cluster.observe(1_400).always_ready.contains(&follower), "after {blocked_ms} ms");
    }
    assert_eq!(cluster.end(Vec::new()).violations, []);
}

#[test]
fn requests_that_are_retrying_survive_the_moment_when_the_leader_is_marked_as_unreachable() {
    let mut cluster = start(3, 0);
    let follower = inject(&mut cluster, None, &[(2, 1, BlocksPort)]) % 3 + 1;
    // The last of these requests starts just before the mark.
    let mut is_granted = Shared::<bool>::default();
    for number in 1.. {
        let replica = cluster.world.replica(follower).unwrap();
        if replica.status().not_ready.is_some() {
            break;
        }
        is_granted = Shared::default();
        let result = is_granted.clone();
        executor::spawn_on(follower, async move {
            let attempt = Attempt { lock: name(number.into()), ..attempt_of(number, 1_000, 0) };
            *result.lock().unwrap() = replica.acquire(attempt).await.is_ok();
        });
        cluster.world.run_ms(300);
    }
    cluster.world.run_ms(2_500);
    cluster.world.network.with(|links| links.no_new_connections.clear());
    cluster.world.run_ms(1_500);
    assert!(*is_granted.lock().unwrap());
    assert_eq!(cluster.end(Vec::new()).violations, []);
}

#[test]
fn a_follower_that_cannot_dial_does_not_help_the_other_one_depose_an_idle_leader() {
    let mut cluster = start(3, 0);
    let before = cluster.leader_and_term();
    let leader = inject(&mut cluster, None, &[(2, 1, BlocksPort), (2, 3, BlocksPort)]);
    cluster.world.run_ms(REPLACEMENT_MS);
    cluster.world.network.with(|links| links.cut.insert((leader, (leader + 1) % 3 + 1)));
    cluster.world.run_ms(1_500);
    cluster.world.network.with(|links| links.cut.clear());
    cluster.world.run_ms(2_000);
    assert_eq!(cluster.leader_and_term(), before);
    assert_eq!(cluster.end(Vec::new()).violations, []);
}

#[test]
fn a_node_whose_peer_port_is_blocked_reports_that_the_leader_cannot_reach_it() {
    let mut cluster = start(3, 0);
    let leader = inject(&mut cluster, None, &[(1, 2, BlocksPort), (3, 2, BlocksPort)]);
    let status_at = |cluster: &mut LoadedCluster, node| {
        cluster.world.run_ms(3_000);
        let replica = cluster.world.replica(node).unwrap();
        cluster.world.complete(node, async move { replica.cluster().await }).unwrap()
    };
    let status = status_at(&mut cluster, leader % 3 + 1);
    let leaders: Vec<_> =
        status.members.iter().filter(|it| it.role == Some(Role::Leader)).map(|it| it.id).collect();
    assert_eq!((leaders, status.health.status), (vec![leader], HealthStatus::Degraded));
    let cause = format!("the leader, node {leader}, cannot reach this node's peer port");
    assert!(status.health.reasons[0].starts_with(&cause), "{:?}", status.health);
    assert_eq!(status.leader_id, None, "the console and the command line switch to a node that can serve");

    cluster.world.crash((leader + 1) % 3 + 1, false);
    let status = status_at(&mut cluster, leader % 3 + 1);
    assert_eq!(status.health.status, HealthStatus::Down, "the leader has lost its majority");
    assert_eq!(cluster.end(Vec::new()).violations, []);
}
