//! The commands, reads and lifecycle of a replica.

use std::sync::Arc;

use holdfast_core::planted::{Bug, planted};
use holdfast_core::{
    Answer, AttemptKey, AttemptState, Caller, ClusterTime, Fence, Grant, Intervention, Limit, LockList,
    LockName, LockTable, ManyGrant, Metadata, Op, Owner, Place, Rejection, Run, SessionGrant, SessionKey,
    SessionRef, SnapshotView, Ttl,
};
use openraft_rt::Select3;

use crate::propose::error::{CallFailure, Unanswered};
use crate::requests::acquire::{self, Delivery};
use crate::requests::calls::{Acquired, Attempt, Consistency, ManyAttempt, Released};
use crate::requests::components::Components;
use crate::requests::inbound_rpc::SharedService;
use crate::runtime::env::{NodeId, PeerService, Runtime};
use crate::runtime::settings::CALL_TIMEOUT;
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
    /// Takes the lock, or waits for it.
    ///
    /// Dropping the future abandons the call. It resolves within the wait plus [`crate::runtime::CALL_TIMEOUT`].
    pub fn acquire(
        &self,
        attempt: Attempt,
    ) -> impl Future<Output = Result<(Acquired, Delivery), CallFailure>> + Send + use<R> {
        acquire::acquire(self.0.clone(), Box::new(attempt))
    }

    /// Resets the lease to its TTL.
    pub async fn renew(
        &self,
        lock: LockName,
        key: AttemptKey,
        ttl: Option<Ttl>,
    ) -> Result<Grant, CallFailure> {
        if planted(Bug::RenewalAnsweredBeforeCommit)
            && let AttemptState::Held(grant) =
                self.0.consensus.machine.read(|state| state.table.attempt_state(&lock, &key))
        {
            self.0.proposals.defer(Op::Renew { lock, key, ttl });
            return Ok(grant);
        }
        match self.0.propose(Op::Renew { lock, key, ttl }).await?? {
            Answer::Granted(grant) => Ok(grant),
            answer => unreachable!("a renewal is not answered with {answer:?}"),
        }
    }

    /// Estimates the remaining lease in thousandths of its TTL, for metrics. `None` for unknown holds and those of
    /// sessions.
    pub fn lease_margin(&self, place: &Place) -> Option<u64> {
        let now = self.0.consensus.leadership.estimated_now(&self.0.effects.progress.get());
        let (left_ms, ttl) = self.0.consensus.machine.read(|state| state.table.lease_left(place, now))?;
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

    /// What an attempt at many locks holds or waits for, as far as this node knows.
    pub fn places_of_many(&self, key: &AttemptKey) -> Vec<Place> {
        self.0.consensus.machine.read(|state| state.table.places_of_many(key).unwrap_or_default().to_vec())
    }

    /// Frees the lock, or takes the attempt out of the queue (then there is no fence).
    pub async fn release(&self, lock: LockName, key: AttemptKey) -> Result<Option<Fence>, CallFailure> {
        Ok(self.release_by(Op::Release { lock, key }).await?.fence)
    }

    /// Releases with the full result. [`Run::Done`] marks the period's run as completed.
    pub async fn release_run(
        &self,
        lock: LockName,
        key: AttemptKey,
        run: Run,
    ) -> Result<Released, CallFailure> {
        self.release_by(match run {
            Run::Incomplete => Op::Release { lock, key },
            Run::Done => Op::ReleaseDone { lock, key },
        })
        .await
    }

    async fn release_by(&self, op: Op) -> Result<Released, CallFailure> {
        match self.0.propose(op).await?? {
            Answer::Released { fence } => Ok(Released { fence, effective_in_ms: 0, is_done: false }),
            Answer::ReleasedWithOptions { fence, effective_in_ms, is_done } => {
                Ok(Released { fence: Some(fence), effective_in_ms, is_done })
            }
            answer => unreachable!("a release is not answered with {answer:?}"),
        }
    }

    /// Replaces the holder's metadata without renewing the lease.
    pub async fn proclaim(
        &self,
        lock: LockName,
        key: AttemptKey,
        metadata: Metadata,
    ) -> Result<Grant, CallFailure> {
        match self.0.propose(Op::Proclaim { lock, key, metadata }).await?? {
            Answer::Granted(grant) => Ok(grant),
            answer => unreachable!("a proclamation is not answered with {answer:?}"),
        }
    }

    /// Passes the lock to the first waiter of `to`. Returns the fence of the ended hold.
    pub async fn hand_over(&self, lock: LockName, key: AttemptKey, to: Owner) -> Result<Fence, CallFailure> {
        match self.0.propose(Op::HandOver { lock, key, to }).await?? {
            Answer::Released { fence: Some(fence) } => Ok(fence),
            answer => unreachable!("a hand-over is not answered with {answer:?}"),
        }
    }

    /// Like [`Replica::acquire`], for several locks.
    pub async fn acquire_many(
        &self,
        attempt: ManyAttempt,
    ) -> Result<(Acquired<ManyGrant>, Delivery), CallFailure> {
        acquire::acquire_many(self.0.clone(), attempt).await
    }

    /// Renews the named holds, or all holds of the attempt.
    pub async fn renew_many(
        &self,
        key: AttemptKey,
        named: Option<LockList<Place>>,
        ttl: Option<Ttl>,
    ) -> Result<ManyGrant, CallFailure> {
        match self.0.propose(Op::RenewMany { key, named, ttl }).await?? {
            Answer::GrantedMany(grant) => Ok(grant),
            answer => unreachable!("a renewal of many is not answered with {answer:?}"),
        }
    }

    /// Releases the named holds, or all holds of the attempt. A queued attempt leaves its queues and has no fences.
    pub async fn release_many(
        &self,
        key: AttemptKey,
        named: Option<LockList<Place>>,
    ) -> Result<Vec<(LockName, Option<Fence>)>, CallFailure> {
        match self.0.propose(Op::ReleaseMany { key, named }).await?? {
            Answer::ReleasedMany { fences } => Ok(fences),
            answer => unreachable!("a release of many is not answered with {answer:?}"),
        }
    }

    /// Changes the permit limit of a lock that is in use.
    pub async fn set_limit(&self, lock: LockName, limit: Limit) -> Result<(), CallFailure> {
        match self.0.propose(Op::SetLimit { lock, limit }).await?? {
            Answer::Done => Ok(()),
            answer => unreachable!("a change of a limit is not answered with {answer:?}"),
        }
    }

    /// Proposes an operator's command. "Already done" is a success only if an earlier try of this call may have done
    /// it.
    async fn force(&self, op: Op, done_already: Rejection) -> Result<Answer, CallFailure> {
        self.0.check_open()?;
        self.0.check_room()?;
        let reported = self.0.proposals.propose_for_reply(&op, CALL_TIMEOUT).await?;
        let answer = reported.outcome??;
        match answer.is_duplicate() && !reported.is_repeated {
            true => Err(done_already.into()),
            false => Ok(answer),
        }
    }

    /// Ends the hold with this fence by force.
    pub async fn force_release(
        &self,
        lock: LockName,
        fence: Fence,
        by: Intervention,
    ) -> Result<(), CallFailure> {
        match self.force(Op::ForceRelease { lock, fence, by }, Rejection::NotHolder).await? {
            Answer::Released { .. } | Answer::Left { .. } => Ok(()),
            answer => unreachable!("an end by force is not answered with {answer:?}"),
        }
    }

    /// Removes an owner's waiters by force. Returns their number.
    pub async fn force_leave(
        &self,
        lock: LockName,
        owner: Owner,
        by: Intervention,
    ) -> Result<u64, CallFailure> {
        match self.force(Op::ForceLeave { lock, owner, by }, Rejection::NoSuchWaiter).await? {
            Answer::Left { count } => Ok(count),
            answer => unreachable!("leaving by force is not answered with {answer:?}"),
        }
    }

    /// Opens a session, or finds the one that this key has opened.
    pub async fn open_session(
        &self,
        key: SessionKey,
        owner: Owner,
        ttl: Ttl,
        caller: Option<Caller>,
    ) -> Result<SessionGrant, CallFailure> {
        self.0.check_space()?;
        let (session, _) =
            self.keep_session(self.0.as_caller(caller, Op::OpenSession { key, owner, ttl })).await?;
        Ok(session)
    }

    /// Restarts a session's TTL. Also returns its holds that an operator has recently ended.
    pub async fn renew_session(
        &self,
        session: SessionRef,
    ) -> Result<(SessionGrant, Vec<(LockName, Fence)>), CallFailure> {
        self.keep_session(Op::RenewSession(session)).await
    }

    async fn keep_session(&self, op: Op) -> Result<(SessionGrant, Vec<(LockName, Fence)>), CallFailure> {
        match self.0.propose(op).await?? {
            Answer::Session(session) => Ok((session, Vec::new())),
            Answer::SessionWithForced(session, forced) => Ok((session, forced)),
            answer => unreachable!("a session is not answered with {answer:?}"),
        }
    }

    /// Ends a session with its holds and waits. Returns the number of released locks.
    pub async fn end_session(&self, session: SessionRef) -> Result<u64, CallFailure> {
        match self.0.propose(Op::EndSession(session)).await?? {
            Answer::SessionEnded { released } => Ok(released),
            answer => unreachable!("the end of a session is not answered with {answer:?}"),
        }
    }

    /// Runs `look` on the table with the leader's cluster time. A stale read gets the table's time.
    pub async fn read<T>(
        &self,
        consistency: Consistency,
        look: impl FnOnce(&LockTable, ClusterTime) -> T + Send,
    ) -> Result<T, Unanswered> {
        self.0.check_open()?;
        let now = match consistency {
            Consistency::Linearizable if self.0.read_ahead.is_needed() => {
                let (table, now) = Box::pin(self.0.read_ahead.table()).await?;
                return Ok(look(&table, now.max(table.now())));
            }
            Consistency::Linearizable => self.0.read_now().await?,
            Consistency::Stale if !self.has_recovered() => {
                return Err(Unanswered::NoLeader("this node is still catching up after its start".into()));
            }
            Consistency::Stale => ClusterTime(0), // The table's time is used below.
        };
        Ok(self.0.consensus.machine.read(|state| look(&state.table, now.max(state.table.now()))))
    }

    /// The applied index and a snapshot of the state at it.
    pub fn state(&self) -> (u64, SnapshotView) {
        self.0.consensus.machine.read(|state| (state.position().index, state.table.snapshot()))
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
    pub async fn is_responsive(&self) -> bool {
        let is_answered = self.0.consensus.raft.with_raft_state(|_| ()).await.is_ok();
        self.0.consensus.machine.read(|_| ());
        is_answered
    }

    /// Resolves when the replica has stopped by itself (a broken disk, a bug), with the reason: the process must exit.
    pub async fn failed(&self) -> String {
        let reported = async {
            let failure = self.0.node.failure.wait_for(Option::is_some).await;
            failure.expect("that is what was waited for")
        };
        let why = match R::select3(reported, self.0.consensus.stopped(), self.0.tasks.failed()).await {
            Select3::First(why) | Select3::Second(why) | Select3::Third(why) => why,
        };
        // Prefers the root cause.
        self.0.failure().unwrap_or(why)
    }

    /// Refuses new calls, ends waiting ones and transfers leadership. Calls in flight still complete. Idempotent.
    pub async fn drain(&self) {
        self.0.node.is_draining.set(true);
        self.0.transfer.step_down().await;
    }

    /// Drains, then stops everything. Idempotent.
    pub async fn shutdown(&self) {
        self.drain().await;
        self.0.tasks.close().await;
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
