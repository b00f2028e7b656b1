//! An operator who restores and recovers at the wrong moments, in any order, while clients acquire locks.
//!
//! After each action, the operator keeps one cluster and stops all other nodes. That cluster must be available.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use holdfast_replica::backup::{Survivor, restore_onto};
use holdfast_replica::runtime::env::NodeId;
use holdfast_replica::storage::node_store::NodeStore as _;

use super::holders::Holders;
use crate::cluster::{Directory, World};
use crate::coverage;
use crate::executor::{self, WORLD, below, one_in};
use crate::faults::{Fault, Place, Target};
use crate::invariants::Violation;
use crate::plan::Plan;
use crate::run::Report;
use crate::runtime::SimRuntime;
use crate::wall_clocks;

/// The number of operator actions in one run.
const ACTS: u64 = 8;
/// Two clusters that can reach each other must report the conflict within this time.
const NOTICED_WITHIN_MS: u64 = 7_000;

#[derive(Clone)]
struct Backup {
    bytes: Vec<u8>,
    /// Locks whose grants were answered before the backup began.
    held: BTreeSet<u64>,
}

/// A data directory with its generation.
type Stored = (Directory, usize);

struct Operator {
    world: World,
    holders: Holders,
    /// The members of the cluster that the operator keeps.
    members: Vec<NodeId>,
    backups: Vec<Backup>,
    /// The backup that this cluster was restored from.
    restored_from: Option<Backup>,
    /// The data directory that each machine had before its last restore.
    left_behind: BTreeMap<NodeId, Stored>,
    violations: Vec<Violation>,
}

/// Runs the plan's cluster without the plan's faults.
pub(crate) fn run(plan: &Plan) -> Report {
    executor::begin(plan.seed);
    drop(coverage::take());
    let mut operator = Operator {
        world: World::new(&Plan { upgrade_ms: None, ..plan.clone() }),
        holders: Holders::new(plan.nodes),
        members: (1..=plan.nodes).collect(),
        backups: Vec::new(),
        restored_from: None,
        left_behind: BTreeMap::new(),
        violations: Vec::new(),
    };
    operator.keep_one_cluster();
    for _ in 0..ACTS {
        if !operator.violations.is_empty() {
            break;
        }
        operator.act();
        operator.keep_one_cluster();
    }
    operator.holders.report(operator.world, ACTS, operator.violations)
}

fn pick<T: Clone>(items: &[T]) -> T {
    items[below(items.len() as u64) as usize].clone()
}

impl Operator {
    fn act(&mut self) {
        let node = pick(&self.members);
        let Some(backup) = self.back_up(node) else {
            return self
                .violate("the cluster that the operator keeps serves", format!("no backup at node {node}"));
        };
        let held = backup.held.clone();
        self.backups.push(backup);
        self.try_locks();
        match (below(6), self.restored_from.clone()) {
            (0, Some(backup)) => self.repeat_restore(&backup),
            (1, Some(_)) => self.boot_directories_left_behind(),
            (2, Some(backup)) => self.restore_everywhere(backup),
            (3, _) if self.members.len() > 1 => self.recover_beside_live_voters(node),
            (4, _) if self.members.len() > 1 => self.recover_while_others_are_away(node, held),
            _ => self.restore_everywhere(pick(&self.backups)),
        }
    }

    /// Restores the backup on all machines. Half of the time, each old node keeps running until its machine is restored.
    fn restore_everywhere(&mut self, backup: Backup) {
        self.members = (1..=self.world.nodes).collect();
        if one_in(2) {
            self.stop(&self.members.clone());
        }
        let generation = self.holders.new_generation(backup.held.clone());
        for node in self.members.clone() {
            let directory = self.restored_directory(node, &backup);
            let old = self.restart_with(node, (directory, generation));
            self.left_behind.insert(node, old);
            self.try_locks();
        }
        self.restored_from = Some(backup);
    }

    /// A supervisor repeats the restore that made this cluster, on some machines. The others may be down.
    fn repeat_restore(&mut self, backup: &Backup) {
        let (some, others) = self.split_members();
        if one_in(2) {
            self.stop(&others);
        }
        let mut kept = Vec::new();
        for node in some {
            let stored = (self.restored_directory(node, backup), self.holders.generation_of[&node]);
            kept.push((node, self.restart_with(node, stored)));
        }
        self.world.run_ms(below(3_000));
        self.try_locks();
        others.iter().for_each(|node| self.world.start(*node));
        self.try_locks();
        for (node, stored) in kept {
            self.restart_with(node, stored);
        }
    }

    /// Reboots some machines with the data directories that they had before the restore.
    fn boot_directories_left_behind(&mut self) {
        let (some, _) = self.split_members();
        some.iter().for_each(|node| self.swap_with_directory_left_behind(*node));
        self.expect_clusters_to_notice_each_other();
        some.iter().for_each(|node| self.swap_with_directory_left_behind(*node));
    }

    fn swap_with_directory_left_behind(&mut self, node: NodeId) {
        let other = self.left_behind.remove(&node).expect("every machine was restored");
        let replaced = self.restart_with(node, other);
        self.left_behind.insert(node, replaced);
    }

    fn recover_beside_live_voters(&mut self, node: NodeId) {
        let others = self.members_but(node);
        let alive = pick(&others);
        self.stop(&others.into_iter().filter(|other| *other != alive && one_in(2)).collect::<Vec<_>>());
        if self.recovered_directory(node).is_ok() {
            self.violate(
                "a recovery is refused while a voter answers",
                format!("node {node} beside node {alive}"),
            );
        }
    }

    /// The other voters are down or cut off, and come back later. One of them may be recovered as well.
    fn recover_while_others_are_away(&mut self, node: NodeId, held: BTreeSet<u64>) {
        let others = self.members_but(node);
        match one_in(2) {
            true => self.stop(&others),
            false => self.isolate(node),
        }
        self.recover(node, held);
        if one_in(3) {
            let second = pick(&others);
            self.isolate(second);
            self.recover(second, BTreeSet::new());
        }
        self.world.heal();
        self.expect_clusters_to_notice_each_other();
        (self.members, self.restored_from) = (vec![node], None);
    }

    fn recover(&mut self, node: NodeId, held: BTreeSet<u64>) {
        match self.recovered_directory(node) {
            Ok(directory) => {
                let generation = self.holders.new_generation(held);
                self.restart_with(node, (directory, generation));
            }
            Err(error) => self.violate("a node whose voters are gone can be recovered", error),
        }
        self.try_locks();
    }

    fn expect_clusters_to_notice_each_other(&mut self) {
        self.try_locks();
        self.world.run_ms(NOTICED_WITHIN_MS);
        self.try_locks();
        let mut warns = BTreeMap::new();
        for replica in (1..=self.world.nodes).filter_map(|node| self.world.replica(node)) {
            let has_warning =
                replica.status().warnings.iter().any(|warning| warning.about.name() == "other_clusters");
            *warns.entry(replica.cluster_id().map(|id| id.to_string())).or_insert(false) |= has_warning;
        }
        if warns.len() > 1 && warns.values().any(|warns| !warns) {
            self.violate("clusters of one origin that meet say so at both ends", format!("{warns:?}"));
        }
    }

    /// Stops all nodes that are not members, and starts all members, also those that have stopped themselves.
    fn keep_one_cluster(&mut self) {
        for node in 1..=self.world.nodes {
            let is_member = self.members.contains(&node);
            if !is_member || self.world.replica(node).is_none() {
                self.world.crash(node, false);
            }
            if is_member {
                self.world.start(node);
            }
        }
        if !self.holders.are_served(&mut self.world) {
            self.violate("the cluster that the operator keeps serves", format!("members {:?}", self.members));
        }
        self.world.run_ms(2_000);
    }

    fn back_up(&mut self, node: NodeId) -> Option<Backup> {
        let (replica, held) = (self.world.replica(node)?, self.holders.held_at(node));
        let mut backup = self.world.complete(node, async move { replica.backup().await })?.ok()?;
        Some(Backup { bytes: std::iter::from_fn(|| backup.next_piece()).flatten().collect(), held })
    }

    fn restored_directory(&mut self, node: NodeId, backup: &Backup) -> Directory {
        executor::trace(|| format!("OPERATOR restores at node {node}"));
        let directory = Directory::new();
        let (disk, bytes) = (directory.memory.clone(), backup.bytes.clone());
        let members = (1..=self.world.nodes).map(|id| (id, format!("node-{id}"))).collect();
        let restore = async move { restore_onto::<SimRuntime>(disk, &bytes, node, members).await };
        self.world.complete(WORLD, restore).expect("a restore ends").expect("the backup is whole");
        directory
    }

    fn recovered_directory(&mut self, node: NodeId) -> Result<Directory, String> {
        executor::trace(|| format!("OPERATOR recovers at node {node}"));
        self.world.crash(node, false);
        let (old, network) = (self.world.directory(node), self.world.network.clone());
        // The node store outlives a recovery.
        let new = Directory { store: old.store.clone(), ..Directory::new() };
        let disk = new.memory.clone();
        let recover = async move {
            let mut survivor =
                Survivor::read(old.memory, Path::new("data"), node, old.store.high_water_mark()).await?;
            survivor.probe_with(|other| network.reach(node, other));
            survivor.recover::<SimRuntime>(wall_clocks::correct_ms(), || Ok(disk)).await
        };
        self.world
            .complete(WORLD, recover)
            .expect("a recovery ends")
            .map(|_| new)
            .map_err(|error| error.to_string())
    }

    /// Returns the data directory that the node had before.
    fn restart_with(&mut self, node: NodeId, (directory, generation): Stored) -> Stored {
        self.world.crash(node, false);
        executor::trace(|| format!("OPERATOR gives node {node} a data directory of generation {generation}"));
        let old = self.world.replace_directory(node, directory);
        self.world.start(node);
        (old, self.holders.generation_of.insert(node, generation).expect("every node has one"))
    }

    /// Splits the members randomly into two non-empty groups.
    fn split_members(&self) -> (Vec<NodeId>, Vec<NodeId>) {
        let (mut some, len) = (self.members.clone(), self.members.len() as u64);
        some.rotate_left(below(len) as usize);
        let others = some.split_off(1 + below(len - 1) as usize);
        (some, others)
    }

    fn members_but(&self, node: NodeId) -> Vec<NodeId> {
        self.members.iter().copied().filter(|other| *other != node).collect()
    }

    fn stop(&mut self, nodes: &[NodeId]) {
        for node in nodes {
            self.world.crash(*node, one_in(2));
        }
    }

    fn isolate(&mut self, node: NodeId) {
        let cut = Fault::Isolate { who: Target::Node(node), outgoing: true, incoming: true, ms: None };
        self.world.inject(cut, Place::at(node));
    }

    fn try_locks(&mut self) {
        self.holders.try_locks(&mut self.world);
    }

    fn violate(&mut self, invariant: &'static str, what: String) {
        self.violations.push(Violation::new(invariant, what));
    }
}
