//! Clients that use one lock at a time. They acquire, wait, renew, read, release, disconnect, disappear, retry at other
//! nodes, replay old requests and change limits.

use std::time::Duration;

use holdfast_core::{Fence, HolderSummary, HolderView, Limit, Rejection, command};
use holdfast_replica::requests::{Consistency, WaitOutcome};

use super::{AttemptSpec, CALL_TIMEOUT, Client, any_lock, pause_ms, result_of, result_of_acquire};
use crate::coverage::saw;
use crate::executor::{Nanos, below, now, one_in};
use crate::faults::{Place, TriggerPoint};
use crate::history::{Action, CallResult, name};
use crate::lock_kind::LockKind;

impl Client {
    pub(super) async fn use_one(&mut self, lock_kinds: &[LockKind], until: Nanos) {
        let (lock, lock_kind) = any_lock(lock_kinds);
        if let Some(limit) = lock_kind.new_limit() {
            self.set_limit(lock, limit).await;
        }
        let spec = AttemptSpec { options: lock_kind.options(), ..self.new_spec(lock, lock_kind) };
        if one_in(4) {
            let seen = self.read(spec.lock).await;
            if self.intervene(spec.lock, &seen).await {
                return pause_ms(below(1_000)).await; // An operator does not want the lock.
            }
        }
        if one_in(6) {
            self.replay().await;
        }
        match (self.acquire(spec).await, lock_kind) {
            (CallResult::Granted(..), LockKind::Election) => self.lead(spec, until).await,
            (CallResult::Granted(fence, ..), _) => {
                self.hold(spec, until).await;
                if spec.options.period_ms().is_some() && one_in(4) {
                    self.clear_run(lock, Fence(fence)).await;
                }
            }
            (CallResult::Refused(Rejection::AlreadyDone { fence, .. }), _) if one_in(2) => {
                self.clear_run(lock, fence).await
            }
            (result, _) => {
                self.learn(lock, &result);
                pause_ms(10 + below(100)).await;
            }
        }
        self.old.push(spec);
    }

    /// Acquires, and retries at other nodes with the same token while the outcome is unknown.
    pub(super) async fn acquire(&self, spec: AttemptSpec) -> CallResult {
        let mut result = CallResult::NotDone;
        for _ in 0..4 {
            let hangs_up = hangs_up(spec.wait_ms);
            result = self.acquire_once(spec, hangs_up).await;
            match result {
                // One client in five stops retrying.
                CallResult::NotDone | CallResult::Unknown
                    if !one_in(5) && (hangs_up.is_none() || one_in(2)) =>
                {
                    pause_before_asking_again().await;
                }
                _ => break,
            }
        }
        result
    }

    pub(super) async fn acquire_once(&self, spec: AttemptSpec, hangs_up: Option<Duration>) -> CallResult {
        let call = self.begin(spec, Action::Acquire { wait_ms: spec.wait_ms });
        let wanted = spec.attempt();
        let patience = hangs_up.unwrap_or(Duration::from_millis(spec.wait_ms) + CALL_TIMEOUT);
        let (triggers, node) = (self.triggers.clone(), call.node);
        let response = self
            .ask(&call, patience, move |replica| {
                let (wanted, triggers) = (wanted.clone(), triggers.clone());
                async move {
                    let (acquired, delivery) = replica.acquire(wanted).await?;
                    delivery.delivered();
                    if matches!(acquired, WaitOutcome::Granted(_)) {
                        triggers.reach(TriggerPoint::ClientTold, Place::at(node)); // The response is about to be sent.
                    }
                    Ok(acquired)
                }
            })
            .await;
        let result = result_of_acquire(response, CallResult::granted);
        self.complete(&call, &result);
        result
    }

    pub(super) async fn renew(&self, spec: AttemptSpec) -> bool {
        let call = self.begin(spec, Action::Renew);
        let response = self
            .ask(&call, CALL_TIMEOUT, move |replica| async move {
                replica.propose(command::Renew { lock: spec.name(), key: spec.attempt, ttl: None }).await
            })
            .await;
        let result = result_of(response, CallResult::granted);
        self.complete(&call, &result);
        matches!(result, CallResult::Granted(..))
    }

    pub(super) async fn release(&self, spec: AttemptSpec) {
        for _ in 0..3 {
            let result = self.release_once(spec).await;
            let is_over = !matches!(result, CallResult::Unknown | CallResult::NotDone);
            if is_over && !one_in(10) {
                return; // One in ten repeats the request.
            }
            pause_ms(below(300)).await;
        }
    }

    async fn release_once(&self, spec: AttemptSpec) -> CallResult {
        let call = self.begin(spec, Action::Release);
        let response = self
            .ask(&call, CALL_TIMEOUT, move |replica| async move {
                replica
                    .propose(command::Release { lock: spec.name(), key: spec.attempt, run: spec.run() })
                    .await
            })
            .await;
        let result = result_of(response, |released| {
            let fence = released.fence.map(|fence| fence.0);
            if released.effective_in_ms > 0 {
                CallResult::Releasing(fence)
            } else {
                CallResult::Released(fence)
            }
        });
        self.complete(&call, &result);
        result
    }

    pub(super) async fn read(&self, lock: u64) -> CallResult {
        let call = self.begin(AttemptSpec::without_attempt(lock), Action::Read);
        let response = self
            .ask(&call, CALL_TIMEOUT, move |replica| async move {
                let look = move |table: &holdfast_core::LockTable, now| {
                    let view = table.view(&name(lock), now);
                    let holders = view.holders.into_iter().map(|holder| {
                        let HolderView { owner, fence, expires_in_ms, share, slots, .. } = holder;
                        (HolderSummary { owner, fence, expires_in_ms }, share, slots)
                    });
                    let queue = view.queue.into_iter().map(|waiter| waiter.owner);
                    (holders.collect(), queue.collect())
                };
                replica.read(Consistency::Linearizable, look).await
            })
            .await;
        let result = match response {
            Ok(Ok((holders, queue))) => CallResult::Seen(holders, queue),
            Ok(Err(_)) | Err(_) => CallResult::Unknown,
        };
        self.complete(&call, &result);
        result
    }

    /// Changes the limit of a lock, as an operator does.
    async fn set_limit(&mut self, lock: u64, limit: u32) {
        let call = self.begin(AttemptSpec::without_attempt(lock), Action::SetLimit(limit));
        let wanted = Limit::new(limit.into()).expect("within the limits");
        let response = self
            .ask(&call, CALL_TIMEOUT, move |replica| async move {
                replica.propose(command::SetLimit { lock: name(lock), limit: wanted }).await
            })
            .await;
        let result = result_of(response, |()| CallResult::LimitSet);
        if result == CallResult::LimitSet {
            self.limits.insert(lock, limit);
        }
        self.complete(&call, &result);
    }

    /// Adopts the current limit after a limit conflict.
    pub(super) fn learn(&mut self, lock: u64, result: &CallResult) {
        if let CallResult::Refused(Rejection::LimitConflict { limit: Some(limit) }) = result {
            self.limits.insert(lock, *limit);
        }
    }

    /// Holds the lock until the client releases it, disappears or lets the lease expire. After `until`, the client always
    /// releases. It sometimes ignores a failed renewal and renews again.
    pub(super) async fn hold(&self, spec: AttemptSpec, until: Nanos) {
        if one_in(25) && now() < until {
            return pause_ms(1_000 + below(4_000)).await; // The client goes silent.
        }
        let mut holds = true;
        for _ in 0..below(4) {
            if now() >= until {
                break;
            }
            pause_while_holding(spec.ttl_ms).await;
            if (holds || one_in(2)) && one_in(2) {
                holds = self.renew(spec).await;
            }
        }
        if now() >= until || !one_in(4) {
            self.release(spec).await;
            if spec.options.min_hold_ms() > 0 && one_in(2) {
                self.renew(spec).await; // A renewal task that has missed the release.
            }
        }
    }

    /// Sends an old request once more, as a middlebox or a forgotten process may do.
    async fn replay(&self) {
        let Some(at) = (!self.old.is_empty()).then(|| below(self.old.len() as u64)) else { return };
        let spec = self.old[usize::try_from(at).expect("few")];
        match below(3) {
            0 => drop(self.acquire_once(AttemptSpec { wait_ms: 0, ..spec }, None).await),
            1 => drop(self.renew(spec).await),
            _ => drop(self.release_once(spec).await),
        }
    }
}

/// When a client hangs up, if it does.
pub(super) fn hangs_up(wait_ms: u64) -> Option<Duration> {
    let hangs_up = (wait_ms > 0 && one_in(8)).then(|| Duration::from_millis(below(wait_ms)));
    if hangs_up.is_some() {
        saw("a client hung up while it waited");
    }
    hangs_up
}

/// Some clients retry before the node has noticed the disconnect.
pub(super) async fn pause_before_asking_again() {
    pause_ms(if one_in(2) { below(10) } else { 10 + below(200) }).await;
}

/// Some clients renew just before or just after the lease expires.
pub(super) async fn pause_while_holding(ttl_ms: u64) {
    let pause = if one_in(8) { ttl_ms } else { below(ttl_ms / 2) };
    pause_ms(pause.min(3_000)).await;
}
