//! A simulated upstream Redis with one list, and its migration. Transitions and confirmations use the real replica.

use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_core::ClusterVersion;
use holdfast_core::keys::{Change, Draft, Effect, End, Found, KEY_BYTES_DEFAULT, Key, Step, Value};
use holdfast_core::upstream::{Fingerprint, Phase, Server, Transition};
use holdfast_replica::requests::{CallFailure, Consistency, KeyCall, Replica, RequestError, TransactFailure};

use crate::coverage::saw;
use crate::executor::{below, one_in, true_sleep};
use crate::key_history::{KeyAction, KeyResult};
use crate::runtime::SimRuntime;

/// The upstream Redis. Every node can reach it, even a node that is cut off from its peers.
#[derive(Clone, Default)]
pub(crate) struct OldRedis(Arc<Mutex<Content>>);

#[derive(Default)]
struct Content {
    increments: Vec<String>,
    /// Identifies the hand-back that set the marker last. No other hand-back may write the list.
    marker: u64,
}

impl OldRedis {
    /// Runs an increment or a read on the active store: the cluster or the upstream.
    pub(crate) async fn serve(&self, replica: &Replica<SimRuntime>, action: &KeyAction) -> KeyResult {
        // An outdated view must be safe too.
        let stage = replica.wait_for_stage(|stage| !stage.phase.is_paused()).await;
        if stage.phase.is_local() {
            return serve_locally(replica, action).await;
        }
        let result = self.call(|content| respond(&mut content.increments, action)).await;
        if replica.confirm_forwarded(stage.migration_epoch).await == Ok(true) {
            return result;
        }
        saw("an answer of the upstream was withheld");
        KeyResult::Unknown
    }

    /// Switches to the other store. Returns `None` if a step fails, in which case the replicas end the pause themselves.
    pub(crate) async fn switch(&self, replica: &Replica<SimRuntime>) -> Option<()> {
        let stage = replica.read_stage().await.ok()?;
        match stage.phase {
            Phase::Unused if one_in(2) => {
                step(replica, stage.revision, Transition::Forward(server())).await.map(drop)
            }
            Phase::Unused | Phase::Declined | Phase::TakenOver => {
                self.hand_back(replica, stage.revision).await
            }
            Phase::Forwarding => self.take_over(replica, stage.revision).await,
            // Abort early, like a member whose clock runs fast.
            _ if one_in(4) => step(replica, stage.revision, Transition::Abort).await.map(drop),
            Phase::Draining | Phase::TakingOver | Phase::HandingBack => None,
        }
    }

    async fn take_over(&self, replica: &Replica<SimRuntime>, mut revision: u64) -> Option<()> {
        let has_record = replica.cluster_version() >= ClusterVersion::MIGRATION_RECORDS;
        let patterns = vec!["*".into()];
        let drain = if has_record {
            Transition::DrainWithRecord { patterns, databases: None }
        } else {
            Transition::Drain(patterns)
        };
        revision = step(replica, revision, drain).await?;
        revision = step(replica, revision, Transition::Seal).await?;
        for tokens in self.call(|content| content.increments.clone()).await.chunks(100) {
            let steps = tokens.iter().map(|token| Step { effect: push(token), has_looked: false }).collect();
            let import = if has_record {
                let originals = vec![(key(), Fingerprint { digest: [0; 16], expires_unix_ms: None })];
                Transition::ImportWithRecord { steps, bytes_max: KEY_BYTES_DEFAULT, originals }
            } else {
                Transition::Import { steps, bytes_max: KEY_BYTES_DEFAULT }
            };
            revision = step(replica, revision, import).await?;
        }
        step(replica, revision, Transition::TakeOver).await?;
        saw("a take-over");
        Some(())
    }

    /// Both stores have changed the list if a withheld increment reached the upstream after the copy. The real hand-back
    /// then asks the operator to decide. This one keeps the cluster's list, which has every acknowledged increment.
    async fn hand_back(&self, replica: &Replica<SimRuntime>, mut revision: u64) -> Option<()> {
        let marker = below(u64::MAX);
        self.call(|content| content.marker = marker).await;
        revision = step(replica, revision, Transition::HandBack(server())).await?;
        let read = replica.read(Consistency::Linearizable, |table, now| {
            let is_changed = table.originals().get(&key()).is_none_or(|original| original.is_changed);
            is_changed.then(|| increments(&mut table.draft(now, 0)))
        });
        if let Some(own) = read.await.ok()? {
            self.call(|content| (content.marker == marker).then(|| content.increments = own)).await?;
        }
        step(replica, revision, Transition::Forward(server())).await?;
        saw("a hand-back");
        Some(())
    }

    async fn call<T>(&self, command: impl FnOnce(&mut Content) -> T) -> T {
        let travel = || true_sleep(Duration::from_millis(below(if one_in(30) { 400 } else { 5 })));
        travel().await;
        let result = command(&mut self.0.lock().expect("one thread"));
        travel().await;
        result
    }
}

async fn step(replica: &Replica<SimRuntime>, revision: u64, transition: Transition) -> Option<u64> {
    replica.change_upstream(revision, transition).await.ok()?
}

async fn serve_locally(replica: &Replica<SimRuntime>, action: &KeyAction) -> KeyResult {
    let run = |mut draft: Draft| {
        let result = respond(&mut increments(&mut draft), action);
        if let KeyAction::Increment { token } = action {
            draft.apply(push(token)).expect("the list is short");
        }
        ready((draft, result))
    };
    match replica.transact(&KeyCall::new(Default::default(), 0), run).await {
        Ok(result) => result,
        Err(TransactFailure::Failed(CallFailure::RequestError(RequestError::UnknownOutcome(_)))) => {
            KeyResult::Unknown
        }
        Err(_) => KeyResult::NotDone,
    }
}

fn respond(increments: &mut Vec<String>, action: &KeyAction) -> KeyResult {
    let KeyAction::Increment { token } = action else { return KeyResult::Increments(increments.clone()) };
    increments.push(token.clone());
    KeyResult::Count(increments.len())
}

fn increments(draft: &mut Draft) -> Vec<String> {
    let Found::Value(Value::List(list)) = draft.get(&key()) else { return Vec::new() };
    list.iter().map(|token| String::from_utf8_lossy(token).into()).collect()
}

fn push(token: &str) -> Effect {
    Effect::Write(key(), Change::ListPush(End::Back, token.into()))
}

fn key() -> Key {
    Key::new(0, b"increments").expect("the name is short")
}

fn server() -> Server {
    Server { id: "old".into(), ..Server::default() }
}
