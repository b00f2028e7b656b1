//! Starts an election before openraft's timeout when the leader appears to be down.
//!
//! openraft waits for the leader's lease and then for a random timeout. Two signs come earlier: the leader's
//! connections close and cannot be reopened, or no heartbeat arrives within the minimum election timeout.
//!
//! On either sign a follower ends the lease and requests pre-votes. Followers that still hear the leader refuse.
//! Candidates are staggered by id to avoid split votes. openraft's timeouts remain the fallback.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::raft::TransferLeaderRequest;
use openraft::rt::WatchReceiver;
use openraft_rt::{Instant as _, Select2};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use crate::leader::reports::Reports;
use crate::membership::bootstrap::Bootstrap;
use crate::raft::consensus::Consensus;
use crate::raft::types::VoteOf;
use crate::runtime::env::{NodeId, PeerAddress, Runtime};
use crate::runtime::local_node::LocalNode;
use crate::runtime::watch::Watched;

/// Time for all followers to notice that the leader's connections have closed.
const HEAD_START: Duration = Duration::from_millis(3);
/// The delay between two candidates, long enough for one election.
const STAGGER: Duration = Duration::from_millis(50);
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// Pre-vote attempts before openraft's timeouts take over.
const ATTEMPTS: usize = 10;
/// A leader that has only lost a connection answers over a new one within this time.
const PROBE_TIMEOUT: Duration = Duration::from_millis(100);

struct Followed<R: Runtime> {
    leader: PeerAddress,
    /// This node's vote for the leader.
    vote: VoteOf<R>,
    /// How many others ask for votes before this node does.
    rank: u32,
}

/// Starts an election as soon as the leader appears to be down.
pub(crate) struct FastElection<R: Runtime> {
    pub(crate) node: Arc<LocalNode>,
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) reports: Arc<Reports<R>>,
    pub(crate) bootstrap: Arc<Bootstrap<R>>,
    /// Counts pre-vote requests from nodes with a shorter log.
    pub(crate) outdated_candidates: Watched<u64>,
}

impl<R: Runtime> FastElection<R> {
    /// Watches the leader. `lost` receives the peers whose connections have closed.
    pub(crate) async fn run(self: Arc<Self>, mut lost: broadcast::Receiver<NodeId>) {
        let timeout = Duration::from_millis(self.node.timing.election_min_ms);
        loop {
            let silence =
                self.consensus.leadership.last_message().map_or(Duration::ZERO, |at| R::Instant::now() - at);
            let wait = match self.followed() {
                Some(followed) if silence >= timeout => {
                    self.campaign(followed).await;
                    timeout
                }
                Some(_) => timeout - silence,
                None => timeout,
            };
            if let Select2::First(node) = R::select2(next_lost(&mut lost), R::sleep(wait)).await
                && let Some(followed) = self.followed().filter(|followed| followed.leader.node == node)
                && !self.is_alive(&followed.leader).await
            {
                self.campaign(followed).await;
            }
        }
    }

    async fn is_alive(&self, leader: &PeerAddress) -> bool {
        R::timeout(PROBE_TIMEOUT, self.reports.of(leader)).await.is_ok_and(|report| report.is_some())
    }

    /// `None` unless this node is a follower that may vote.
    fn followed(&self) -> Option<Followed<R>> {
        if !self.bootstrap.may_vote() {
            return None;
        }
        let metrics = self.consensus.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.filter(|_| metrics.state == ServerState::Follower)?;
        let members = &metrics.membership_config;
        let mut voters: Vec<_> = members.voter_ids().filter(|id| *id != leader).collect();
        voters.sort_unstable();
        let rank = voters.iter().position(|id| *id == self.node.id)?;
        let addr = members.membership().get_node(&leader)?.addr.clone();
        Some(Followed {
            leader: PeerAddress { node: leader, addr },
            vote: metrics.vote,
            rank: u32::try_from(rank).unwrap_or(u32::MAX),
        })
    }

    /// Requests pre-votes until the vote changes or the leader is heard again.
    async fn campaign(&self, followed: Followed<R>) {
        let Followed { leader, vote, rank } = followed;
        let heard = self.consensus.leadership.last_message();
        let outdated_candidates = self.outdated_candidates.watch();
        // If this process was paused, heartbeats may be waiting in its sockets.
        R::sleep(HEAD_START).await;
        if self.consensus.leadership.last_message() != heard {
            return;
        }
        tracing::info!(leader = leader.node, "the leader appears to be down: starting an election");
        // A leader transfer request ends the leader's lease on this node.
        let lease_over = TransferLeaderRequest::new(vote, leader.node, None);
        if self.consensus.raft.handle_transfer_leader(lease_over).await.is_err() {
            return; // The Raft core has stopped.
        }
        // A candidate with a shorter log cannot win, so this node skips its delay.
        let is_better_candidate = async {
            outdated_candidates.changed().await;
            R::sleep(HEAD_START * rank).await;
        };
        R::select2(is_better_candidate, R::sleep(HEAD_START + STAGGER * rank)).await;
        for _ in 0..ATTEMPTS {
            let is_settled = self.consensus.raft.server_metrics().borrow_watched().vote != vote;
            if is_settled || self.consensus.leadership.last_message() != heard {
                return;
            }
            let _ = self.consensus.raft.trigger().elect(true).await;
            R::sleep(RETRY_DELAY).await;
        }
    }
}

async fn next_lost(lost: &mut broadcast::Receiver<NodeId>) -> NodeId {
    loop {
        match lost.recv().await {
            Ok(node) => return node,
            Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
}
