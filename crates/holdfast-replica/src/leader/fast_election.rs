//! Calling an election as soon as the leader is gone.
//!
//! openraft lets the lease run out that a follower has granted its leader, and then waits for a timeout that it draws:
//! right, where nothing is known but silence. More is known here. The kernel ends the connections of a process that was
//! killed, and nobody listens at its address any more; and a leader that lives is heard several times within the shortest
//! election timeout.
//!
//! So a follower that takes its leader for gone gives up that lease, and asks the others whether they would vote for it.
//! Whoever still hears the leader refuses, and nothing has happened. They ask in turns, so that no two of them are
//! candidates at once; who is asked by a node that has less of the log does not wait for its turn. Where all this leads to
//! nothing, openraft's own timeouts still run.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::raft::TransferLeaderRequest;
use openraft::rt::WatchReceiver;
use openraft_rt::{Instant as _, Select2};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use crate::leader::bootstrap::Bootstrap;
use crate::leader::reports::Reports;
use crate::raft::consensus::Consensus;
use crate::raft::types::VoteOf;
use crate::runtime::env::{NodeId, PeerAddress, Runtime};
use crate::runtime::local_node::LocalNode;
use crate::runtime::watch::Watched;

/// Within this time after the first of them all followers have noticed that the leader's connections have ended.
const HEAD_START: Duration = Duration::from_millis(3);
/// So much later than the one before it each follower begins to ask: by then that one has been elected.
const STAGGER: Duration = Duration::from_millis(50);
/// Between two times that a follower asks.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// How often it asks before it leaves the matter to openraft's timeouts.
const ATTEMPTS: usize = 10;
/// A leader that has only lost a connection answers over a new one within this time.
const PROBE_TIMEOUT: Duration = Duration::from_millis(100);

/// The leader that a voter follows.
struct Followed<R: Runtime> {
    leader: PeerAddress,
    /// What this node has promised it.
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
    /// Calls an election whenever this node's leader seems to be gone. `lost` names peers whose connections have ended.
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

    /// None also while this node takes part in no election.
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

    /// Asks for votes until somebody has been elected, or is a candidate, or the leader is heard again.
    async fn campaign(&self, followed: Followed<R>) {
        let Followed { leader, vote, rank } = followed;
        let heard = self.consensus.leadership.last_message();
        let outdated_candidates = self.outdated_candidates.watch();
        // After a pause of this node there are messages that it has not looked at yet.
        R::sleep(HEAD_START).await;
        if self.consensus.leadership.last_message() != heard {
            return;
        }
        tracing::info!(leader = leader.node, "the leader seems to be gone: an election is called");
        // As if it had asked for a successor: its lease is over, here.
        let lease_over = TransferLeaderRequest::new(vote, leader.node, None);
        if self.consensus.raft.handle_transfer_leader(lease_over).await.is_err() {
            return; // The core has stopped.
        }
        // Who has less of the log cannot be elected: this node need not wait for it to give up.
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
            let _ = self.consensus.raft.trigger().elect(true).await; // Fails only if the core has stopped.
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
