//! Decides when to start an election. This replaces openraft's election timer.
//!
//! A plain timer waits for a full timeout even if the leader's process has clearly exited, and a fixed timeout can be
//! too short for a slow disk. Here, a follower suspects the leader as soon as its connection closes and a probe fails,
//! or when no heartbeat arrives within the election timeout. That timeout grows with the node's recent fsync latency.
//!
//! The follower then ends the leader's lease, during which it would refuse to vote, and requests pre-votes. Followers
//! that still hear from the leader reject them, so one node with a bad link cannot depose a healthy leader. To avoid
//! split votes, candidates start one after another, in order of priority and id. A node shortens its delay if it sees a
//! candidate whose log is behind its own.
//!
//! A node that knows of no leader retries after a random timeout, plus the time that the previous election needs for
//! its fsyncs.
//!
//! These timings affect only availability. For safety, a node must not campaign until `Bootstrap::may_vote` allows it,
//! because its log may have lost committed entries. The exception is a sole voter, which has no peer to fetch them
//! from.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::planted::{Bug, planted};
use openraft::ServerState;
use openraft::rt::WatchReceiver;
use openraft_rt::Select2;
use rand::Rng as _;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use crate::leader::reports::Reports;
use crate::membership::bootstrap::Bootstrap;
use crate::raft::consensus::Consensus;
use crate::raft::types::VoteOf;
use crate::raft::voting::Ballot;
use crate::runtime::env::{NodeId, PeerAddress, Runtime};
use crate::runtime::local_node::LocalNode;
use crate::runtime::settings::Timing;
use crate::runtime::watch::Watched;

/// Time for all followers to notice that the leader's connections have closed.
const HEAD_START: Duration = Duration::from_millis(3);
/// The minimum delay between two candidates, long enough for one election on a local network.
const STAGGER: Duration = Duration::from_millis(50);
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// Pre-vote attempts in a row.
const ATTEMPTS: usize = 10;
/// A leader that has only lost a connection answers over a new one within this time.
const PROBE_TIMEOUT: Duration = Duration::from_millis(100);

struct FollowedLeader<R: Runtime> {
    leader: PeerAddress,
    /// This node's vote for the leader.
    vote: VoteOf<R>,
    /// The number of voters that campaign before this node.
    rank: u32,
    /// How long this node lets those voters campaign first.
    delay: Duration,
}

/// Starts an election as soon as the leader appears to be down.
pub(crate) struct Elections<R: Runtime> {
    pub(crate) node: Arc<LocalNode>,
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) reports: Arc<Reports<R>>,
    pub(crate) bootstrap: Arc<Bootstrap<R>>,
    /// Counts pre-vote requests from nodes with a shorter log.
    pub(crate) outdated_candidates: Watched<u64>,
}

impl<R: Runtime> Elections<R> {
    /// Runs the bootstrap, then watches the leader. `lost` receives the peers whose connections have closed.
    pub(crate) async fn run(self: Arc<Self>, lost: broadcast::Receiver<NodeId>) {
        if !self.bootstrap.run().await {
            return;
        }
        let mut lost = lost.resubscribe();
        // The ballot is an error once the Raft core has stopped.
        while let Ok(ballot) = self.consensus.ballot().await {
            let wait = self.campaign_if_due(&ballot).await;
            if let Select2::First(node) = R::select2(next_lost(&mut lost), self.pause(wait)).await
                && let Some(followed) = self.followed().filter(|followed| followed.leader.node == node)
                && !self.is_alive(&followed.leader).await
                && let Ok(ballot) = self.consensus.ballot().await
            {
                self.campaign(followed, &ballot).await;
            }
        }
    }

    /// Sleeps until the next check. If a leader is elected meanwhile, that check is due within its shorter timeout.
    async fn pause(&self, wait: Duration) {
        let first = wait.min(self.consensus.leadership.election_timeout());
        R::sleep(first).await;
        if first < wait && self.heard_leader().is_none() {
            R::sleep(wait - first).await;
        }
    }

    /// Returns the time until the next check.
    async fn campaign_if_due(&self, ballot: &Ballot<R>) -> Duration {
        let leadership = &self.consensus.leadership;
        if ballot.leads || self.node.is_refused() || self.node.removed.get().is_some() {
            return self.random_timeout();
        }
        let followed = self.heard_leader();
        let timeout = match &followed {
            Some(_) => leadership.election_timeout(),
            None => leadership.election_time() + self.random_timeout(),
        };
        let is_only_voter = self.consensus.membership().voters() == [self.node.id].into();
        let left = timeout.saturating_sub(ballot.age());
        match followed {
            _ if !left.is_zero() && !is_only_voter => return left,
            Some(followed) => self.campaign(followed, ballot).await,
            // Campaigning includes voting. A sole voter is exempt, because no peer could resend its lost entries.
            None if self.bootstrap.may_vote() || is_only_voter || planted(Bug::OlderCopyLetIn) => {
                // After a restart, openraft grants the last leader a whole lease.
                self.consensus.end_lease(ballot.vote).await;
                self.request_pre_votes().await;
            }
            None => {}
        }
        timeout
    }

    fn random_timeout(&self) -> Duration {
        let Timing { election_min_ms, election_max_ms, .. } = self.node.timing;
        let spread_ms = election_max_ms.saturating_sub(election_min_ms).max(1);
        Duration::from_millis(election_min_ms + R::thread_rng().next_u64() % spread_ms)
    }

    /// Starts a pre-vote round, followed by an election if a majority agrees. Does nothing on a learner.
    async fn request_pre_votes(&self) {
        let _ = self.consensus.raft.trigger().elect(true).await; // It fails only if the core has stopped.
    }

    /// Whether this node has neither voted nor heard a leader since `ballot`.
    async fn is_unchanged(&self, ballot: &Ballot<R>) -> bool {
        self.consensus
            .ballot()
            .await
            .is_ok_and(|now| (now.vote, now.touched) == (ballot.vote, ballot.touched))
    }

    /// While the leader's own connection is open, a failed probe would only show that this node cannot connect.
    async fn is_alive(&self, leader: &PeerAddress) -> bool {
        self.reports.peer_stats.peer(leader.node).has_incoming_consensus()
            || R::timeout(PROBE_TIMEOUT, self.reports.of(leader)).await.is_ok_and(|report| report.is_some())
    }

    /// The current leader, provided that this node has received a leader's message since it started.
    fn heard_leader(&self) -> Option<FollowedLeader<R>> {
        self.followed().filter(|_| self.consensus.leadership.last_message().is_some())
    }

    /// `None` unless this node is a follower that may vote.
    fn followed(&self) -> Option<FollowedLeader<R>> {
        if !self.bootstrap.may_vote() {
            return None;
        }
        let metrics = self.consensus.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.filter(|_| metrics.state == ServerState::Follower)?;
        let members = &metrics.membership_config;
        let mut voters: Vec<_> = members.voter_ids().filter(|id| *id != leader).collect();
        voters.sort_by_cached_key(|id| (Reverse(self.reports.priority_of(*id)), *id));
        let rank = voters.iter().position(|id| *id == self.node.id)?;
        let addr = members.membership().get_node(&leader)?.addr.clone();
        Some(FollowedLeader {
            leader: PeerAddress { node: leader, addr },
            vote: metrics.vote,
            rank: u32::try_from(rank).unwrap_or(u32::MAX),
            delay: voters[..rank].iter().map(|voter| self.stagger_after(*voter)).sum(),
        })
    }

    /// A voter becomes a candidate one round trip after it starts. This node's pre-vote request, which travels for half
    /// a round trip, must not reach it earlier, or the vote would be split.
    fn stagger_after(&self, voter: NodeId) -> Duration {
        STAGGER.max(self.reports.contacts.round_trip(voter) * 3 / 4)
    }

    /// Requests pre-votes until the vote changes or the leader is heard again.
    async fn campaign(&self, followed: FollowedLeader<R>, ballot: &Ballot<R>) {
        let FollowedLeader { leader, vote, rank, delay } = followed;
        let outdated_candidates = self.outdated_candidates.watch();
        // If this process was paused, heartbeats may be waiting in its sockets.
        R::sleep(HEAD_START).await;
        if vote != ballot.vote || !self.is_unchanged(ballot).await {
            return;
        }
        tracing::info!(leader = leader.node, "the leader appears to be down: starting an election");
        self.consensus.end_lease(vote).await;
        // A candidate with a shorter log cannot win, so this node skips its delay.
        let is_better_candidate = async {
            outdated_candidates.changed().await;
            R::sleep(HEAD_START * rank).await;
        };
        R::select2(is_better_candidate, R::sleep(HEAD_START + delay)).await;
        for _ in 0..ATTEMPTS {
            if !self.is_unchanged(ballot).await {
                return;
            }
            self.request_pre_votes().await;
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
