//! The commands, reads and lifecycle of a replica.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::command::Command;
use holdfast_core::planted::{Bug, planted};
use holdfast_core::{
    AttemptKey, AttemptRef, ClusterTime, LockName, LockTable, ManyGrant, Rejection, SnapshotView,
};
use openraft_rt::Select2;

use crate::propose::error::{CallFailure, RequestError};
use crate::requests::acquire::{self, AcquireState, Delivery};
use crate::requests::calls::{Attempt, Consistency, ManyAttempt, WaitOutcome};
use crate::requests::components::Components;
use crate::requests::inbound_rpc::SharedService;
use crate::runtime::env::{NodeId, PeerService, Runtime};
use crate::runtime::overload::Overload;
use crate::storage::disk::blocking;

/// One member of a cluster. Cheap to clone.
pub struct Replica<R: Runtime>(pub(crate) Arc<Components<R>>);

impl<R: Runtime> Clone for Replica<R> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<R: Runtime> std::fmt::Debug for Replica<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Replica({})", self.0.node.id)
    }
}

impl<R: Runtime> Replica<R> {
    /// Takes the lock, or joins its queue. Dropping the future or the wait abandons the call.
    pub fn start_acquire(
        &self,
        attempt: Attempt,
    ) -> impl Future<Output = Result<AcquireState, CallFailure>> + Send + use<R> {
        acquire::start_one(self.0.clone(), attempt)
    }

    /// Like [`Replica::start_acquire`], for several locks.
    pub async fn start_acquire_many(
        &self,
        attempt: ManyAttempt,
    ) -> Result<AcquireState<ManyGrant>, CallFailure> {
        acquire::start_many(self.0.clone(), attempt).await
    }

    /// Takes the lock, or waits for it. It resolves within the wait plus [`crate::runtime::CALL_TIMEOUT`].
    pub fn acquire(
        &self,
        attempt: Attempt,
    ) -> impl Future<Output = Result<(WaitOutcome, Delivery), CallFailure>> + Send + use<R> {
        let started = self.start_acquire(attempt);
        async move { started.await?.finish().await }
    }

    /// Like [`Replica::acquire`], for several locks.
    pub async fn acquire_many(
        &self,
        attempt: ManyAttempt,
    ) -> Result<(WaitOutcome<ManyGrant>, Delivery), CallFailure> {
        self.start_acquire_many(attempt).await?.finish().await
    }

    /// Commits a command, and returns the state machine's reply.
    pub async fn propose<C: Command>(&self, command: C) -> Result<C::Output, CallFailure> {
        if C::ADDS_STATE {
            self.0.check_may_add_state()?;
        }
        let op = self.0.as_caller(command.caller(), command.into_op());
        let early = if planted(Bug::RenewalAnsweredBeforeCommit) { self.0.renew_early(&op) } else { None };
        let response = match early {
            Some(response) => response,
            None => self.0.commit(&op, C::IF_DUPLICATE).await?,
        };
        Ok(C::reply(response).expect("the state machine returns the reply type of the command"))
    }

    /// Estimates the cluster time without a call to the leader, for metrics. The time of an idle table stands still.
    pub fn estimated_now(&self) -> ClusterTime {
        self.0.consensus.leadership.estimated_now(&self.0.effects.progress.get())
    }

    /// Estimates the remaining lease in thousandths of its TTL, for metrics. `None` for unknown holds and those of
    /// sessions.
    pub fn lease_margin(&self, attempt_ref: &AttemptRef) -> Option<u64> {
        let now = self.estimated_now();
        let (left_ms, ttl) =
            self.0.consensus.machine.read(|state| state.table.lease_left(attempt_ref, now))?;
        Some((left_ms * 1_000 / ttl.ms()).min(1_000))
    }

    /// Explains a wait timeout from the local state: the first held lock of `locks`, or else the first lock.
    pub fn blocker<'a>(
        &self,
        locks: impl IntoIterator<Item = &'a LockName>,
    ) -> Option<(LockName, Rejection)> {
        let is_held = |rejection: &Rejection| matches!(rejection, Rejection::Held { holder: Some(_), .. });
        self.0.consensus.machine.read(|state| {
            let mut reported =
                locks.into_iter().map(|lock| (lock.clone(), state.table.held(lock))).peekable();
            let first = reported.peek().cloned();
            reported.find(|(_, rejection)| is_held(rejection)).or(first)
        })
    }

    /// The locks that a multi-lock attempt holds or waits for, according to this node's state.
    pub fn parts_of_many(&self, key: &AttemptKey) -> Vec<AttemptRef> {
        self.0.consensus.machine.read(|state| state.table.parts_of_many(key).unwrap_or_default().to_vec())
    }

    /// Runs `look` on the table with the leader's cluster time. A stale read gets the table's time.
    pub async fn read<T>(
        &self,
        consistency: Consistency,
        look: impl FnOnce(&LockTable, ClusterTime) -> T + Send,
    ) -> Result<T, RequestError> {
        self.0.check_serving()?;
        match consistency {
            Consistency::Linearizable => self.0.read_linearizable(look).await,
            Consistency::Stale if !self.has_recovered() => {
                Err(RequestError::NoLeader("this node is still catching up after startup".into()))
            }
            Consistency::Stale => {
                Ok(self.0.consensus.machine.read(|state| look(&state.table, state.table.now())))
            }
        }
    }

    /// The applied index and a snapshot of the state at it.
    pub fn state(&self) -> (u64, SnapshotView) {
        self.0.consensus.machine.read(|state| (state.position().index, state.table.snapshot()))
    }

    /// Creates an overload error for the service layer, and counts it in the metrics.
    pub fn overloaded(&self, overload: Overload) -> RequestError {
        RequestError::overloaded(overload, &self.0.metrics)
    }

    /// Replaces this node's memory budget for the lock table.
    pub fn set_table_bytes_max(&self, bytes: Option<u64>) {
        self.0.node.table_bytes_max.set(bytes);
    }

    /// This node's id.
    pub fn node_id(&self) -> NodeId {
        self.0.node.id
    }

    /// The handler for calls from peers.
    pub fn service(&self) -> Arc<dyn PeerService> {
        Arc::new(SharedService::new(self.0.clone()))
    }

    /// A liveness probe of the Raft core and the state lock. Returns false if the core has stopped.
    ///
    /// A core that waits for a blocked disk counts as alive, because a restart would not repair the disk.
    pub async fn is_responsive(&self) -> bool {
        const POLL_EVERY: Duration = Duration::from_millis(500);
        let disk_blocks = async {
            while !self.0.storage.log_disk_stats.is_blocked() {
                R::sleep(POLL_EVERY).await;
            }
        };
        let response = R::select2(self.0.consensus.raft.with_raft_state(|_| ()), disk_blocks).await;
        let has_response = !matches!(response, Select2::First(Err(_)));
        self.0.consensus.machine.read(|_| ());
        has_response
    }

    /// Resolves with the reason when the replica fails, for example because of a disk error or a bug. The process must
    /// then exit.
    pub async fn failed(&self) -> String {
        let reported = async {
            let failure = self.0.node.failure.wait_for(Option::is_some).await;
            failure.expect("the wait ended because the value was set")
        };
        let why = match R::select2(reported, self.0.tasks.failed()).await {
            Select2::First(why) | Select2::Second(why) => why,
        };
        // Prefers the root cause.
        self.0.failure().unwrap_or(why)
    }

    /// Rejects new calls, ends waiting ones and transfers leadership. Calls in flight still complete. Idempotent.
    pub async fn drain(&self) {
        self.0.node.is_draining.set(true);
        self.announce_shutdown().await;
    }

    /// Transfers leadership, and asks the peers not to transfer it back. Calls are still served. Idempotent.
    pub async fn announce_shutdown(&self) {
        self.0.node.is_leaving.set(true);
        self.0.transfer.step_down().await;
    }

    /// Drains, then stops everything. Idempotent.
    pub async fn shutdown(&self) {
        self.drain().await;
        self.0.tasks.close().await;
        self.0.consensus.leadership.update(None, &self.0.effects.progress.get()); // The task that does this has ended.
        self.0.housekeeper.update_node_store().await;
        let _ = self.0.consensus.raft.shutdown().await; // It fails only if the core has panicked, which is as good as stopped.
        // Cancelled tasks may still own the store. It must not write when the last of them drops it.
        let store = self.0.storage.node_store.clone();
        let closed = blocking(&self.0.storage.disk, move |_| {
            store.close();
            Ok(())
        });
        let _ = closed.await; // It fails only if the disk has stopped.
    }
}
