//! The state of a run: nodes, disks, network, clients and scheduled faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::{ClusterVersion, VersionRange};
use holdfast_replica::network::Peering;
use holdfast_replica::requests::CheckKind;
use holdfast_replica::runtime::Housekeeping;
use holdfast_replica::runtime::env::NodeId;
use holdfast_replica::start::{DataDir, KnownPeers, ReplicaParts};
use holdfast_replica::storage::disk::MemoryDisk;
use holdfast_replica::storage::log::LogLimits;
use holdfast_replica::storage::node_store::MemoryNodeStore;

use super::clients::{Client, Failures, Replicas, SimReplica};
use super::coverage::saw;
use super::disk::{DiskHealth, SimDisk};
use super::executor::{self, MS, Nanos, Shared, WORLD, below, run_until};
use super::faults::{Fault, Place};
use super::history::History;
use super::invariants::Violation;
use super::journal::SharedJournal;
use super::network::{Network, SimTransport};
use super::plan::{Plan, Tuning};
use super::run::FORMING;
use super::runtime::SimRuntime;
use super::triggers::Triggers;
use super::wall_clocks;
use super::watchers::WATCHERS;

/// The first client id.
pub(super) const FIRST_CLIENT: u64 = 1_000;

/// A node's data directory. Clones share its content.
#[derive(Clone)]
pub(super) struct Directory {
    pub(super) memory: Arc<MemoryDisk>,
    pub(super) store: Arc<MemoryNodeStore>,
}

impl Directory {
    pub(super) fn new() -> Self {
        Self { memory: Arc::default(), store: Arc::new(MemoryNodeStore::new()) }
    }
}

/// The state that survives a node's process.
struct Hardware {
    directory: Directory,
    condition: DiskHealth,
    /// The node's configured initial members. `None` means all nodes of the run.
    list: Option<BTreeSet<NodeId>>,
    /// A copy of the disk that the operator has made.
    copy: Option<Arc<MemoryDisk>>,
}

impl Hardware {
    fn new() -> Self {
        Self { directory: Directory::new(), condition: DiskHealth::default(), list: None, copy: None }
    }
}

/// The complete state of a run.
pub(super) struct World {
    pub(super) nodes: u64,
    pub(super) network: Network,
    pub(super) triggers: Triggers,
    pub(super) journal: SharedJournal,
    pub(super) history: History,
    /// Scheduled faults, by time and number.
    pub(super) schedule: BTreeMap<(Nanos, u64), Fault>,
    pub(super) schedule_number: u64,
    /// Nodes that are shutting down.
    pub(super) stopping: Shared<BTreeSet<NodeId>>,
    /// Nodes that were the leader when they lost power.
    crashed_leaders: BTreeSet<NodeId>,
    /// Violations that were detected during the run.
    pub(super) failures: Failures,
    /// The leader priorities with which the nodes start, if not 0.
    pub(super) priorities: BTreeMap<NodeId, i32>,
    /// Whether any disk has been replaced with an older copy.
    has_rolled_back: bool,
    tuning: Tuning,
    /// Nodes that start after this time support a newer cluster version.
    upgrade: Option<Nanos>,
    hardware: BTreeMap<NodeId, Hardware>,
    running: BTreeSet<NodeId>,
    pub(super) replicas: Replicas,
}

impl World {
    pub(super) fn new(plan: &Plan) -> Self {
        wall_clocks::correct_all();
        let triggers = Triggers::default();
        for node in (1..=plan.nodes).chain(FIRST_CLIENT..FIRST_CLIENT + plan.clients) {
            executor::set_rate(node, 975_000 + below(50_001));
        }
        Self {
            nodes: plan.nodes,
            network: Network::new(triggers.clone()),
            triggers,
            journal: SharedJournal::default(),
            history: History::default(),
            schedule: BTreeMap::new(),
            schedule_number: 0,
            stopping: Shared::default(),
            crashed_leaders: BTreeSet::new(),
            failures: Arc::default(),
            priorities: (1..=plan.nodes).zip(0..).filter(|_| plan.seed.is_multiple_of(4)).collect(),
            has_rolled_back: false,
            tuning: plan.tuning,
            upgrade: plan.upgrade_ms.map(|ms| FORMING + ms * MS),
            hardware: (1..=plan.nodes).map(|node| (node, Hardware::new())).collect(),
            running: BTreeSet::new(),
            replicas: Replicas::default(),
        }
    }

    pub(super) fn condition(&self, node: NodeId) -> &DiskHealth {
        &self.hardware[&node].condition
    }

    /// Runs until this true time, and injects the scheduled and triggered faults.
    pub(super) fn advance(&mut self, until: Nanos) {
        loop {
            let next = self.schedule.first_key_value().map(|((at, _), _)| *at).filter(|at| *at <= until);
            let is_there = run_until(next.unwrap_or(until));
            for (fault, there) in self.triggers.take_due() {
                self.inject(fault, there);
            }
            if !is_there {
                continue;
            }
            if next.is_none() {
                return;
            }
            if let Some((_, fault)) = self.schedule.pop_first() {
                self.inject(fault, Place::at(1));
            }
        }
    }

    pub(super) fn run_ms(&mut self, ms: u64) {
        self.advance(executor::now() + ms * MS);
    }

    /// Runs until `task` has ended on `node`. None if the node ends first.
    pub(super) fn complete<T: Send + 'static>(
        &mut self,
        node: u64,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (send, mut result) = tokio::sync::oneshot::channel();
        executor::spawn_on(node, async move { drop(send.send(task.await)) });
        loop {
            self.run_ms(5);
            match result.try_recv() {
                Err(tokio::sync::oneshot::error::TryRecvError::Empty) => {}
                result => return result.ok(),
            }
        }
    }

    pub(super) fn start(&mut self, node: NodeId) {
        if !self.running.insert(node) {
            return;
        }
        executor::trace(|| format!("node {node} starts"));
        if let Some(down) = self.journal.lock().downs.iter_mut().rfind(|down| down.0 == node) {
            down.2 = executor::now();
        }
        let hardware = &self.hardware[&node];
        let Directory { memory, store } = hardware.directory.clone();
        let disk = Arc::new(SimDisk::new(node, memory, hardware.condition.clone(), self.triggers.clone()));
        let (network, replicas, failures) =
            (self.network.clone(), self.replicas.clone(), self.failures.clone());
        let (stopping, condition) = (self.stopping.clone(), hardware.condition.clone());
        let list = hardware.list.clone().unwrap_or_else(|| (1..=self.nodes).collect());
        let initial_cluster = list.into_iter().map(|id| (id, format!("node-{id}"))).collect();
        let leader_priority = self.priorities.get(&node).copied().unwrap_or_default();
        let on_applied = self.journal.listener(node);
        let (tuning, supported_versions) = (self.tuning, self.supported_versions());
        executor::spawn_on(node, async move {
            let fail = |why: String| {
                executor::trace(|| format!("node {node} FAILED: {why}"));
                if !condition.has_failed_sync() {
                    let what = format!("node {node}: {why}");
                    failures
                        .lock()
                        .expect("one thread")
                        .push(Violation::new("nodes stay up", what).at(executor::now()));
                }
            };
            let limits = LogLimits { segment_bytes: tuning.segment_bytes, cache_bytes: 4_000 };
            let directory =
                match DataDir::open_with::<SimRuntime>(disk, store, node, supported_versions, limits).await {
                    Ok(directory) => directory,
                    Err(error) => return fail(error.to_string()),
                };
            if directory.trimmed.is_some() {
                saw("a torn tail trimmed");
            }
            let identity = Arc::new(directory.peer_identity("simulated"));
            let known_peers = KnownPeers::<SimRuntime>::new(&directory);
            let peering = Peering::new(identity.clone(), Arc::new(known_peers.clone()));
            let transport = Arc::new(SimTransport { node, network: network.clone() });
            let parts = ReplicaParts {
                lost_peers: network.lost_peers(node),
                initial_cluster,
                leader_priority,
                housekeeping: Housekeeping {
                    every: Duration::from_millis(tuning.housekeeping_ms),
                    snapshot_log_bytes_min: tuning.snapshot_log_bytes,
                    log_kept_bytes: tuning.log_kept_bytes,
                    compare_every: Duration::from_secs(3),
                },
                on_applied: Some(on_applied),
                version: "simulated".into(),
                wall_clock: wall_clocks::shown_ms,
                ..ReplicaParts::for_tests(directory, transport)
            };
            match SimReplica::start(parts).await {
                Ok(replica) => {
                    known_peers.follow(&replica);
                    network.register(node, peering, replica.service());
                    let followed = replica.clone();
                    executor::spawn_on(node, async move { followed.update_identity(&identity).await });
                    replicas.lock().expect("one thread").insert(node, replica.clone());
                    let why = replica.failed().await;
                    if !stopping.lock().expect("one thread").contains(&node) {
                        fail(why);
                        // The process exits.
                        network.deregister(node);
                        network.reset_connections(node);
                        executor::spawn_on(WORLD, async move {
                            drop(replicas.lock().expect("one thread").remove(&node));
                            executor::kill(node);
                        });
                    }
                }
                Err(error) => fail(error.to_string()),
            }
        });
    }

    /// Sets the initial member list for the node's future starts, and creates its machine if needed.
    pub(super) fn give_list(&mut self, node: NodeId, list: BTreeSet<NodeId>) {
        self.hardware.entry(node).or_insert_with(Hardware::new).list = Some(list);
    }

    /// Replaces the node's disk with an empty one.
    pub(super) fn wipe(&mut self, node: NodeId) {
        let Some(hardware) = self.hardware.remove(&node) else { return };
        self.hardware.insert(node, Hardware { list: hardware.list, ..Hardware::new() });
        self.count_directory_change(node);
    }

    pub(super) fn directory(&self, node: NodeId) -> Directory {
        self.hardware[&node].directory.clone()
    }

    /// Gives a stopped node another data directory, and returns the one that it had.
    pub(super) fn replace_directory(&mut self, node: NodeId, directory: Directory) -> Directory {
        self.count_directory_change(node);
        std::mem::replace(&mut self.hardware.get_mut(&node).expect("the machine exists").directory, directory)
    }

    /// Keeps the node's messages in flight from using the handshake of its new directory, which no real connection could.
    fn count_directory_change(&self, node: NodeId) {
        self.network.with(|links| *links.directory_changes.entry(node).or_default() += 1);
    }

    /// The operator copies the node's disk.
    pub(super) fn copy_disk(&mut self, node: NodeId) {
        if let Some(hardware) = self.hardware.get_mut(&node) {
            hardware.copy = Some(Arc::new(hardware.directory.memory.copy()));
        }
    }

    /// Replaces the disk with its earlier copy. Returns false if there is no copy.
    pub(super) fn set_back(&mut self, node: NodeId) -> bool {
        let Some(hardware) = self.hardware.get_mut(&node) else { return false };
        let Some(copy) = &hardware.copy else { return false };
        hardware.directory = Directory { memory: Arc::new(copy.copy()), ..Directory::new() };
        self.has_rolled_back = true;
        true
    }

    /// The cluster versions that a newly started node supports.
    fn supported_versions(&self) -> VersionRange {
        match self.upgrade.filter(|at| executor::now() < *at) {
            // The upgrade time also selects which release runs before the upgrade.
            Some(at) => {
                let released = [
                    ClusterVersion::FIRST,
                    ClusterVersion::SECOND,
                    ClusterVersion::THIRD,
                    ClusterVersion::FOURTH,
                    ClusterVersion::FIFTH,
                    ClusterVersion::SIXTH,
                    ClusterVersion::SEVENTH,
                    ClusterVersion::EIGHTH,
                ];
                let newest = released[(at / MS) as usize % released.len()];
                VersionRange { newest, ..VersionRange::SUPPORTED }
            }
            None => VersionRange::SUPPORTED,
        }
    }

    /// Kills a node between two steps. With `power`, unsynced writes are lost. Returns false if it is not running.
    pub(super) fn crash(&mut self, node: NodeId, power: bool) -> bool {
        if !self.running.remove(&node) {
            return false;
        }
        // All node processes end in this function, so the assertions cover every profile.
        assert!(
            self.has_rolled_back || !self.has_diverged(node),
            "node {node} reports divergence without a rollback"
        );
        self.check_comparisons(node);
        executor::trace(|| format!("node {node} {}", if power { "loses power" } else { "is killed" }));
        self.stopping.lock().expect("one thread").remove(&node);
        if self.note_leader(node) && power {
            self.crashed_leaders.insert(node);
        }
        self.journal.lock().downs.push((node, executor::now(), Nanos::MAX));
        self.network.deregister(node);
        if !power {
            self.network.reset_connections(node); // A machine without power sends no reset.
        }
        let replica = self.replicas.lock().expect("one thread").remove(&node);
        executor::kill(node);
        drop(replica);
        self.hardware[&node].directory.memory.reopen();
        self.condition(node).forget_failed_sync();
        if power {
            self.hardware[&node].directory.memory.crash(|unsynced| {
                usize::try_from(below(unsynced as u64 + 1)).expect("no more than there was")
            });
        }
        if self.running.is_empty() {
            saw("all nodes down at once");
        }
        true
    }

    /// Shuts a node down gracefully: it transfers leadership, finishes requests in flight and exits.
    pub(super) fn stop(&mut self, node: NodeId) {
        let Some(replica) = self.replica(node) else { return };
        if !self.stopping.lock().expect("one thread").insert(node) {
            return;
        }
        executor::trace(|| format!("node {node} is told to end"));
        let led = replica.status().is_leader;
        executor::spawn_on(node, async move {
            replica.drain().await;
            if led && replica.status().leader_id.is_some_and(|leader| leader != node) {
                saw("leadership handed over by a node that stops");
            }
            replica.shutdown().await;
        });
    }

    /// Records a leader's uncommitted entries before a fault. Returns whether the node leads.
    pub(super) fn note_leader(&mut self, node: NodeId) -> bool {
        let Some(status) = self.replica(node).map(|replica| replica.status()) else { return false };
        if status.is_leader && status.last_log_index > status.committed_index {
            self.journal.lock().in_flight.push((status.term, status.last_log_index));
        }
        if status.is_leader && self.crashed_leaders.remove(&node) {
            saw("a leader restored after a power cut");
        }
        status.is_leader
    }

    pub(super) fn has_diverged(&self, node: NodeId) -> bool {
        let checks = self.replica(node).map(|replica| replica.status().checks).unwrap_or_default();
        checks.iter().any(|check| check.kind == CheckKind::Diverged && check.failure.is_some())
    }

    /// A node may only report that the replicas differ if they do.
    fn check_comparisons(&self, node: NodeId) {
        let Some(comparison) = self.replica(node).map(|replica| replica.status().comparison) else { return };
        if !comparison.ages.is_empty() {
            saw("a node compared its lock table with a peer's");
        }
        let may_differ = self.has_rolled_back || !self.journal.lock().divergences.is_empty();
        assert!(may_differ || comparison.mismatches == 0, "node {node} reports that equal replicas differ");
    }

    pub(super) fn is_stopping(&self, node: NodeId) -> bool {
        self.stopping.lock().expect("one thread").contains(&node)
    }

    pub(super) fn replica(&self, node: NodeId) -> Option<SimReplica> {
        self.replicas.lock().expect("one thread").get(&node).cloned()
    }

    /// The node that considers itself leader in the highest term.
    pub(super) fn leader(&self) -> Option<NodeId> {
        let replicas: Vec<SimReplica> = self.replicas.lock().expect("one thread").values().cloned().collect();
        let leaders = replicas.iter().map(|replica| (replica.status(), replica.node_id()));
        let leading = leaders.filter(|(status, _)| status.is_leader);
        leading.map(|(status, node)| (status.term, node)).max().map(|(_, node)| node)
    }

    pub(super) fn client(&self, id: u64) -> Client {
        let (network, triggers) = (self.network.clone(), self.triggers.clone());
        let (replicas, failures) = (self.replicas.clone(), self.failures.clone());
        Client::new(id, self.nodes, network, triggers, replicas, failures, self.history.clone())
    }

    /// Ends the run and returns its trace.
    pub(super) fn end(mut self, clients: u64) -> executor::Trace {
        for node in 1..=self.nodes {
            self.crash(node, false);
        }
        for client in FIRST_CLIENT..FIRST_CLIENT + clients {
            executor::kill(client);
        }
        for watcher in WATCHERS {
            executor::kill(watcher);
        }
        executor::kill(WORLD);
        executor::end()
    }

    /// Records each replica's state hash and applied index in the journal.
    pub(super) fn note_digests(&mut self) {
        let replicas: Vec<SimReplica> = self.replicas.lock().expect("one thread").values().cloned().collect();
        for replica in replicas {
            let journal = self.journal.clone();
            executor::spawn_on(WORLD, async move {
                let (index, digest) = {
                    let (index, state) = replica.state();
                    (index, state.digest())
                };
                journal.lock().note_digest(replica.node_id(), index, digest);
            });
        }
        self.advance(executor::now() + MS);
    }
}
