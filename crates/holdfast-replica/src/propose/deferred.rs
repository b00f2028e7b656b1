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

/// A client that hangs up and asks again with the same token within this time keeps its place, or its grant: so does every
/// client that repeats a call after a time-out of its own. Whoever waits behind one that has gone for good waits so much
/// longer.
const ABANDON_DELAY: Duration = Duration::from_millis(200);
/// How often a command that nobody waits for is tried again.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// So many are tried again at the same time. Of more, which come together only while nobody leads for long, each is tried
/// once: then the leases end by themselves.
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

/// Proposes a command until it is answered: a lock whose client has gone would stay taken until its lease is over.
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
