//! Clients that take several locks with one call: all of them or none.

use std::time::Duration;

use holdfast_core::{AttemptKey, AttemptRef, Fence, Item, LockList, LockName, ManyGrant, Rejection, command};
use holdfast_replica::requests::{ManyAttempt, WaitOutcome};

use super::nested::shuffled;
use super::single_lock::{hangs_up, pause_before_asking_again, pause_while_holding};
use super::{AttemptSpec, CALL_TIMEOUT, Client, pause_ms, result_of, result_of_acquire};
use crate::executor::{Nanos, below, now, one_in};
use crate::faults::{Place, TriggerPoint};
use crate::history::{Action, CallRecord, CallResult, name};
use crate::lock_kind::LockKind;

/// The maximum number of locks in one request.
const LOCKS_MAX: u64 = 4;

/// An attempt at several locks.
struct ManySpec {
    key: AttemptKey,
    /// The request for each lock.
    specs: Vec<AttemptSpec>,
}

impl ManySpec {
    fn first(&self) -> &AttemptSpec {
        &self.specs[0]
    }

    fn attempt(&self) -> ManyAttempt {
        let first = self.first();
        // All parts share one owner label.
        let owner = AttemptSpec { attempt: self.key, ..*first }.owner();
        let item = |spec: &AttemptSpec| Item { part: attempt_ref(spec), share: spec.share };
        let items = several(self.specs.iter().map(item).collect());
        ManyAttempt {
            key: self.key,
            items,
            owner,
            ttl: first.ttl(),
            wait: first.wait(),
            caller: first.caller(),
        }
    }

    fn attempt_refs(specs: &[AttemptSpec]) -> LockList<AttemptRef> {
        several(specs.iter().map(attempt_ref).collect())
    }
}

fn attempt_ref(spec: &AttemptSpec) -> AttemptRef {
    AttemptRef { lock: spec.name(), key: spec.attempt }
}

fn several<T: holdfast_core::OfLock>(list: Vec<T>) -> LockList<T> {
    LockList::new(list).expect("a few different locks")
}

impl Client {
    pub(super) async fn use_many(&mut self, lock_kinds: &[LockKind], until: Nanos) {
        let spec = self.new_many_spec(lock_kinds);
        let result = self.acquire_many(&spec).await;
        if result.iter().all(|result| matches!(result, CallResult::Granted(..))) {
            self.hold_many(&spec, until).await;
        } else {
            for (spec, result) in spec.specs.iter().zip(&result) {
                self.learn_of(spec, result);
            }
            pause_ms(10 + below(100)).await;
        }
    }

    fn new_many_spec(&mut self, lock_kinds: &[LockKind]) -> ManySpec {
        let count = usize::try_from(2 + below(LOCKS_MAX - 1)).expect("few").min(lock_kinds.len());
        let locks = shuffled(lock_kinds.len()).into_iter().take(count);
        let wanted: Vec<_> =
            locks.map(|lock| (lock, lock_kinds[usize::try_from(lock).expect("few")])).collect();
        let model = self.new_spec(wanted[0].0, wanted[0].1);
        let part = |(number, (lock, lock_kind)): (u8, &(u64, LockKind))| {
            let mut attempt = model.attempt;
            attempt.0[4] = number;
            let share = lock_kind.spec(self.limits.get(lock).copied());
            let labelled = super::OwnerLabel::Itself;
            AttemptSpec { lock: *lock, attempt, share, labelled, value: None, ..model }
        };
        ManySpec { key: model.attempt, specs: (1..).zip(&wanted).map(part).collect() }
    }

    fn learn_of(&mut self, spec: &AttemptSpec, result: &CallResult) {
        if let CallResult::Refused(Rejection::Of { lock, why }) = result
            && *lock == spec.name()
        {
            self.learn(spec.lock, &CallResult::Refused((**why).clone()));
        }
    }

    /// Acquires, and retries at other nodes while the outcome is unknown. Returns the outcome for each lock.
    async fn acquire_many(&self, spec: &ManySpec) -> Vec<CallResult> {
        let mut result = Vec::new();
        for _ in 0..4 {
            let hangs_up = hangs_up(spec.first().wait_ms);
            result = self.acquire_many_once(spec, hangs_up).await;
            let is_open = matches!(result[0], CallResult::NotDone | CallResult::Unknown);
            // One client in five stops retrying.
            if !is_open || one_in(5) || (hangs_up.is_some() && one_in(2)) {
                break;
            }
            pause_before_asking_again().await;
        }
        result
    }

    async fn acquire_many_once(&self, spec: &ManySpec, hangs_up: Option<Duration>) -> Vec<CallResult> {
        let wait_ms = spec.first().wait_ms;
        let call = self.begin_all(&spec.specs, &Action::Acquire { wait_ms });
        let wanted = spec.attempt();
        let patience = hangs_up.unwrap_or(Duration::from_millis(wait_ms) + CALL_TIMEOUT);
        let (triggers, node) = (self.triggers.clone(), call.node);
        let response = self
            .ask(&call, patience, move |replica| {
                let (wanted, triggers) = (wanted.clone(), triggers.clone());
                async move {
                    let (acquired, delivery) = replica.acquire_many(wanted).await?;
                    delivery.delivered();
                    if matches!(acquired, WaitOutcome::Granted(_)) {
                        triggers.reach(TriggerPoint::ClientTold, Place::at(node)); // The response is about to be sent.
                    }
                    Ok(acquired)
                }
            })
            .await;
        let mut granted = None;
        let result = result_of_acquire(response, |grant| {
            granted = Some(grant);
            CallResult::Unknown
        });
        self.complete_each(&call, |line| told_of(&granted, &result, line));
        let history = self.history.lock().expect("one thread");
        history[call.lines.clone()].iter().map(|line| line.result.clone()).collect()
    }

    /// Holds the locks until the client releases them all, disappears or lets the leases expire.
    async fn hold_many(&self, spec: &ManySpec, until: Nanos) {
        if one_in(25) && now() < until {
            return pause_ms(1_000 + below(4_000)).await; // The client goes silent.
        }
        let mut held = spec.specs.clone();
        for _ in 0..below(4) {
            if now() >= until {
                break;
            }
            pause_while_holding(spec.first().ttl_ms).await;
            match below(4) {
                0 | 1 => self.renew_many(spec, &held).await,
                2 if held.len() > 1 => {
                    let at = usize::try_from(below(held.len() as u64)).expect("few");
                    let given_back = held.swap_remove(at);
                    self.give_one_back(spec, given_back).await;
                }
                _ => {}
            }
        }
        if now() >= until || !one_in(4) {
            self.release_many(spec, &held, one_in(3)).await;
        }
    }

    /// Releases one lock, through either the multi-lock or the single-lock API.
    async fn give_one_back(&self, spec: &ManySpec, given_back: AttemptSpec) {
        match one_in(2) {
            true => self.release_many(spec, &[given_back], true).await,
            false => self.release(given_back).await,
        }
    }

    /// Renews all of the attempt's locks, with or without listing them.
    async fn renew_many(&self, spec: &ManySpec, held: &[AttemptSpec]) {
        let is_named = one_in(3);
        let call = self.begin_all(if is_named { held } else { &spec.specs }, &Action::Renew);
        let (key, named) = (spec.key, is_named.then(|| ManySpec::attempt_refs(held)));
        let response = self
            .ask(&call, CALL_TIMEOUT, move |replica| {
                let named = named.clone();
                async move { replica.propose(command::RenewMany { key, named, ttl: None }).await }
            })
            .await;
        let mut granted = None;
        let result = result_of(response, |grant| {
            granted = Some(grant);
            CallResult::Unknown
        });
        self.complete_each(&call, |line| told_of(&granted, &result, line));
    }

    /// With `is_named` the request lists the locks. Otherwise it means all locks of the attempt.
    async fn release_many(&self, spec: &ManySpec, held: &[AttemptSpec], is_named: bool) {
        let concerned = if is_named { held } else { &spec.specs };
        for _ in 0..3 {
            let call = self.begin_all(concerned, &Action::Release);
            let (key, named) = (spec.key, is_named.then(|| ManySpec::attempt_refs(held)));
            let response = self
                .ask(&call, CALL_TIMEOUT, move |replica| {
                    let named = named.clone();
                    async move { replica.propose(command::ReleaseMany { key, named }).await }
                })
                .await;
            let mut released: Vec<(LockName, Option<Fence>)> = Vec::new();
            let result = result_of(response, |fences| {
                released = fences;
                CallResult::Unknown
            });
            let is_over =
                !matches!(result, CallResult::Unknown | CallResult::NotDone) || !released.is_empty();
            self.complete_each(&call, |line| {
                let of_line = released.iter().find(|(lock, _)| *lock == name(line.lock));
                of_line.map_or_else(
                    || result.clone(),
                    |(_, fence)| CallResult::Released(fence.map(|fence| fence.0)),
                )
            });
            if is_over && !one_in(10) {
                return; // One in ten repeats the request.
            }
            pause_ms(below(300)).await;
        }
    }
}

/// The outcome for one lock: its grant, or else the outcome of the whole call.
fn told_of(granted: &Option<ManyGrant>, otherwise: &CallResult, line: &CallRecord) -> CallResult {
    let Some(granted) = granted else { return otherwise.clone() };
    let lock = name(line.lock);
    match granted.fences.iter().find(|(other, _)| *other == lock) {
        Some((_, fence)) => CallResult::Granted(fence.0, granted.expires_in_ms, granted.slots_of(*fence)),
        // A lock that the grant omits is not held.
        None => CallResult::Refused(Rejection::Of { lock, why: Box::new(Rejection::NotHolder) }),
    }
}
