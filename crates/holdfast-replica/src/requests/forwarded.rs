//! The leader's side of forwarding: a follower's commands get into the log as its own do.

use std::time::Duration;

use holdfast_core::Op;

use crate::network::messages::{ProposeCall, ProposeReply};
use crate::propose::admission::Purpose;
use crate::propose::error::Unanswered;
use crate::propose::forward;
use crate::propose::queue::Mode;
use crate::requests::components::Components;
use crate::runtime::env::{NodeId, Runtime};

impl<R: Runtime> Components<R> {
    /// Proposes the commands, and collects their outcomes.
    ///
    /// An early commit costs the follower an append and an fsync, so a busy one gets it only if it needs it.
    pub(crate) async fn serve_forwarded(&self, from: NodeId, call: ProposeCall) -> ProposeReply {
        let timeout = Duration::from_millis(call.timeout_ms);
        let is_lone = call.ops.len() == 1;
        let next_index = self.storage.log.last().map_or(0, |last| last.index) + 1;
        let mut needs_commit = false;
        let mut replies = Vec::with_capacity(call.ops.len());
        // All are enqueued before any is awaited, so that they share a batch.
        for encoded in call.ops {
            let decoded = encoded.decode().map_err(|error| Unanswered::NoLeader(error.to_string()));
            replies.push(decoded.and_then(|op| {
                let may_linger = self.will_only_queue(&op);
                needs_commit |= !may_linger && (is_lone || !is_call_of_a_holder(&op));
                self.proposals.enqueue(encoded, op.since(), timeout, Mode::Forwarded { may_linger })
            }));
        }
        if is_lone && needs_commit {
            // Its client may look at the follower next, so the commit goes ahead of the reply.
            self.effects.pacing.request_commit_push(from, next_index);
        }
        let reply = forward::collect(replies).await;
        if needs_commit {
            self.effects.pacing.request_commit_push(from, self.effects.progress.get().position.index);
        }
        reply
    }
}

/// The outcome of such a command is all that its node needs. After a transaction, its next draft needs the state too.
fn is_call_of_a_holder(op: &Op) -> bool {
    op.acquire().is_some() || Purpose::of(op) == Purpose::RenewOrRelease
}
