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

use std::time::Duration;

use openraft::ServerState;
use openraft::raft::TransferLeaderRequest;
use openraft::rt::WatchReceiver;
use openraft_rt::{Instant as _, Select2};
use tokio::sync::broadcast::{self, error::RecvError};

use crate::raft::types::VoteOf;
use crate::requests::replica::Inner;
use crate::runtime::env::{NodeId, PeerAddress, Runtime};

/// Within this time after the first of them all followers have noticed that the leader's connections have ended.
const HEAD_START: Duration = Duration::from_millis(3);
/// So much later than the one before it each follower begins to ask: by then that one has been elected.
const TURN: Duration = Duration::from_millis(50);
/// Between two times that a follower asks.
const ASK_AGAIN: Duration = Duration::from_millis(20);
/// How often it asks before it leaves the matter to openraft's timeouts.
const ASKS: usize = 10;
/// A leader that has only lost a connection answers over a new one within this time.
const SIGN_OF_LIFE: Duration = Duration::from_millis(100);

/// The leader that a voter follows.
struct Followed<R: Runtime> {
    leader: PeerAddress,
    /// What this node has promised it.
    vote: VoteOf<R>,
    /// How many others ask for votes before this node does.
    turn: u32,
}

impl<R: Runtime> Inner<R> {
    /// Calls an election whenever this node's leader seems to be gone. `lost` names peers whose connections have ended.
    pub(crate) async fn watch_leader(&self, mut lost: broadcast::Receiver<NodeId>) {
        let patience = Duration::from_millis(self.timing.election_min_ms);
        loop {
            let silence = self.leadership.last_message().map_or(Duration::ZERO, |at| R::Instant::now() - at);
            let wait = match self.followed() {
                Some(followed) if silence >= patience => {
                    self.succeed(followed).await;
                    patience
                }
                Some(_) => patience - silence,
                None => patience,
            };
            if let Select2::First(node) = R::select2(next_lost(&mut lost), R::sleep(wait)).await
                && let Some(followed) = self.followed().filter(|followed| followed.leader.node == node)
                && !self.shows_life(&followed.leader).await
            {
                self.succeed(followed).await;
            }
        }
    }

    async fn shows_life(&self, leader: &PeerAddress) -> bool {
        R::timeout(SIGN_OF_LIFE, self.report_of(leader)).await.is_ok_and(|report| report.is_some())
    }

    /// None also while this node takes part in no election.
    fn followed(&self) -> Option<Followed<R>> {
        if !self.may_vote() {
            return None;
        }
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.filter(|_| metrics.state == ServerState::Follower)?;
        let members = &metrics.membership_config;
        let mut voters: Vec<_> = members.voter_ids().filter(|id| *id != leader).collect();
        voters.sort_unstable();
        let turn = voters.iter().position(|id| *id == self.node_id)?;
        let addr = members.membership().get_node(&leader)?.addr.clone();
        Some(Followed {
            leader: PeerAddress { node: leader, addr },
            vote: metrics.vote,
            turn: u32::try_from(turn).unwrap_or(u32::MAX),
        })
    }

    /// Asks for votes until somebody has been elected, or is a candidate, or the leader is heard again.
    async fn succeed(&self, followed: Followed<R>) {
        let Followed { leader, vote, turn } = followed;
        let heard = self.leadership.last_message();
        let outdone = self.outdone.watch();
        // After a pause of this node there are messages that it has not looked at yet.
        R::sleep(HEAD_START).await;
        if self.leadership.last_message() != heard {
            return;
        }
        tracing::info!(leader = leader.node, "the leader seems to be gone: an election is called");
        // As if it had asked for a successor: its lease is over, here.
        let lease_over = TransferLeaderRequest::new(vote, leader.node, None);
        if self.raft.handle_transfer_leader(lease_over).await.is_err() {
            return; // The core has stopped.
        }
        // Who has less of the log cannot be elected: this node need not wait for it to give up.
        let is_outdone = async {
            outdone.changed().await;
            R::sleep(HEAD_START * turn).await;
        };
        R::select2(is_outdone, R::sleep(HEAD_START + TURN * turn)).await;
        for _ in 0..ASKS {
            let is_settled = self.raft.server_metrics().borrow_watched().vote != vote;
            if is_settled || self.leadership.last_message() != heard {
                return;
            }
            let _ = self.raft.trigger().elect(true).await; // Fails only if the core has stopped.
            R::sleep(ASK_AGAIN).await;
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
