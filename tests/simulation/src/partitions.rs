//! Checks availability and readiness while a partial partition lasts.
//!
//! A healthy cluster gets one [`Partition`], which is never healed. For a few seconds, the cluster is either idle or
//! busy. Then clients request new locks at every node, and three things must hold:
//!
//! 1. In each fully connected majority, at least one node grants locks.
//! 2. A node that grants no locks does not report ready.
//! 3. A leader that is part of a fully connected majority is still the leader.

mod partition;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_core::AttemptKey;
use holdfast_replica::requests::{Attempt, WaitOutcome};
use holdfast_replica::runtime::env::NodeId;

use self::partition::{Partition, SEEDS_PER_ROUND};
use crate::attempt::attempt_of;
use crate::cluster::World;
use crate::coverage;
use crate::executor::{self, MS, Shared, below, one_in};
use crate::history::name;
use crate::invariants::{self, Violation};
use crate::plan::Plan;
use crate::run::{Report, Totals};

/// The time to notice a faulty leader and elect another one.
const REPLACEMENT_MS: u64 = 7_000;
/// The properties are checked in this many consecutive windows.
const WINDOWS: u64 = 3;
const WINDOW_MS: u64 = 1_500;
const REQUEST_INTERVAL_MS: u64 = 100;

/// Runs the partition of the plan's seed. The plan's other faults are ignored.
pub(super) fn run(plan: &Plan) -> Report {
    executor::begin(plan.seed);
    drop(coverage::take());
    let partition = Partition::of(plan.seed);
    let one_way_ms = if one_in(3) { below(75) } else { 0 };
    let mut cluster = LoadedCluster::start(plan, partition.nodes, one_way_ms, &[]);
    let load = if (plan.seed / SEEDS_PER_ROUND).is_multiple_of(2) { Load::Busy } else { Load::Idle };
    let violations = cluster.endure(&partition, load);
    cluster.end(violations)
}

/// Whether requests arrive while the cluster reacts to a partition. Without new entries, every node's log is up to date.
#[derive(Clone, Copy)]
enum Load {
    Busy,
    Idle,
}

/// A cluster whose nodes all get a steady stream of requests.
struct LoadedCluster {
    world: World,
    requests: u64,
    /// The number and the node of each request that was granted.
    grants: Shared<Vec<(u64, NodeId)>>,
}

/// What the nodes did during a period.
struct Window {
    granting: BTreeSet<NodeId>,
    always_ready: BTreeSet<NodeId>,
}

impl LoadedCluster {
    fn start(plan: &Plan, nodes: u64, one_way_ms: u64, priorities: &[(NodeId, i32)]) -> Self {
        let mut world = World::new(&Plan { nodes, clients: 0, upgrade_ms: None, ..plan.clone() });
        world.priorities = priorities.iter().copied().collect();
        for node in 1..=nodes {
            world.start(node);
        }
        world.run_ms(2_000 + below(1_000));
        let distances = partition::links(nodes).map(|link| (link, Duration::from_millis(one_way_ms)));
        world.network.with(|links| links.distances = distances.collect());
        let mut cluster = Self { world, requests: 0, grants: Shared::default() };
        assert_eq!(
            cluster.observe(WINDOW_MS).granting.len() as u64,
            nodes,
            "all nodes grant before the fault"
        );
        cluster
    }

    fn leader_and_term(&self) -> Option<(NodeId, u64)> {
        let leader = self.world.leader()?;
        Some((leader, self.world.replica(leader)?.status().term))
    }

    /// Injects the partition, and returns the violations of the three properties.
    fn endure(&mut self, partition: &Partition, load: Load) -> Vec<Violation> {
        let (leader, term) = self.leader_and_term().expect("the cluster grants locks");
        let partition = partition.led_by(leader);
        executor::trace(|| format!("FAULT {partition:?}"));
        partition.inject(&mut self.world);
        // At worst, each node outside the majority leads once.
        let replacement_ms = REPLACEMENT_MS * (partition.nodes / 2);
        match load {
            Load::Busy => drop(self.observe(replacement_ms)),
            Load::Idle => self.world.run_ms(replacement_ms),
        }

        let majorities = partition.connected_majorities();
        let mut violations = Vec::new();
        let mut violate = |property, what: String| {
            violations
                .push(Violation::new(property, format!("{what}; node {leader} led before {partition:?}")));
        };
        for _ in 0..WINDOWS {
            let Window { granting, always_ready } = self.observe(WINDOW_MS);
            if let Some(idle) = majorities.iter().find(|majority| majority.is_disjoint(&granting)) {
                violate("a connected majority grants locks", format!("no grant at {idle:?}"));
            }
            if let Some(node) = always_ready.difference(&granting).next() {
                violate("a node that cannot serve is not ready", format!("node {node} is ready"));
            }
        }
        let now = self.leader_and_term();
        if majorities.iter().any(|majority| majority.contains(&leader)) && now != Some((leader, term)) {
            violate("a healthy leader is not deposed", format!("leader and term are {now:?}"));
        }
        violations
    }

    /// Runs the load for this long. Only grants that were requested within that time count.
    fn observe(&mut self, ms: u64) -> Window {
        let earlier_requests = self.requests;
        let mut always_ready: BTreeSet<_> = (1..=self.world.nodes).collect();
        for _ in 0..ms / REQUEST_INTERVAL_MS {
            self.request_at_next_node();
            self.world.run_ms(REQUEST_INTERVAL_MS);
            always_ready
                .retain(|node| self.world.replica(*node).is_some_and(|it| it.status().not_ready.is_none()));
        }
        let grants = self.grants.lock().expect("one thread");
        let recent = grants.iter().filter(|(request, _)| *request > earlier_requests);
        Window { granting: recent.map(|(_, node)| *node).collect(), always_ready }
    }

    fn request_at_next_node(&mut self) {
        self.requests += 1;
        let request = self.requests;
        let node = 1 + request % self.world.nodes;
        let Some(replica) = self.world.replica(node) else { return };
        let key = AttemptKey(u128::from(request).to_be_bytes());
        let attempt = Attempt { lock: name(request), key, ..attempt_of(0, 1_000, 0) };
        let grants = self.grants.clone();
        executor::spawn_on(node, async move {
            if let Ok((WaitOutcome::Granted(_), delivery)) = replica.acquire(attempt).await {
                delivery.delivered();
                grants.lock().expect("one thread").push((request, node));
            }
        });
    }

    /// Ends the run, and adds the violations of the safety invariants.
    fn end(mut self, mut violations: Vec<Violation>) -> Report {
        self.world.note_digests();
        violations.extend(invariants::check(&self.world.journal.lock(), &[], &[], &[], (&[], 0)));
        violations.extend(self.world.failures.lock().expect("one thread").iter().cloned());
        let totals = Totals {
            runs: 1,
            simulated_ms: executor::now() / MS,
            nodes: self.world.nodes,
            calls: self.requests,
            grants: self.grants.lock().expect("one thread").len() as u64,
            faults: 1,
            ..Totals::default()
        };
        Report { violations, totals, coverage: coverage::take(), trace: self.world.end(0) }
    }
}
