//! Handles vote and pre-vote requests, with timeouts that adapt to disk latency.
//!
//! A follower rejects votes for a while after hearing from its leader, which is called the leader's lease. openraft's
//! lease has a fixed length, so it is configured to the maximum, and this module decides when the lease really ends.
//! Safety does not depend on the lease. It only keeps a healthy leader from being deposed.

use std::time::Duration;

use openraft::errors::RaftError;
use openraft::raft::{TransferLeaderRequest, VoteRequest, VoteResponse};
use openraft_rt::Instant as _;

use crate::network::messages::RaftState;
use crate::raft::consensus::Consensus;
use crate::raft::founding::FOUNDER;
use crate::raft::leader_faults::LeaderTerm;
use crate::raft::types::{Types, VoteOf};
use crate::runtime::env::Runtime;

type VoteResult<R> = Result<VoteResponse<Types<R>>, RaftError<Types<R>>>;

/// This node's vote, as the Raft core has it.
pub(crate) struct Ballot<R: Runtime> {
    pub(crate) vote: VoteOf<R>,
    /// When the vote was cast, or its leader was last heard.
    pub(crate) touched: Option<R::Instant>,
    pub(crate) leads: bool,
    last_index: u64,
}

impl<R: Runtime> Ballot<R> {
    pub(crate) fn age(&self) -> Duration {
        self.touched.map_or(Duration::MAX, |at| R::Instant::now().saturating_duration_since(at))
    }
}

impl<R: Runtime> Consensus<R> {
    /// Reads the vote from the Raft core, waiting for a pending save. The metrics would still show the previous vote
    /// during the save.
    pub(crate) async fn ballot(&self) -> Result<Ballot<R>, RaftError<Types<R>>> {
        let ballot = self.raft.with_raft_state(|state| Ballot {
            vote: *state.vote_ref(),
            touched: state.vote_last_modified(),
            leads: state.server_state.is_leader(),
            last_index: state.log_ids.last().map_or(0, |last| last.index),
        });
        Ok(ballot.await?)
    }

    /// `None` if the core has stopped.
    pub(crate) async fn state(&self) -> Option<RaftState> {
        let ballot = self.ballot().await.ok()?;
        Some(RaftState {
            term: ballot.vote.leader_id().term,
            leads: ballot.leads,
            last_index: ballot.last_index,
            would_vote: !ballot.leads && (!ballot.vote.committed || self.is_lease_over(&ballot)),
        })
    }

    pub(crate) async fn handle_vote(&self, mut request: VoteRequest<Types<R>>) -> VoteResult<R> {
        let ballot = self.ballot().await?;
        // A transfer from the leader of this vote makes openraft ignore its own lease, and changes nothing else.
        if request.leadership_transfer_from.is_some() || self.is_lease_over(&ballot) {
            request.leadership_transfer_from = Some(ballot.vote);
        }
        self.raft.vote(request).await
    }

    /// Rejects pre-votes while an election is in progress. On slow disks, each election would otherwise interrupt the
    /// previous one.
    ///
    /// If the leader's only fault is that this node cannot reach it, then a candidate that this node cannot reach either
    /// would be no better. `can_reach_candidate` is awaited only in that case.
    pub(crate) async fn handle_pre_vote(
        &self,
        request: VoteRequest<Types<R>>,
        can_reach_candidate: impl Future<Output = bool>,
    ) -> VoteResult<R> {
        let ballot = self.ballot().await?;
        let (term, last_log_id) = (request.vote.leader_id().term, request.last_log_id);
        let mut response = self.raft.pre_vote(request).await?;
        if !ballot.vote.committed {
            response.vote_granted &= ballot.age() >= self.leadership.election_time();
        } else {
            let could_win = term > response.vote.leader_id().term && last_log_id >= response.last_log_id;
            response.vote_granted = could_win
                && self.is_lease_over(&ballot)
                && (self.has_leader_failed(&ballot) || can_reach_candidate.await);
        }
        Ok(response)
    }

    /// Lets this node vote and campaign immediately, if `vote` is still its vote. The leader's next message renews the
    /// lease.
    pub(crate) async fn end_lease(&self, vote: VoteOf<R>) {
        *self.lease_ended.lock().expect("the mutex is not poisoned") = R::Instant::now();
        // A transfer to a node that does not exist ends openraft's lease. It fails only if the core has stopped.
        let _ = self.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, FOUNDER, None)).await;
    }

    fn is_lease_over(&self, ballot: &Ballot<R>) -> bool {
        let is_unreachable = self.leadership.faults.is_unreachable(ballot.vote.leader_id().voted_for);
        (is_unreachable || self.has_leader_failed(ballot))
            && !(ballot.leads && self.leadership.has_majority())
    }

    /// Whether the leader appears to be down, or has no majority.
    fn has_leader_failed(&self, ballot: &Ballot<R>) -> bool {
        let was_ended = ballot.touched <= Some(*self.lease_ended.lock().expect("the mutex is not poisoned"));
        let has_no_majority = self.leadership.faults.has_no_majority(LeaderTerm::of::<R>(&ballot.vote));
        was_ended || has_no_majority || ballot.age() >= self.leadership.lease()
    }
}
