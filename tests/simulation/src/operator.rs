//! Operator mistakes while clients hold locks: wrong, overlapping and late member lists, lost disks and disk rollbacks.
//!
//! Locks are never released here, and leases outlast the run. Whatever the operator does, each lock may therefore be
//! granted only once, and only one cluster may exist. If a majority keeps its disks, the cluster must eventually become
//! available.

mod holders;
pub(super) mod recovery;

use std::collections::BTreeSet;

use holdfast_replica::runtime::env::NodeId;

use self::holders::Holders;
use super::cluster::World;
use super::coverage;
use super::executor::{self, below, one_in};
use super::faults::{Fault, Place, Target};
use super::invariants::Violation;
use super::plan::Plan;
use super::run::Report;

/// Machines that the cluster does not have yet.
const SPARES: u64 = 2;
/// The number of operator actions in one run.
const ACTS: u64 = 14;

struct Operator {
    world: World,
    holders: Holders,
    /// Nodes whose disks were lost.
    wiped: BTreeSet<NodeId>,
    /// Nodes whose disks were rolled back.
    set_back: BTreeSet<NodeId>,
    clusters: BTreeSet<String>,
}

/// Runs only the operator's actions. The plan's faults are ignored.
pub(super) fn run(plan: &Plan) -> Report {
    executor::begin(plan.seed);
    drop(coverage::take());
    let mut operator = Operator {
        world: World::new(&Plan { upgrade_ms: None, ..plan.clone() }),
        holders: Holders::new(plan.nodes + SPARES),
        wiped: BTreeSet::new(),
        set_back: BTreeSet::new(),
        clusters: BTreeSet::new(),
    };
    operator.start_all();
    for _ in 0..ACTS {
        operator.act();
        operator.restart_stopped();
        operator.try_locks();
        operator.note_clusters();
    }
    let serves = operator.heal();
    operator.lose_everything();
    let violations = operator.judge(serves);
    operator.holders.report(operator.world, ACTS, violations)
}

impl Operator {
    fn nodes(&self) -> u64 {
        self.world.nodes
    }

    /// Starts the nodes for the first time, staggered, and sometimes with a wrong member list that is corrected later.
    fn start_all(&mut self) {
        let wrong = one_in(3).then(|| 1 + below(self.nodes()));
        for node in 1..=self.nodes() {
            if wrong == Some(node) {
                self.world.give_list(node, [node, self.nodes() + 1].into());
            }
            self.world.start(node);
            self.world.run_ms(below(300));
        }
        if let Some(node) = wrong {
            self.world.run_ms(below(1_000));
            self.world.crash(node, false);
            self.world.give_list(node, (1..=self.nodes()).collect());
            self.world.start(node);
        }
        self.world.run_ms(1_500);
    }

    fn act(&mut self) {
        let node = 1 + below(self.nodes());
        match below(9) {
            0 => self.world.copy_disk(node),
            1 => self.set_back(node),
            2 | 3 => self.lose_disks(),
            4 => {
                let spare = self.nodes() + 1 + below(SPARES);
                self.restart_with(spare);
            }
            5 => self.restart_with(node),
            6 => {
                self.world.crash(node, one_in(2));
                self.world.run_ms(below(1_500));
                self.world.start(node);
            }
            7 => {
                let cut = Fault::Isolate {
                    who: Target::Node(node),
                    outgoing: true,
                    incoming: true,
                    ms: Some(below(2_000)),
                };
                self.world.inject(cut, Place::at(1));
            }
            _ => {
                for node in 1..=self.nodes() {
                    self.world.crash(node, false);
                }
                for node in 1..=self.nodes() {
                    self.world.start(node);
                    self.world.run_ms(below(200));
                }
            }
        }
        self.world.run_ms(below(1_200));
    }

    /// Configures a node with a mix of members and non-members. At least one has kept its disk, because otherwise the
    /// nodes could not know that a cluster existed.
    fn restart_with(&mut self, node: NodeId) {
        let mut list: BTreeSet<_> = (1..=self.nodes() + SPARES).filter(|_| one_in(2)).collect();
        list.extend([node, self.any_sound()]);
        self.world.crash(node, false);
        self.world.give_list(node, list);
        self.world.start(node);
    }

    /// Wipes some disks. At least one node keeps its disk, but may be down at the time.
    fn lose_disks(&mut self) {
        let sound: Vec<_> = (1..=self.nodes()).filter(|node| !self.is_spoiled(*node)).collect();
        if sound.len() < 2 {
            return;
        }
        let count = 1 + below(sound.len() as u64 - 1);
        let survivor = sound[usize::try_from(below(sound.len() as u64)).expect("few nodes")];
        let is_away = one_in(2);
        if is_away {
            self.world.crash(survivor, false);
        }
        let lost: Vec<_> = sound.into_iter().filter(|node| *node != survivor).take(count as usize).collect();
        for node in &lost {
            self.world.crash(*node, true);
            self.world.wipe(*node);
            self.wiped.insert(*node);
        }
        for node in &lost {
            self.world.give_list(*node, (1..=self.nodes()).collect());
            self.world.start(*node);
        }
        self.world.run_ms(below(2_500));
        if is_away {
            self.world.start(survivor);
        }
    }

    /// Rolls back a node's disk. Limited to a minority, because a simultaneous rollback of a majority cannot be detected.
    fn set_back(&mut self, node: NodeId) {
        let is_minority = (self.set_back.len() as u64 + 1) * 2 < self.nodes();
        if self.is_spoiled(node) || !is_minority || self.sound() < 2 {
            return;
        }
        if self.set_back.is_empty() && self.wiped.is_empty() {
            return self.set_back_amid_restarts(node);
        }
        self.world.crash(node, true);
        if self.world.set_back(node) {
            self.set_back.insert(node);
        }
        self.world.start(node);
    }

    /// Rolls back a node so that it forms a majority with nodes that were down. None of them has the latest grants.
    fn set_back_amid_restarts(&mut self, node: NodeId) {
        let others: Vec<_> = (1..=self.nodes()).filter(|other| *other != node).collect();
        let (late, known) = others.split_at(others.len() / 2);
        for other in late {
            self.world.crash(*other, false);
        }
        self.world.copy_disk(node);
        self.world.crash(node, false);
        self.world.start(node);
        self.world.run_ms(2_500);
        self.try_locks();
        self.world.crash(node, true);
        if self.world.set_back(node) {
            self.set_back.insert(node);
        }
        self.world.start(node);
        self.world.run_ms(1_500);
        for other in late {
            self.world.start(*other);
        }
        for other in known {
            self.world.crash(*other, false);
        }
        self.restart_stopped();
        self.world.run_ms(2_500);
        self.try_locks();
        for other in known {
            self.world.start(*other);
        }
    }

    /// Restarts the nodes that have stopped by themselves, as systemd, Docker and Kubernetes do.
    fn restart_stopped(&mut self) {
        for node in 1..=self.nodes() {
            if self.world.replica(node).is_none() && self.world.crash(node, one_in(2)) {
                self.world.start(node);
            }
        }
    }

    fn is_spoiled(&self, node: NodeId) -> bool {
        self.wiped.contains(&node) || self.set_back.contains(&node)
    }

    fn sound(&self) -> u64 {
        (1..=self.nodes()).filter(|node| !self.is_spoiled(*node)).count() as u64
    }

    fn any_sound(&self) -> NodeId {
        let sound: Vec<_> = (1..=self.nodes()).filter(|node| !self.is_spoiled(*node)).collect();
        sound[usize::try_from(below(sound.len() as u64)).expect("few nodes")]
    }

    fn try_locks(&mut self) {
        self.holders.try_locks(&mut self.world);
    }

    fn note_clusters(&mut self) {
        for node in 1..=self.nodes() + SPARES {
            let cluster = self.world.replica(node).and_then(|replica| replica.cluster_id());
            self.clusters.extend(cluster.map(|cluster| cluster.to_string()));
        }
    }

    /// Ends all faults that can be ended. Returns whether a new lock was granted.
    fn heal(&mut self) -> bool {
        for node in 1..=self.nodes() {
            self.world.give_list(node, (1..=self.nodes()).collect());
        }
        self.world.heal();
        let serves = self.holders.are_served(&mut self.world);
        self.world.run_ms(5_000); // Lets the remaining responses arrive.
        self.note_clusters();
        serves
    }

    /// Wipes all disks and starts a new cluster. It has no locks, but must still issue higher fences.
    fn lose_everything(&mut self) {
        for node in 1..=self.nodes() {
            self.world.crash(node, true);
            self.world.wipe(node);
        }
        for node in 1..=self.nodes() {
            self.world.start(node);
        }
        self.holders.are_served(&mut self.world);
    }

    fn judge(&self, serves: bool) -> Vec<Violation> {
        let mut violations = Vec::new();
        if self.clusters.len() > 1 {
            let what = format!("{:?}", self.clusters);
            violations.push(Violation::new("a cluster is born only where all is empty", what));
        }
        if !serves && self.sound() * 2 > self.nodes() {
            let what = format!("wiped: {:?}, set back: {:?}", self.wiped, self.set_back);
            violations.push(Violation::new("a majority that has kept its disks serves", what));
        }
        violations
    }
}
