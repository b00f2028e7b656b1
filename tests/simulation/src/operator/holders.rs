//! Clients that take locks and keep them. Leases outlast the run, so a cluster may grant each lock once.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::{AttemptKey, LockName};
use holdfast_replica::requests::{Attempt, WaitOutcome};
use holdfast_replica::runtime::env::NodeId;

use crate::attempt::attempt_of;
use crate::cluster::World;
use crate::coverage;
use crate::executor::{self, MS, Nanos, Shared, below, one_in};
use crate::invariants::Violation;
use crate::run::{HEALING, Report, Totals};

/// Longer than any run.
const TTL_MS: u64 = 3_600_000;
/// Attempts in one round of load.
const TRIES: u64 = 6;

/// A grant that a client received.
#[derive(Clone, Debug)]
struct Grant {
    lock: u64,
    fence: u64,
    node: NodeId,
    generation: usize,
    asked: Nanos,
    told: Nanos,
}

/// A cluster that the operator has made on purpose: the first one, a restored one or a recovered one.
#[derive(Default)]
struct Generation {
    made: Nanos,
    /// The locks that were already held in the state that this cluster was created from.
    inherited: BTreeSet<u64>,
}

pub(super) struct Holders {
    /// The highest node id that clients contact.
    machines: u64,
    grants: Shared<Vec<Grant>>,
    attempts: u64,
    /// The newest lock that a client has requested.
    locks: u64,
    generations: Vec<Generation>,
    /// The generation of each node's data directory.
    pub(super) generation_of: BTreeMap<NodeId, usize>,
}

impl Holders {
    pub(super) fn new(machines: u64) -> Self {
        let (generations, generation_of) =
            (vec![Generation::default()], (1..=machines).map(|node| (node, 0)).collect());
        Self { machines, grants: Shared::default(), attempts: 0, locks: 0, generations, generation_of }
    }

    pub(super) fn new_generation(&mut self, inherited: BTreeSet<u64>) -> usize {
        self.generations.push(Generation { made: executor::now(), inherited });
        self.generations.len() - 1
    }

    /// The locks that clients know to be held in the node's cluster.
    pub(super) fn held_at(&self, node: NodeId) -> BTreeSet<u64> {
        let (generation, grants) = (self.generation_of[&node], self.grants.lock().expect("one thread"));
        let granted = grants.iter().filter(|grant| grant.generation == generation).map(|grant| grant.lock);
        granted.chain(self.generations[generation].inherited.iter().copied()).collect()
    }

    /// Asks for a new lock and for some that are held, each at a random node.
    pub(super) fn try_locks(&mut self, world: &mut World) {
        self.locks += 1;
        for _ in 0..TRIES {
            let lock = if one_in(2) { self.locks } else { 1 + below(self.locks) };
            self.ask(world, 1 + below(self.machines), lock);
            world.run_ms(below(250));
        }
    }

    /// Whether some node grants a new lock within the time for healing.
    pub(super) fn are_served(&mut self, world: &mut World) -> bool {
        let (begin, first) = (executor::now(), self.locks + 1);
        while executor::now() < begin + HEALING {
            self.locks += 1;
            (1..=world.nodes).for_each(|node| self.ask(world, node, self.locks));
            world.run_ms(500);
            if self.grants.lock().expect("one thread").iter().any(|grant| grant.lock >= first) {
                return true;
            }
        }
        false
    }

    fn ask(&mut self, world: &World, node: NodeId, lock: u64) {
        let Some(replica) = world.replica(node) else { return };
        self.attempts += 1;
        let wanted = Attempt {
            lock: LockName::new(&format!("lock-{lock}")).expect("it is short"),
            key: AttemptKey(u128::from(self.attempts).to_be_bytes()),
            ..attempt_of(0, TTL_MS, 0)
        };
        let (grants, generation, asked) = (self.grants.clone(), self.generation_of[&node], executor::now());
        executor::spawn_on(node, async move {
            if let Ok((WaitOutcome::Granted(grant), delivery)) = replica.acquire(wanted).await {
                delivery.delivered();
                let (fence, told) = (grant.fence.0, executor::now());
                grants.lock().expect("one thread").push(Grant { lock, fence, node, generation, asked, told });
            }
        });
    }

    /// Ends the run, checks the grants, and adds any failures to `violations`.
    pub(super) fn report(self, mut world: World, acts: u64, mut violations: Vec<Violation>) -> Report {
        let grants = self.grants.lock().expect("one thread").clone();
        let mut held = BTreeMap::new();
        for grant in &grants {
            let generation = &self.generations[grant.generation];
            let first = held.insert((grant.generation, grant.lock), grant);
            if first.is_some() || generation.inherited.contains(&grant.lock) {
                let what = format!("at node {}: {grant:?}, after {first:?}", grant.node);
                violations.push(Violation::new("no slip of an operator grants a lock twice", what));
            }
            // There are no guarantees for an old cluster that keeps running alongside a newer one.
            let is_earlier = |other: &&Grant| {
                other.told < if other.generation == grant.generation { grant.asked } else { generation.made }
            };
            if let Some(earlier) = grants.iter().filter(is_earlier).find(|other| other.fence >= grant.fence) {
                let what = format!("{earlier:?}, then {grant:?}");
                violations.push(Violation::new("later fences are higher, whatever was done", what));
            }
        }
        let (simulated_ms, nodes, grants) = (executor::now() / MS, world.nodes, grants.len() as u64);
        let totals = Totals { runs: 1, simulated_ms, nodes, grants, faults: acts, ..Totals::default() };
        for spare in world.nodes + 1..=self.machines {
            world.crash(spare, false);
        }
        Report { violations, totals, coverage: coverage::take(), trace: world.end(0) }
    }
}
