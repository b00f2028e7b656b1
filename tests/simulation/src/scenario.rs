//! A cluster for scripted scenarios.

use std::sync::{Arc, Mutex};

use holdfast_core::command;
use holdfast_replica::requests::{CallFailure, WaitOutcome};
use holdfast_replica::runtime::env::NodeId;

pub(super) use super::attempt::{attempt_of, key};
use super::clients::SimReplica;
use super::cluster::World;
use super::executor::{self, MS, Nanos};
use super::faults::{Fault, Place};
use super::history::name;
use super::invariants::{self, Violation};
use super::plan::{Plan, Profile, Tuning};

/// A cluster on which a test acts.
pub(super) struct Scenario {
    pub(super) world: World,
}

/// The reply to a call, once it arrives.
pub(super) struct PendingReply<T>(Arc<Mutex<Option<(T, Nanos)>>>);

impl<T: Clone> PendingReply<T> {
    /// The response, once it has arrived.
    pub(super) fn now(&self) -> Option<T> {
        self.0.lock().unwrap().as_ref().map(|(told, _)| told.clone())
    }

    /// When the response arrived.
    pub(super) fn at(&self) -> Option<Nanos> {
        self.0.lock().unwrap().as_ref().map(|(_, at)| *at)
    }
}

impl Scenario {
    /// Starts a cluster and waits until it has a leader.
    pub(super) fn new(nodes: u64, tuning: Tuning) -> Self {
        let plan = Plan { nodes, clients: 0, tuning, upgrade_ms: None, ..Plan::of(1, Profile::Mixed) };
        executor::begin(plan.seed);
        let mut world = World::new(&plan);
        for node in 1..=nodes {
            executor::set_rate(node, 1_000_000);
            world.start(node);
        }
        let mut scenario = Self { world };
        scenario.run_until("the cluster is formed", |scenario| {
            scenario.world.leader().is_some()
                && (1..=nodes).all(|node| scenario.replica(node).status().not_ready.is_none())
        });
        scenario
    }

    pub(super) fn run_ms(&mut self, ms: u64) {
        self.world.run_ms(ms);
    }

    /// Runs until the condition holds.
    ///
    /// # Panics
    /// If it is not so within a minute.
    pub(super) fn run_until(&mut self, what: &str, is_true: impl Fn(&Self) -> bool) {
        let deadline = executor::now() + 60_000 * MS;
        while !is_true(self) {
            assert!(executor::now() < deadline, "{what}, within a minute");
            self.run_ms(5);
        }
    }

    pub(super) fn inject(&mut self, fault: Fault) {
        self.world.inject(fault, Place::at(1));
    }

    pub(super) fn replica(&self, node: NodeId) -> SimReplica {
        self.world.replica(node).expect("the node runs")
    }

    pub(super) fn leader(&self) -> NodeId {
        self.world.leader().expect("somebody leads")
    }

    pub(super) fn followers(&self) -> Vec<NodeId> {
        let leader = self.leader();
        (1..=self.world.nodes).filter(|node| *node != leader).collect()
    }

    /// Sends a request without waiting for the response. The request is lost if the node crashes.
    pub(super) fn call<T, F>(&self, node: NodeId, call: impl FnOnce(SimReplica) -> F) -> PendingReply<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let told = Arc::new(Mutex::new(None));
        let (tell, future) = (told.clone(), call(self.replica(node)));
        executor::spawn_on(node, async move {
            let response = future.await;
            *tell.lock().unwrap() = Some((response, executor::now()));
        });
        PendingReply(told)
    }

    /// Calls a node and waits for its response.
    pub(super) fn ask<T, F>(&mut self, node: NodeId, call: impl FnOnce(SimReplica) -> F) -> T
    where
        T: Clone + Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let told = self.call(node, call);
        self.run_until("an answer", |_| told.at().is_some());
        told.now().expect("that was waited for")
    }

    /// Requests lock 0 without waiting for the response.
    pub(super) fn acquire(
        &self,
        node: NodeId,
        attempt: u8,
        ttl_ms: u64,
        wait_ms: u64,
    ) -> PendingReply<Result<WaitOutcome, CallFailure>> {
        let wanted = attempt_of(attempt, ttl_ms, wait_ms);
        self.call(node, |replica| async move {
            let (acquired, delivery) = replica.acquire(wanted).await?;
            delivery.delivered();
            Ok(acquired)
        })
    }

    /// Acquires lock 0, which must be free, and returns the fence.
    pub(super) fn hold(&mut self, node: NodeId, attempt: u8, ttl_ms: u64) -> u64 {
        let told = self.acquire(node, attempt, ttl_ms, 0);
        self.run_until("a grant", |_| told.at().is_some());
        match told.now() {
            Some(Ok(WaitOutcome::Granted(grant))) => grant.fence.0,
            other => panic!("lock 0 is free: {other:?}"),
        }
    }

    /// The fence of lock 0's holder, from a linearizable read at the leader.
    pub(super) fn holder(&mut self) -> Option<u64> {
        let leader = self.leader();
        self.ask(leader, |replica| async move {
            let look = |table: &holdfast_core::LockTable, now| {
                table.view(&name(0), now).holders.first().map(|holder| holder.fence.0)
            };
            replica.read(holdfast_replica::requests::Consistency::Linearizable, look).await.unwrap()
        })
    }

    /// Writes this many entries that do not concern lock 0.
    pub(super) fn write_entries(&mut self, count: u64) {
        for _ in 0..count {
            let leader = self.leader();
            let lock = name(9);
            drop(self.ask(leader, |replica| async move {
                replica.propose(command::Release::new(lock, key(99))).await
            }));
        }
    }

    /// Ends the run and returns its violations.
    pub(super) fn end(mut self) -> Vec<Violation> {
        self.world.note_digests();
        let mut violations = invariants::check(&self.world.journal.lock(), &[], &[], &[], (&[], 0));
        violations.extend(self.world.failures.lock().unwrap().iter().cloned());
        drop(self.world.end(0));
        violations
    }
}

/// No snapshot or purge happens within a test.
pub(super) const NO_SNAPSHOTS: Tuning = Tuning {
    snapshot_log_bytes: 1 << 20,
    log_kept_bytes: 1 << 20,
    segment_bytes: 1 << 20,
    housekeeping_ms: 500,
};

/// Snapshots and purges after a few entries.
pub(super) const FREQUENT_SNAPSHOTS: Tuning =
    Tuning { snapshot_log_bytes: 1_000, log_kept_bytes: 300, segment_bytes: 1_000, housekeeping_ms: 100 };
