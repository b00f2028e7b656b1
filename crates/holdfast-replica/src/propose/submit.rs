//! Writes a batch to the Raft log. The outcomes come back through openraft's responder.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use holdfast_core::{BatchEncoder, EncodedOp, Op, Outcome};
use openraft::errors::ClientWriteError;
use openraft::impls::OneshotResponder;
use openraft::raft::ClientWriteResult;
use openraft_rt::Instant as _;

use crate::propose::batch_policy::Slot;
use crate::propose::dispatcher::{Dispatcher, Effect};
use crate::propose::queue::{Pending, set_sent_to, within_deadlines};
use crate::raft::codec;
use crate::raft::leader_state::LeaderState;
use crate::raft::types::{BatchBytes, Types};
use crate::runtime::env::Runtime;

enum WriteResult {
    Applied(Vec<Outcome>),
    /// The batch is not in the log, and never will be.
    NoEffect,
    /// The batch may be in the log, and may still commit.
    Unknown,
}

impl<R: Runtime> Dispatcher<R> {
    /// Stamps the batch with cluster time and writes it, provided that this node still leads in that term.
    ///
    /// Returns once openraft has the batch, which keeps batches in order. A task awaits the outcomes.
    pub(super) async fn submit(self, leading: LeaderState<R>, mut batch: Vec<Pending<R>>, slot: Slot<R>) {
        set_sent_to(&mut batch, None);
        let mut encoder = BatchEncoder::new(leading.now());
        for pending in &batch {
            encoder.push(&pending.op);
        }
        // `AdvanceFences` is applied first regardless of its position. It goes last so that outcomes line up with callers.
        if let Some(unix_ms) = leading.advances_fences_at {
            encoder.push(&EncodedOp::new(&Op::AdvanceFences { unix_ms }));
        }
        let bytes = BatchBytes(Bytes::from(encoder.finish()));
        let (responder, reply) = OneshotResponder::new_pair();
        let write = self.raft.write(bytes).with_leader(codec::led_in::<R>(leading.term)).responder(responder);
        self.stats.batches.fetch_add(1, Ordering::Relaxed);
        if !batch.is_empty() {
            self.metrics.batch_len.count(batch.len() as u64); // Ticks are not counted.
        }
        if write.await.is_err() {
            for pending in batch {
                pending.fail("this node is shutting down");
            }
            return;
        }
        let begun = R::Instant::now();
        drop(R::spawn(async move {
            let reply = async { write_result::<R, _>(reply.await) };
            let result = if batch.is_empty() {
                Some(reply.await) // A tick has no deadline, but holds its slot.
            } else {
                within_deadlines(&mut batch, reply).await
            };
            self.slow_disk.record(self.metrics.fsyncs.latest(), R::Instant::now() - begun);
            drop(slot);
            if let Some(result) = result {
                self.complete(batch, result).await;
            }
        }));
    }

    /// Replies to the callers, or returns their commands to the driver for a retry.
    async fn complete(&self, batch: Vec<Pending<R>>, result: WriteResult) {
        let effect = match result {
            WriteResult::Applied(outcomes) => {
                let now = R::Instant::now();
                for (pending, outcome) in batch.into_iter().zip(outcomes) {
                    self.metrics.logged.count_span(now - pending.since);
                    pending.respond(outcome);
                }
                return;
            }
            WriteResult::NoEffect => Effect::None,
            WriteResult::Unknown => Effect::Possible,
        };
        self.retry_after_pause(batch, effect).await;
    }
}

/// `reply` is an error if openraft has stopped.
fn write_result<R: Runtime, E>(reply: Result<ClientWriteResult<Types<R>>, E>) -> WriteResult {
    match reply {
        Ok(Ok(response)) => WriteResult::Applied(response.data.0),
        Ok(Err(
            ClientWriteError::ForwardToLeader(_)
            | ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_),
        )) => WriteResult::NoEffect,
        // Another leader may have kept the entry, whatever the hint in the error says.
        Ok(Err(ClientWriteError::LogEntryDiscarded(_))) | Err(_) => WriteResult::Unknown,
    }
}
