//! Deferred commands: no caller waits for them, so they are retried until they are applied.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::Op;
use tokio::sync::{Semaphore, mpsc};

use crate::propose::queue::Proposals;
use crate::raft::leadership::{Leader, Leadership};
use crate::runtime::env::Runtime;
use crate::runtime::settings::CALL_TIMEOUT;
use crate::runtime::tasks::{Closing, pause};

/// A client that reconnects with the same token within this time keeps its place or its grant.
const ABANDON_DELAY: Duration = Duration::from_millis(200);
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Limits concurrent retries during a long outage. Further commands are tried once, and their leases expire.
const RETRYING_MAX: usize = 10_000;

/// Proposes each command in a task of its own, so that they can share a batch.
pub(crate) async fn run<R: Runtime>(
    mut commands: mpsc::UnboundedReceiver<Op>,
    proposals: Proposals<R>,
    leadership: Arc<Leadership<R>>,
    closing: Closing,
) {
    let retry_slots = Arc::new(Semaphore::new(RETRYING_MAX));
    while let Some(op) = commands.recv().await {
        drop(R::spawn(propose_until_applied(
            proposals.clone(),
            leadership.clone(),
            op,
            retry_slots.clone(),
            closing.clone(),
        )));
    }
}

/// Without retries, a lost `Abandon` would leave the lock held until its lease expires.
async fn propose_until_applied<R: Runtime>(
    proposals: Proposals<R>,
    leadership: Arc<Leadership<R>>,
    op: Op,
    retry_slots: Arc<Semaphore>,
    closing: Closing,
) {
    if matches!(op, Op::Abandon { .. }) {
        R::sleep(ABANDON_DELAY).await;
    }
    if proposals.propose(&op, CALL_TIMEOUT).await.is_ok() {
        return;
    }
    let Ok(_place) = retry_slots.try_acquire() else { return };
    while pause::<R>(&closing, RETRY_DELAY).await {
        let has_leader = !matches!(leadership.leader(), Leader::Nobody(_));
        if has_leader && proposals.propose(&op, CALL_TIMEOUT).await.is_ok() {
            return;
        }
    }
}
