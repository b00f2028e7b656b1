//! Forwards a batch of commands to the leader, in one hop.
//!
//! Any node accepts writes, but only the leader can append to the log. A follower therefore sends its batch to the leader
//! in one request, and the leader replies with one result per command, in the same order (`collect`). The follower stops
//! waiting when it learns of a different leader, so a frozen leader does not use up the commands' deadlines. Commands
//! without an outcome return to the `driver`, which retries them.
//!
//! A command may only count as having had no effect if the request was never sent, or if the leader says so. After a
//! missing or malformed reply, it may have been applied. The leader also reports an outcome as unknown, so that the
//! follower retries, in two special cases: the outcome does not fit into the reply, or the leader proposed the command
//! more than once and the caller needs to know that to interpret the outcome.

use std::time::Duration;

use holdfast_core::{CommandOutput, Outcome, Rejection};
use openraft_rt::{Instant as _, Select2};
use tokio::sync::oneshot;

use crate::network::messages::{self, Forwarded, ProposeCall, ProposeReply};
use crate::propose::batch_policy::Slot;
use crate::propose::dispatcher::{Dispatcher, Effect};
use crate::propose::error::RequestError;
use crate::propose::queue::{NOT_IN_TIME, Pending, ProposalResult, set_sent_to, within_deadlines};
use crate::runtime::env::{CallError, CallKind, PeerAddress, PeerLane, Runtime};
use crate::runtime::metrics::ForwardOutcome;

/// Limits the multi-lock outcomes in one reply, so that it fits into a frame.
const LONG_RESPONSES_BYTES_MAX: usize = 2 << 20;

impl<R: Runtime> Dispatcher<R> {
    pub(super) async fn forward(self, leader: PeerAddress, mut batch: Vec<Pending<R>>, slot: Slot<R>) {
        set_sent_to(&mut batch, Some(leader.node));
        let deadline = batch.iter().map(|pending| pending.deadline).max();
        let now = R::Instant::now();
        let timeout = deadline.map_or(Duration::ZERO, |deadline| deadline - now.min(deadline));
        let call = ProposeCall {
            timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
            ops: batch.iter().map(|pending| pending.op.clone()).collect(),
            term: Some(self.leadership.term()),
        };
        let body = call.encode();
        let response = self.transport.call(&leader, PeerLane::Forward, CallKind::Propose, body, timeout);
        let response = async {
            match R::select2(response, self.leadership.changes_from(&leader)).await {
                Select2::First(response) => response,
                Select2::Second(()) => Err(CallError::NoResponse("the leader has changed".into())),
            }
        };
        let response = within_deadlines(&mut batch, response).await;
        drop(slot);
        match response.unwrap_or(Err(CallError::NoResponse(NOT_IN_TIME.into()))) {
            Ok(bytes) => self.complete_forwarded(batch, messages::decode(&bytes)),
            Err(CallError::NotSent(_)) => {
                self.metrics.count_forwarded(ForwardOutcome::NotSent, batch.len());
                self.retry_after_pause(batch, Effect::None).await;
            }
            Err(CallError::NoResponse(_)) => {
                self.metrics.count_forwarded(ForwardOutcome::NoResponse, batch.len());
                self.retry_after_pause(batch, Effect::Possible).await;
            }
        }
    }

    fn complete_forwarded(&self, batch: Vec<Pending<R>>, reply: Option<ProposeReply>) {
        let Some(ProposeReply(responses)) = reply.filter(|reply| reply.0.len() == batch.len()) else {
            self.metrics.count_forwarded(ForwardOutcome::NoResponse, batch.len());
            return self.retry(batch, Effect::Possible);
        };
        let all = batch.len();
        let now = R::Instant::now();
        let mut untouched = Vec::new();
        let mut unknown = Vec::new();
        for (pending, response) in batch.into_iter().zip(responses) {
            let done = |pending: Pending<R>, outcome| {
                self.metrics.forwarded.count_span(now - pending.since);
                pending.respond(outcome);
            };
            match response {
                Forwarded::Done(outcome) => done(pending, outcome),
                Forwarded::DoneWithSlots(response, slots) => done(pending, Ok(response.with_slots(slots))),
                Forwarded::NoEffect => untouched.push(pending),
                Forwarded::Unknown => unknown.push(pending),
            }
        }
        self.metrics.count_forwarded(ForwardOutcome::NoEffect, untouched.len());
        self.metrics.count_forwarded(ForwardOutcome::NoResponse, unknown.len());
        self.metrics.count_forwarded(ForwardOutcome::Responded, all - untouched.len() - unknown.len());
        if !unknown.is_empty() {
            self.retry(unknown, Effect::Possible);
        }
        if !untouched.is_empty() {
            let dispatcher = self.clone();
            drop(R::spawn(async move { dispatcher.retry_after_pause(untouched, Effect::None).await }));
        }
    }
}

/// The leader's side: waits for the outcomes of forwarded commands.
pub(crate) async fn collect<R: Runtime>(
    replies: Vec<Result<oneshot::Receiver<ProposalResult<R>>, RequestError>>,
) -> ProposeReply {
    let mut responses = Vec::with_capacity(replies.len());
    let mut left = LONG_RESPONSES_BYTES_MAX;
    for enqueued in replies {
        responses.push(match enqueued {
            Ok(reply) => reply.await.map_or(Forwarded::Unknown, |reply| response_of(reply, &mut left)),
            Err(_) => Forwarded::NoEffect,
        });
    }
    ProposeReply(responses)
}

fn response_of<R: Runtime>(reply: ProposalResult<R>, left: &mut usize) -> Forwarded {
    match reply.outcome {
        // An earlier proposal may have been applied. `Unknown` tells the follower so, and makes it retry.
        Ok(Ok(response)) if reply.is_repeated && depends_on_repetition(&response) => Forwarded::Unknown,
        Ok(outcome) => reply_within(left, outcome),
        Err(RequestError::UnknownOutcome(_)) => Forwarded::Unknown,
        Err(_) => Forwarded::NoEffect,
    }
}

/// Reports an outcome that does not fit as unknown. The follower then retries the command.
fn reply_within(left: &mut usize, outcome: Outcome) -> Forwarded {
    let slots = outcome.as_ref().map(CommandOutput::slots).unwrap_or_default();
    let is_long = !slots.is_empty()
        || matches!(
            outcome,
            Ok(CommandOutput::GrantedMany(_)
                | CommandOutput::ReleasedMany { .. }
                | CommandOutput::SessionWithForced(..))
                | Err(Rejection::Deadlock { .. })
        );
    let reply = match outcome {
        Ok(response) if !slots.is_empty() => Forwarded::DoneWithSlots(response, slots),
        outcome => Forwarded::Done(outcome),
    };
    let len = if is_long { messages::encode(&reply).len() } else { 0 };
    match left.checked_sub(len) {
        Some(rest) => {
            *left = rest;
            reply
        }
        None => Forwarded::Unknown,
    }
}

/// Whether the caller handles this response differently if the command was proposed more than once.
fn depends_on_repetition(response: &CommandOutput) -> bool {
    response.is_duplicate() || matches!(response, CommandOutput::Queued { .. })
}

#[cfg(test)]
mod tests {
    use holdfast_core::{Fence, Grant, LockName, Metadata, Owner, Slots, Ttl};

    use super::*;

    #[test]
    fn only_a_forwarded_grant_with_slots_has_the_version_3_encoding() {
        let encoded = |slots| {
            let grant = Grant {
                fence: Fence(7),
                owner: Owner::default(),
                ttl: Ttl::default(),
                expires_in_ms: 1,
                metadata: Metadata::NONE,
                max_left_ms: None,
                slots,
            };
            messages::encode(&reply_within(
                &mut { LONG_RESPONSES_BYTES_MAX },
                Ok(CommandOutput::Granted(grant)),
            ))
        };
        let plain = encoded(Slots::NONE);
        let (done_and_ok, response) = plain.split_at(2);
        assert_eq!(done_and_ok, [0, 0]);
        // One hold, with fence 7 and the range from 2 to 4.
        assert_eq!(encoded([2, 3].into_iter().collect()), [&[3], response, &[1, 7, 1, 2, 4]].concat());
    }

    #[test]
    fn long_forwarded_responses_are_limited_by_a_byte_budget() {
        let cycle = vec![LockName::new(&"x".repeat(LockName::LEN_MAX)).unwrap(); 1_024];
        let outcome = Err(Rejection::Deadlock { cycle });
        let mut left = LONG_RESPONSES_BYTES_MAX;
        let is_told = |left: &mut usize| matches!(reply_within(left, outcome.clone()), Forwarded::Done(_));
        let reply = (0..100).filter(|_| is_told(&mut left)).count();
        assert!((1..10).contains(&reply), "{reply}");
        assert!(matches!(reply_within(&mut left, Ok(CommandOutput::Done)), Forwarded::Done(_)));
    }
}
