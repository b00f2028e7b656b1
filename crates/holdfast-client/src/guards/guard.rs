//! A held lock.

use std::sync::Arc;
use std::time::Duration;

use holdfast_api::{Fenced, Token};
use holdfast_core::{Owner, Run};
use tokio::sync::watch;

use super::cleanup::Cleanup;
use super::error::{LossReason, ReleaseError};
use super::lease::{Lease, LeaseState};
use super::log;
use super::renewal::{Pace, Renewal, Task, watch_deadline};
use crate::calls::grant::ConfirmedGrant;
use crate::calls::target::Target;
use crate::model::error::CallError;
use crate::model::owner::InheritedOwner;
use crate::time::clock::Moment;

/// The timeout for releasing a hold that is lost already.
const LATE_RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// A held lock, or several under one token. It renews its lease in the background, unless a session does that.
///
/// End it with [`Guard::release`]. Dropping it only stops the renewals: the lock stays held until the lease expires.
/// To release automatically, use [`LockRequest::run`](crate::LockRequest::run) or [`Guard::release_on_drop`].
#[derive(Debug)]
#[must_use = "dropping a guard leaves its lock taken until the lease expires; release it"]
pub struct Guard {
    pub(super) target: Target,
    owner: Option<String>,
    token: Token,
    /// The locks with their fences. Never empty.
    grants: Vec<Fenced>,
    /// The semaphore slots of each grant.
    slots: Vec<Vec<u32>>,
    pub(super) lease: Arc<Lease>,
    pub(super) renewing: Task,
    pub(super) watching: Task,
    pub(super) inherited_owner: Option<InheritedOwner>,
    cleanup: Cleanup,
    /// The release that a drop sends, if any.
    on_drop: Option<Run>,
}

impl Guard {
    pub(super) fn new(target: Target, granted: ConfirmedGrant, lease: Arc<Lease>, pace: Pace) -> Self {
        let ConfirmedGrant { sent, owner, token, grants, slots, max_left_ms, .. } = granted;
        lease.set_max_hold(sent, max_left_ms);
        lease.fence.get_or_init(|| grants[0].fence);
        lease.client.guarded_fences().extend(grants.iter().map(|grant| grant.fence));
        let (renewing, watching) = (Task::default(), Task::spawn(watch_deadline(lease.clone())));
        let cleanup = Cleanup::new(&lease.client, &target, lease.session.clone());
        let mut guard = Self {
            target,
            owner,
            token,
            grants,
            slots,
            lease,
            renewing,
            watching,
            inherited_owner: None,
            cleanup,
            on_drop: None,
        };
        guard.start_renewing(sent.after(guard.ttl() / 3), pace);
        guard
    }

    pub(super) fn start_renewing(&mut self, first_due: Moment, pace: Pace) {
        if self.lease.session.is_none() {
            let renewal = Renewal::Hold(self.target.clone(), self.token.clone());
            self.renewing = Task::spawn(renewal.run(self.lease.clone(), first_due, pace));
        }
    }

    /// Makes the guard release its lock in the background when it is dropped, for example after `?` or a panic.
    ///
    /// The guard must outlive all the work that it protects. A drop does not complete a [`once`](crate::LockRequest::once)
    /// run. If the runtime shuts down before the release is sent, the lock stays held until the lease expires.
    pub fn release_on_drop(mut self) -> Self {
        self.on_drop.get_or_insert(Run::Incomplete);
        self
    }

    /// The name of the (first) lock.
    pub fn name(&self) -> &str {
        &self.grants[0].name
    }

    /// All locks with their fences, in the order of the request.
    pub fn grants(&self) -> &[Fenced] {
        &self.grants
    }

    /// The holder's public label.
    pub fn owner(&self) -> &str {
        self.owner.as_deref().unwrap_or(Owner::ANONYMOUS)
    }

    /// The secret that renews and releases this hold.
    pub fn token(&self) -> &Token {
        &self.token
    }

    /// The fencing token of the (first) lock. It is higher than that of every earlier grant. Send it with every protected write.
    pub fn fence(&self) -> u64 {
        self.grants[0].fence
    }

    /// The numbers of the (first) lock's permits, ascending from 0. No other holder has one of them.
    ///
    /// Empty without [permits](crate::LockRequest::permits), with more than 10,000, and if the cluster was below
    /// version 3 at the grant.
    pub fn slots(&self) -> &[u32] {
        self.slots_of(self.name())
    }

    /// The [slots](Guard::slots) of one of several locks.
    pub fn slots_of(&self, name: &str) -> &[u32] {
        let mut all = self.grants.iter().zip(&self.slots);
        all.find(|(grant, _)| grant.name == name).map_or(&[], |(_, slots)| slots)
    }

    /// The granted TTL, or the maximum hold if that is shorter.
    pub fn ttl(&self) -> Duration {
        self.lease.ttl
    }

    /// Whether the lease is still valid.
    pub fn is_held(&self) -> bool {
        self.deadline().is_some()
    }

    /// The current state of the lease.
    pub fn state(&self) -> LeaseState {
        self.lease.state()
    }

    /// The local deadline, unless the hold has ended: the time when the last successful request was sent, plus the TTL,
    /// minus the [`safety_margin`](crate::safety_margin).
    pub fn deadline(&self) -> Option<Moment> {
        self.lease.deadline()
    }

    /// The latest possible deadline, if the hold has a [maximum](crate::LockRequest::max_hold).
    pub fn latest(&self) -> Option<Moment> {
        self.lease.max_deadline()
    }

    /// Completes when the hold ends: with the reason if it is lost, with `None` if it is released. The future does not
    /// borrow the guard, and completes by the deadline even if the runtime that acquired the lock has shut down.
    pub fn lost(&self) -> impl Future<Output = Option<LossReason>> + Send + use<> {
        self.lease.lost()
    }

    /// Subscribes to every new deadline and to the end of the hold. The updates come from tasks on the runtime that
    /// acquired the lock, so use [`Guard::lost`] to stop work.
    pub fn watch(&self) -> watch::Receiver<LeaseState> {
        self.lease.subscribe()
    }

    /// Stops the renewals, then releases the lock.
    ///
    /// If it fails or is cancelled, call it again: the lock counts as held until the local deadline. After a loss it
    /// returns [`ReleaseError::Lost`] within a second.
    pub async fn release(&mut self) -> Result<(), ReleaseError> {
        self.release_run(Run::Incomplete).await
    }

    /// Like [`Guard::release`], and marks the run of this [period](crate::LockRequest::once) as completed. A run whose
    /// lock was lost does not count.
    pub async fn release_done(&mut self) -> Result<(), ReleaseError> {
        self.release_run(Run::Done).await
    }

    pub(super) async fn release_run(&mut self, run: Run) -> Result<(), ReleaseError> {
        // If this call fails or is cancelled, the drop must send the same release.
        self.on_drop = self.on_drop.and(Some(run));
        self.inherited_owner = None;
        self.renewing.stop().await;
        let was_held = self.is_held();
        if was_held {
            self.lease.end(self.send_release(run).await?);
        }
        self.watching.stop().await;
        let LeaseState::Lost(reason) = self.state() else { return Ok(()) };
        // The service may still have the hold if only the local deadline has passed, or if one of several locks was lost.
        let is_local_loss = !was_held && matches!(reason, LossReason::Deadline | LossReason::MaxHold);
        if is_local_loss || self.grants.len() > 1 {
            self.lease.client.abandon(&self.target, &self.token, LATE_RELEASE_TIMEOUT).await;
        }
        self.on_drop = None;
        Err(ReleaseError::Lost(reason))
    }

    /// Returns the final state that the service reports.
    async fn send_release(&self, run: Run) -> Result<LeaseState, ReleaseError> {
        let released = self.lease.client.release_target(&self.target, &self.token, run).await;
        let Err(error) = released else { return Ok(LeaseState::Released) };
        match (LossReason::proven_by(&error), error) {
            (Some(LossReason::Released), _) => Ok(LeaseState::Released),
            (Some(reason), _) => Ok(LeaseState::Lost(reason)),
            (None, CallError::Refused(refusal)) => Err(ReleaseError::Refused(refusal)),
            (None, CallError::Unanswered(unanswered)) => Err(ReleaseError::Unanswered(unanswered)),
            (None, CallError::Protocol(what)) => Err(ReleaseError::Protocol(what)),
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        for grant in &self.grants {
            self.lease.client.guarded_fences().remove(&grant.fence);
        }
        match (self.state(), self.on_drop) {
            (LeaseState::Held { .. }, Some(run)) => {
                // A drop may be accidental, so work that watches `lost()` has to be told to stop.
                self.lease.end(LeaseState::Lost(LossReason::Dropped));
                self.cleanup.spawn(self.token.clone(), run);
            }
            (LeaseState::Held { .. }, None) => {
                log::despite_panic(|| {
                    tracing::warn!(
                        lock = self.name(),
                        fence = self.fence(),
                        "a guard was dropped without a release: its lock stays held until its lease expires or its session ends"
                    );
                });
                self.lease.lose(LossReason::Dropped);
            }
            // After the loss of one lock, the token may still hold the others.
            (LeaseState::Lost(_), Some(_)) if self.grants.len() > 1 => {
                self.cleanup.spawn(self.token.clone(), Run::Incomplete);
            }
            (LeaseState::Lost(_) | LeaseState::Released, _) => {}
        }
    }
}
