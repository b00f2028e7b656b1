//! Clients that increment one key, and occasionally migrate it between the upstream Redis and the cluster.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use holdfast_replica::runtime::env::AsyncRuntime;

use super::{CALL_TIMEOUT, Client, SimReplica, pause_ms};
use crate::executor::{self, Nanos, below, now};
use crate::history::label;
use crate::key_history::{KeyAction, KeyHistory, KeyRecord, KeyResult};
use crate::runtime::SimRuntime;
use crate::upstream::OldRedis;

/// A node's timeout for a command or a switch.
const NODE_TIMEOUT: Duration = Duration::from_secs(4);

impl Client {
    /// Works until this time, and then reads the increments once more.
    pub(crate) async fn count_while_migrating(mut self, history: KeyHistory, old: OldRedis, until: Nanos) {
        while now() < until {
            let token = label(&self.new_attempt());
            match below(10) {
                0 => self.switch_store(old.clone()).await,
                1 => drop(self.call_store(&history, old.clone(), KeyAction::ReadIncrements).await),
                _ => drop(self.call_store(&history, old.clone(), KeyAction::Increment { token }).await),
            }
            pause_ms(below(100)).await;
        }
        let read = || self.call_store(&history, old.clone(), KeyAction::ReadIncrements);
        while !matches!(read().await, KeyResult::Increments(_)) {
            pause_ms(100).await;
        }
        history.lock().expect("one thread").unfinished -= 1;
    }

    async fn switch_store(&self, old: OldRedis) {
        let switch = move |replica: SimReplica| {
            let old = old.clone();
            async move { SimRuntime::timeout(NODE_TIMEOUT, Box::pin(old.switch(&replica))).await.is_ok() }
        };
        let _ = self.ask(&self.unrecorded_call(CALL_TIMEOUT), CALL_TIMEOUT, switch).await; // Only counts are checked.
    }

    async fn call_store(&self, history: &KeyHistory, old: OldRedis, action: KeyAction) -> KeyResult {
        let invoked = now();
        let call = self.unrecorded_call(CALL_TIMEOUT);
        let asked = action.clone();
        // A connection delivers each command once, so a duplicate from the simulated network is ignored.
        let has_arrived = AtomicBool::new(false);
        let serve = move |replica: SimReplica| {
            let old = old.clone();
            let action = (!has_arrived.swap(true, Ordering::Relaxed)).then(|| asked.clone());
            async move { SimRuntime::timeout(NODE_TIMEOUT, Box::pin(old.serve(&replica, &action?))).await.ok() }
        };
        let result = self.ask(&call, CALL_TIMEOUT, serve).await.ok().flatten().unwrap_or(KeyResult::Unknown);
        executor::trace(|| {
            format!("client {} at node {}: {action:?} => {:.80}", self.id, call.node, format!("{result:?}"))
        });
        let record = KeyRecord { action, invoked, returned: now(), result: result.clone() };
        history.lock().expect("one thread").records.push(record);
        result
    }
}
