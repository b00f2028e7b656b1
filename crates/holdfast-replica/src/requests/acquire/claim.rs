//! Both sides of a claim: the leader confirms a grant from the queue before the client hears of it.

use std::time::Duration;

use holdfast_core::Grant;
use holdfast_core::planted::if_planted;

use super::delivery::AcquireCall;
use crate::network::messages::{self, ClaimCall, ClaimReply};
use crate::raft::leadership::Leader;
use crate::raft::listener::Position;
use crate::requests::components::Components;
use crate::runtime::env::{CallKind, PeerLane, Runtime};

/// The timeout of one try.
const CLAIM_TIMEOUT: Duration = Duration::from_millis(700);
/// How long the leader waits to apply the claimed grant itself.
const APPLY_TIMEOUT: Duration = Duration::from_millis(500);
const CLAIM_RETRY_DELAY: Duration = Duration::from_millis(30);

impl<R: Runtime> AcquireCall<R> {
    /// Retries the claim until a leader confirms or refuses it.
    pub(super) async fn claim(&self, grant: &Grant, at: Position) -> ClaimReply {
        if_planted!(ClaimNotConfirmed, return ClaimReply::Confirmed);
        let call = ClaimCall { lock: self.lock.clone(), fence: grant.fence, index: at.index };
        loop {
            let reply = self.inner.claim_once(&call).await;
            if reply != ClaimReply::NotLeader {
                return reply;
            }
            R::sleep(CLAIM_RETRY_DELAY).await;
        }
    }
}

impl<R: Runtime> Components<R> {
    async fn claim_once(&self, call: &ClaimCall) -> ClaimReply {
        match self.consensus.leadership.leader() {
            Leader::Me(_) => self.handle_claim(call).await,
            Leader::Other(leader) => {
                let body = messages::encode(call);
                let lane = PeerLane::Forward;
                let response = self.transport.call(&leader, lane, CallKind::Claim, body, CLAIM_TIMEOUT).await;
                response.ok().and_then(|bytes| messages::decode(&bytes)).unwrap_or(ClaimReply::NotLeader)
            }
            Leader::Nobody(_) => ClaimReply::NotLeader,
        }
    }

    /// Confirms or refuses a grant from the queue. See [`crate::apply::claims`].
    pub(crate) async fn handle_claim(&self, call: &ClaimCall) -> ClaimReply {
        let Some(leading) = self.consensus.leadership.leading() else { return ClaimReply::NotLeader };
        if self.other_clusters.check_grants().is_err() {
            return ClaimReply::NotLeader; // The waiter asks again.
        }
        if !self.effects.wait_until_applied::<R>(call.index, APPLY_TIMEOUT).await {
            return ClaimReply::NotLeader;
        }
        // The state stays locked, so that no revocation is applied between the two checks.
        self.consensus.machine.read(|state| {
            if state.position().term > leading.term {
                return ClaimReply::NotLeader;
            }
            let stands =
                state.table.is_held_by(&call.lock, call.fence) && self.effects.claims.confirm(call.fence);
            if stands { ClaimReply::Confirmed } else { ClaimReply::Refused }
        })
    }
}
