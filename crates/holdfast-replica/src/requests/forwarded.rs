//! The leader's side of forwarding, which batches a follower's commands together with its own.

use std::time::Duration;

use holdfast_core::Op;

use crate::network::messages::{ProposeCall, ProposeReply};
use crate::propose::admission::Purpose;
use crate::propose::error::RequestError;
use crate::propose::forward;
use crate::propose::queue::Mode;
use crate::requests::components::Components;
use crate::runtime::env::{NodeId, Runtime};

impl<R: Runtime> Components<R> {
    /// Proposes the commands, and collects their outcomes.
    ///
    /// Sending the commit index early costs the follower an append and an fsync, so a busy follower only gets it when
    /// needed.
    pub(crate) async fn serve_forwarded(&self, from: NodeId, call: ProposeCall) -> ProposeReply {
        let timeout = Duration::from_millis(call.timeout_ms);
        let is_lone = call.ops.len() == 1;
        let next_index = self.storage.log.last().map_or(0, |last| last.index) + 1;
        let mut needs_commit = false;
        let mut replies = Vec::with_capacity(call.ops.len());
        // All are enqueued before any is awaited, so that they share a batch.
        for encoded in call.ops {
            let decoded = encoded.decode().map_err(|error| RequestError::NoLeader(error.to_string()));
            replies.push(decoded.and_then(|op| {
                let may_linger = self.will_only_queue(&op);
                needs_commit |= !may_linger && (is_lone || !is_call_of_a_holder(&op));
                let mode = Mode::Forwarded { may_linger, term: call.term };
                self.proposals.enqueue(encoded, op.since(), timeout, mode)
            }));
        }
        if is_lone && needs_commit {
            // The client may read from the follower next, so send the commit index before the reply.
            self.effects.pacing.request_commit_push(from, next_index);
        }
        let reply = forward::collect(replies).await;
        if needs_commit {
            self.effects.pacing.request_commit_push(from, self.effects.progress.get().position.index);
        }
        reply
    }
}

/// Whether this is an acquire, renewal or release, for which the follower needs only the outcome. After a transaction,
/// it also needs the new state for its next draft.
fn is_call_of_a_holder(op: &Op) -> bool {
    op.acquire().is_some() || Purpose::of(op) == Purpose::RenewOrRelease
}
