//! Deferred commands: no caller waits for them, so they are retried until they are applied.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::{Op, Outcome};
use tokio::sync::{Semaphore, mpsc};

use crate::propose::admission::Purpose;
use crate::propose::error::RequestError;
use crate::propose::queue::Proposals;
use crate::raft::consensus::Consensus;
use crate::raft::leadership::{Leader, Leadership};
use crate::runtime::env::Runtime;
use crate::runtime::settings::CALL_TIMEOUT;
use crate::runtime::tasks::{Closing, pause};

/// A client that reconnects with the same token within this time keeps its place or its grant.
const ABANDON_DELAY: Duration = Duration::from_millis(200);
const RETRY_DELAY: Duration = Duration::from_millis(500);
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(60);
/// Limits concurrent retries during a long outage. Further commands are tried once, and their leases expire.
const RETRYING_MAX: usize = 10_000;

/// Proposes each command in a task of its own, so that they can share a batch.
pub(crate) async fn run<R: Runtime>(
    mut commands: mpsc::UnboundedReceiver<Op>,
    proposals: Proposals<R>,
    consensus: Arc<Consensus<R>>,
    closing: Closing,
) {
    let retry_slots = Arc::new(Semaphore::new(RETRYING_MAX));
    while let Some(op) = commands.recv().await {
        let work = consensus.machine.read(|state| state.table.work_of(&op));
        let command = Deferred { proposals: proposals.clone(), op, work };
        drop(R::spawn(command.propose_until_applied(
            consensus.leadership.clone(),
            retry_slots.clone(),
            closing.clone(),
        )));
    }
}

struct Deferred<R: Runtime> {
    proposals: Proposals<R>,
    op: Op,
    work: u64,
}

impl<R: Runtime> Deferred<R> {
    /// Without retries, a lost `Abandon` would leave the lock held until its lease expires.
    async fn propose_until_applied(
        self,
        leadership: Arc<Leadership<R>>,
        retry_slots: Arc<Semaphore>,
        closing: Closing,
    ) {
        if matches!(self.op, Op::Abandon { .. }) {
            R::sleep(ABANDON_DELAY).await;
        }
        if self.propose().await.is_ok() {
            return;
        }
        let Ok(_place) = retry_slots.try_acquire() else { return };
        while pause::<R>(&closing, RETRY_DELAY).await {
            let has_leader = !matches!(leadership.leader(), Leader::Nobody(_));
            if has_leader && self.propose().await.is_ok() {
                return;
            }
        }
    }

    /// A client that crashes abandons all of its waits together. Admission control keeps that burst from delaying
    /// renewals.
    async fn propose(&self) -> Result<Outcome, RequestError> {
        let _under_way = self.proposals.admit(Purpose::Deferred, self.work, ADMISSION_TIMEOUT).await?;
        self.proposals.propose(&self.op, CALL_TIMEOUT).await
    }
}
