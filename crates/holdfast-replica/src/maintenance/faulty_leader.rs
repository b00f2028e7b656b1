//! Makes way for an election when a majority has no working leader, although the leader still sends appends.
//!
//! A follower cannot simply campaign against a [faulty leader](crate::raft::leader_faults). Each append cancels its round of
//! pre-votes, and new entries make its log outdated before its request arrives. It cannot simply stop acknowledging either,
//! because the leader may need it to serve other nodes.
//!
//! So the follower first asks the other voters whether they would vote for a new leader. Only if a majority would does it
//! ignore the appends for a short time. The leader then looks silent, and `elections` replaces it in the usual way.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use crate::leader::reports::Reports;
use crate::membership::bootstrap::Bootstrap;
use crate::raft::leader_faults::LeaderTerm;
use crate::runtime::env::{PeerLane, Runtime};

const CHECK_INTERVAL: Duration = Duration::from_millis(200);
const BACKOFF_MAX: Duration = Duration::from_secs(60);

/// Runs on every node, and never returns.
pub(crate) async fn run<R: Runtime>(reports: Arc<Reports<R>>, bootstrap: Arc<Bootstrap<R>>) {
    let leadership = &reports.consensus.leadership;
    loop {
        R::sleep(CHECK_INTERVAL).await;
        let Some(leader) = leadership.faulty_leader().filter(|_| bootstrap.may_vote()) else { continue };
        let resolved = wait_while::<R>(|| leadership.faulty_leader() == Some(leader));
        R::select2(resolved, allow_elections(&reports, leader)).await;
        leadership.faults.set_ignored(None);
    }
}

/// Ignores the leader for a short time whenever a majority would replace it. Never returns.
async fn allow_elections<R: Runtime>(reports: &Reports<R>, leader: LeaderTerm) {
    let leadership = &reports.consensus.leadership;
    let mut backoff = leadership.lease();
    loop {
        while !majority_would_vote(reports, leader).await {
            R::sleep(CHECK_INTERVAL).await;
        }
        tracing::info!(
            leader = leader.node,
            "a majority of the voters cannot use the leader: allowing an election"
        );
        leadership.faults.set_ignored(Some(leader));
        R::sleep(3 * leadership.lease()).await;
        leadership.faults.set_ignored(None);

        // No node has won, so this one catches up. If the leader then serves again, it is interrupted less and less often.
        R::sleep(leadership.lease()).await;
        R::select2(wait_while::<R>(|| leadership.hears_leader_with_majority()), R::sleep(backoff)).await;
        backoff = BACKOFF_MAX.min(4 * backoff);
    }
}

/// Whether this node and the voters that it can reach could elect a successor. Versions up to 0.5.0 count as unwilling.
async fn majority_would_vote<R: Runtime>(reports: &Reports<R>, leader: LeaderTerm) -> bool {
    let membership = reports.consensus.membership();
    let others = reports.consensus.others().into_iter().filter(|peer| peer.node != leader.node);
    let mut responses: FuturesUnordered<_> = others
        .map(|peer| async move {
            reports.raft_state_of(&peer, PeerLane::Consensus).await?.would_vote.then_some(peer.node)
        })
        .collect();
    let mut willing = BTreeSet::from([reports.node.id]);
    while let Some(voter) = responses.next().await {
        willing.extend(voter);
        if membership.is_quorum(&willing) {
            return true;
        }
    }
    false
}

async fn wait_while<R: Runtime>(condition: impl Fn() -> bool) {
    while condition() {
        R::sleep(CHECK_INTERVAL).await;
    }
}
