//! An operator who errs while clients hold locks: wrong, overlapping and late lists, lost disks, older copies of disks.
//!
//! Nobody releases a lock here, and leases outlast the run. So each lock may be granted once, whatever the operator does;
//! there may be one cluster; and where a majority of its members has kept its disks, it serves in the end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use holdfast_core::{AttemptKey, HoldOptions, LockName, Metadata, Owner, Share, Ttl, Wait};
use holdfast_replica::requests::{Acquired, Attempt};
use holdfast_replica::runtime::env::NodeId;

use super::cluster::World;
use super::executor::{self, MS, Nanos, below, one_in};
use super::faults::{Fault, Place, Who};
use super::invariants::Violation;
use super::plan::Plan;
use super::run::{Extent, HEALING, Report};
use super::sometimes;

/// Machines that the cluster does not have yet.
const SPARES: u64 = 2;
/// What the operator does in one run.
const ACTS: u64 = 14;
/// Longer than any run.
const TTL_MS: u64 = 600_000;
/// Attempts after each act.
const TRIES: u64 = 6;

/// A grant that a client was told of.
#[derive(Clone, Debug)]
struct Grant {
    lock: u64,
    fence: u64,
    node: NodeId,
    asked: Nanos,
    told: Nanos,
}

struct Operator {
    world: World,
    grants: Arc<Mutex<Vec<Grant>>>,
    attempts: u64,
    /// The newest lock that somebody has asked for.
    locks: u64,
    /// Nodes whose disks were lost.
    wiped: BTreeSet<NodeId>,
    /// Nodes whose disks are older than they were.
    set_back: BTreeSet<NodeId>,
    clusters: BTreeSet<String>,
}

/// Runs a plan: of its faults none happens, only what the operator does.
pub(super) fn run(plan: &Plan) -> Report {
    executor::begin(plan.seed);
    drop(sometimes::take());
    let mut operator = Operator {
        world: World::new(&Plan { upgrade_ms: None, ..plan.clone() }),
        grants: Arc::default(),
        attempts: 0,
        locks: 0,
        wiped: BTreeSet::new(),
        set_back: BTreeSet::new(),
        clusters: BTreeSet::new(),
    };
    operator.start_all();
    for _ in 0..ACTS {
        operator.act();
        operator.try_locks();
        operator.note_clusters();
    }
    let serves = operator.heal();
    operator.lose_everything();
    let mut report = Report { violations: operator.judge(serves), ..Report::default() };
    report.extent =
        Extent { runs: 1, simulated_ms: executor::now() / MS, nodes: plan.nodes, ..Extent::default() };
    report.extent.grants = operator.grants.lock().expect("one thread").len() as u64;
    report.extent.faults = ACTS;
    report.sightings = sometimes::take();
    report.trace = operator.end();
    report
}

impl Operator {
    fn nodes(&self) -> u64 {
        self.world.nodes
    }

    fn run_ms(&mut self, ms: u64) {
        self.world.advance(executor::now() + ms * MS);
    }

    /// The first start: not at the same moment, and sometimes with a list that is corrected later.
    fn start_all(&mut self) {
        let wrong = one_in(3).then(|| 1 + below(self.nodes()));
        for node in 1..=self.nodes() {
            if wrong == Some(node) {
                self.world.give_list(node, [node, self.nodes() + 1].into());
            }
            self.world.start(node);
            self.run_ms(below(300));
        }
        if let Some(node) = wrong {
            self.run_ms(below(1_000));
            self.world.crash(node, false);
            self.world.give_list(node, (1..=self.nodes()).collect());
            self.world.start(node);
        }
        self.run_ms(1_500);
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
                self.run_ms(below(1_500));
                self.world.start(node);
            }
            7 => {
                let cut = Fault::Isolate {
                    who: Who::Node(node),
                    outgoing: true,
                    incoming: true,
                    ms: Some(below(2_000)),
                };
                self.world.strike(cut, Place::at(1));
            }
            _ => {
                for node in 1..=self.nodes() {
                    self.world.crash(node, false);
                }
                for node in 1..=self.nodes() {
                    self.world.start(node);
                    self.run_ms(below(200));
                }
            }
        }
        self.run_ms(below(1_200));
    }

    /// A node gets a list of some members and some that are none. One at least has kept its disk: nodes that have not, and
    /// are told of no other, cannot know that there was a cluster.
    fn restart_with(&mut self, node: NodeId) {
        let mut list: BTreeSet<_> = (1..=self.nodes() + SPARES).filter(|_| one_in(2)).collect();
        list.extend([node, self.any_sound()]);
        self.world.crash(node, false);
        self.world.give_list(node, list);
        self.world.start(node);
    }

    /// At least one node keeps its disk, and may be down meanwhile.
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
        self.run_ms(below(2_500));
        if is_away {
            self.world.start(survivor);
        }
    }

    /// A majority that is set back at once agrees on what it has: nobody can tell.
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

    /// The node's older copy and nodes that were down are a majority, and lack what was granted meanwhile.
    fn set_back_amid_restarts(&mut self, node: NodeId) {
        let others: Vec<_> = (1..=self.nodes()).filter(|other| *other != node).collect();
        let (late, known) = others.split_at(others.len() / 2);
        for other in late {
            self.world.crash(*other, false);
        }
        self.world.copy_disk(node);
        self.world.crash(node, false);
        self.world.start(node);
        self.run_ms(2_500);
        self.try_locks();
        self.world.crash(node, true);
        if self.world.set_back(node) {
            self.set_back.insert(node);
        }
        self.world.start(node);
        self.run_ms(1_500);
        for other in late {
            self.world.start(*other);
        }
        for other in known {
            self.world.crash(*other, false);
        }
        self.run_ms(2_500);
        self.try_locks();
        for other in known {
            self.world.start(*other);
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

    /// Clients ask for a new lock and for some that are held, each at some node.
    fn try_locks(&mut self) {
        self.locks += 1;
        for _ in 0..TRIES {
            let lock = if one_in(2) { self.locks } else { 1 + below(self.locks) };
            let node = 1 + below(self.nodes() + SPARES);
            self.ask(node, lock);
            self.run_ms(below(250));
        }
    }

    fn ask(&mut self, node: NodeId, lock: u64) {
        let Some(replica) = self.world.replica(node) else { return };
        self.attempts += 1;
        let wanted = Attempt {
            caller: None,
            lock: LockName::new(&format!("lock-{lock}")).expect("it is short"),
            key: AttemptKey(u128::from(self.attempts).to_be_bytes()),
            owner: Owner::default(),
            ttl: Ttl::from_ms(TTL_MS).expect("within the limits"),
            wait: Wait::from_ms(0).expect("within the limits"),
            metadata: Metadata::default(),
            session: None,
            share: Share::Exclusive,
            terms: HoldOptions::default(),
        };
        let (grants, asked) = (self.grants.clone(), executor::now());
        executor::spawn_on(node, async move {
            if let Ok((Acquired::Granted(grant), delivery)) = replica.acquire(wanted).await {
                delivery.delivered();
                let (fence, told) = (grant.fence.0, executor::now());
                grants.lock().expect("one thread").push(Grant { lock, fence, node, asked, told });
            }
        });
    }

    fn note_clusters(&mut self) {
        for node in 1..=self.nodes() + SPARES {
            let cluster = self.world.replica(node).and_then(|replica| replica.cluster_id());
            self.clusters.extend(cluster.map(|cluster| cluster.to_string()));
        }
    }

    /// Everything works again, as far as the operator has not ruined it. Whether a new lock was granted then.
    fn heal(&mut self) -> bool {
        for node in 1..=self.nodes() {
            self.world.give_list(node, (1..=self.nodes()).collect());
        }
        self.world.heal();
        let begin = executor::now();
        self.locks += 1;
        while executor::now() < begin + HEALING {
            for node in 1..=self.nodes() {
                self.ask(node, self.locks);
            }
            self.run_ms(500);
            if self.grants.lock().expect("one thread").iter().any(|grant| grant.lock == self.locks) {
                break;
            }
        }
        self.run_ms(5_000); // The last answers come.
        self.note_clusters();
        self.grants.lock().expect("one thread").iter().any(|grant| grant.lock == self.locks)
    }

    /// All disks are lost, and a new cluster is founded: it knows no lock, and its fences are higher all the same.
    fn lose_everything(&mut self) {
        for node in 1..=self.nodes() {
            self.world.crash(node, true);
            self.world.wipe(node);
        }
        for node in 1..=self.nodes() {
            self.world.start(node);
        }
        self.run_ms(3_000);
        self.locks += 1;
        self.ask(1, self.locks);
        self.run_ms(1_000);
    }

    fn judge(&self, serves: bool) -> Vec<Violation> {
        let grants = self.grants.lock().expect("one thread");
        let mut violations = Vec::new();
        let mut held: BTreeMap<u64, &Grant> = BTreeMap::new();
        for grant in grants.iter() {
            if let Some(first) = held.insert(grant.lock, grant) {
                let what =
                    format!("at node {} and at node {}: {first:?}, then {grant:?}", first.node, grant.node);
                violations.push(Violation::new("no slip of an operator grants a lock twice", what));
            }
            let later = grants.iter().find(|later| later.asked > grant.told && later.fence <= grant.fence);
            if let Some(later) = later {
                let what = format!("{grant:?}, then {later:?}");
                violations.push(Violation::new("later fences are higher, whatever was done", what));
            }
        }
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

    fn end(self) -> executor::Trace {
        let Self { mut world, .. } = self;
        for spare in world.nodes + 1..=world.nodes + SPARES {
            world.crash(spare, false);
        }
        world.end(0)
    }
}
