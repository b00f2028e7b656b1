//! Keeps the waiters of a dead node from blocking a queue: node heartbeats, and revocation of unclaimed grants.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::planted::{Bug, planted};
use holdfast_core::{Fence, NodeId as CoreNodeId, Op};
use openraft_rt::Instant as _;

use crate::apply::effects::Effects;
use crate::propose::queue::Proposals;
use crate::raft::consensus::Consensus;
use crate::raft::leadership::Leadership;
use crate::runtime::env::Runtime;
use crate::runtime::local_node::LocalNode;
use crate::runtime::settings::CALL_TIMEOUT;
use crate::runtime::tasks::{Closing, pause};

/// How often a node speaks for the clients that wait at it: four times within what its word is worth.
const NODE_HEARTBEAT_EVERY: Duration = Duration::from_millis(500);
const CLAIM_CHECK_EVERY: Duration = Duration::from_millis(100);
/// A grant from the queue that nobody has asked about for so long is taken back.
///
/// Each node that has died with waiters at the head of a queue costs it this and a little more, one after the other, and
/// together they may cost 2 s. A living node asks within a round trip; if it is slower, its waiter keeps its place.
const CLAIM_DEADLINE: Duration = Duration::from_millis(500);

/// Speaks for the clients that wait here, all of them at once.
pub(crate) async fn send_node_heartbeats<R: Runtime>(
    node: Arc<LocalNode>,
    effects: Arc<Effects>,
    proposals: Proposals<R>,
) {
    let heartbeat = Op::NodeHeartbeat { node: CoreNodeId(node.id), boot: node.boot };
    loop {
        R::sleep(NODE_HEARTBEAT_EVERY).await;
        if effects.waiters.len() > 0 {
            let _ = proposals.propose(&heartbeat, NODE_HEARTBEAT_EVERY * 2).await; // The next one follows anyway.
        }
    }
}

/// Takes back grants from the queue that no node has asked about.
pub(crate) async fn revoke_unclaimed<R: Runtime>(
    consensus: Arc<Consensus<R>>,
    effects: Arc<Effects>,
    proposals: Proposals<R>,
    closing: Closing,
) {
    let mut first_seen: BTreeMap<Fence, R::Instant> = BTreeMap::new();
    loop {
        R::sleep(CLAIM_CHECK_EVERY).await;
        let term = effects.progress.get().position.term;
        if planted(Bug::UnclaimedNeverTakenBack) {
            continue;
        }
        if consensus.never_leads_in(term) {
            effects.claims.forget_upto(term);
            continue;
        }
        let open = effects.claims.open_in(term);
        let now = R::Instant::now();
        first_seen.retain(|fence, _| open.contains(fence));
        let Some(leading) = consensus.leadership.leading().filter(|leading| leading.term == term) else {
            continue;
        };
        for fence in open {
            let since = *first_seen.entry(fence).or_insert(now);
            if since + CLAIM_DEADLINE > now {
                continue;
            }
            if let Some((lock, fence)) = effects.claims.revoke(fence, leading.term) {
                tracing::info!(fence = fence.0, "nobody claimed a grant from the queue: it is taken back");
                let op = Op::Unclaim { lock, fence };
                drop(R::spawn(revoke(
                    proposals.clone(),
                    consensus.leadership.clone(),
                    leading.term,
                    op,
                    closing.clone(),
                )));
            }
        }
    }
}

/// Takes a grant back in this term or never: a later leader knows nothing of it, and may confirm the grant. A leader that
/// has no majority for a while tries again, since here the grant stays revoked, and whoever waits behind it waits on.
async fn revoke<R: Runtime>(
    proposals: Proposals<R>,
    leadership: Arc<Leadership<R>>,
    term: u64,
    unclaim: Op,
    closing: Closing,
) {
    while leadership.leading().is_some_and(|leading| leading.term == term) {
        let is_done = proposals.propose_in(term, &unclaim, CALL_TIMEOUT).await;
        if is_done || !pause::<R>(&closing, CLAIM_CHECK_EVERY).await {
            return;
        }
    }
}
