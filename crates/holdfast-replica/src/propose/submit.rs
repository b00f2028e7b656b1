//! A group of commands on its way through the log.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use holdfast_core::planted::{Bug, planted};
use holdfast_core::{BatchEncoder, EncodedOp, Op, Outcome};
use openraft::errors::ClientWriteError;
use openraft::impls::OneshotResponder;
use openraft::raft::ClientWriteResult;
use openraft_rt::Instant as _;
use tokio::sync::OwnedSemaphorePermit;

use crate::propose::driver::Paths;
use crate::propose::queue::{Pending, note_way, within_deadlines};
use crate::raft::codec;
use crate::raft::leadership::Leading;
use crate::raft::types::{BatchBytes, Types};
use crate::runtime::env::Runtime;

/// What became of a group.
enum Fate {
    Applied(Vec<Outcome>),
    /// It is not in the log and will not be.
    NoEffect,
    /// It may be in the log, or get there.
    Unknown,
}

impl<R: Runtime> Paths<R> {
    /// Puts a group into the log: stamped now, and only while this node leads in the same term.
    ///
    /// Returns once openraft has it, so that groups get into the log in order; the answers come later.
    pub(super) async fn submit(
        self,
        leading: Leading<R>,
        mut group: Vec<Pending<R>>,
        permit: OwnedSemaphorePermit,
    ) {
        note_way(&mut group, None);
        let mut encoder = BatchEncoder::new(leading.now());
        for pending in &group {
            encoder.push(&pending.op);
        }
        // It counts before the others, wherever it stands, and has no caller: so it comes last.
        if let Some(unix_ms) = leading.reopens_at {
            encoder.push(&EncodedOp::new(&Op::Reopen { unix_ms }));
        }
        let bytes = BatchBytes(Bytes::from(encoder.finish()));
        let (responder, told) = OneshotResponder::new_pair();
        let write = self.raft.write(bytes).with_leader(codec::led_in::<R>(leading.term)).responder(responder);
        self.stats.groups.fetch_add(1, Ordering::Relaxed);
        if !group.is_empty() {
            self.measures.batch_len.count(group.len() as u64); // A tick is no group.
        }
        if write.await.is_err() {
            group.into_iter().for_each(|pending| pending.fail("this node is shutting down"));
            return;
        }
        drop(R::spawn(async move {
            let told = async { fate_of::<R, _>(told.await) };
            let fate = match group.is_empty() {
                true => Some(told.await), // A tick: nobody waits for it, but its permit does.
                false => within_deadlines(&mut group, told).await,
            };
            drop(permit);
            if let Some(fate) = fate {
                self.settle(group, fate).await;
            }
        }));
    }

    /// Answers the callers, or sends their commands back for another try.
    async fn settle(&self, group: Vec<Pending<R>>, fate: Fate) {
        let is_tried = match fate {
            Fate::Applied(outcomes) => {
                let now = R::Instant::now();
                for (pending, outcome) in group.into_iter().zip(outcomes) {
                    self.measures.logged.count_span(now - pending.since);
                    pending.answer(outcome);
                }
                return;
            }
            Fate::NoEffect => false,
            Fate::Unknown => true,
        };
        self.send_back_slowly(group, is_tried).await;
    }

    /// Commands that have got no answer try again, in their order, until their deadline.
    pub(super) fn send_back(&self, mut group: Vec<Pending<R>>, is_tried: bool) {
        group.retain(Pending::is_awaited);
        for pending in &mut group {
            pending.is_tried |= is_tried && !planted(Bug::UnknownTakenForNoEffect);
        }
        // The driver is gone only when the replica closes: dropping them tells their callers.
        let _ = self.give_back.send(group);
    }
}

/// `told` is an error if openraft has stopped.
fn fate_of<R: Runtime, E>(told: Result<ClientWriteResult<Types<R>>, E>) -> Fate {
    match told {
        Ok(Ok(response)) => Fate::Applied(response.data.0),
        Ok(Err(
            ClientWriteError::ForwardToLeader(_)
            | ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_),
        )) => Fate::NoEffect,
        // Another leader may have kept the entry, whatever the hint in the error says.
        Ok(Err(ClientWriteError::LogEntryDiscarded(_))) | Err(_) => Fate::Unknown,
    }
}
