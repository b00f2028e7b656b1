//! Leadership transfer: chooses a successor, checks that it can take over, and tells it to start an election.
//!
//! openraft cannot cancel a transfer. Once one has started, the leader accepts no commands and sends no heartbeats, so
//! a bad choice makes the cluster unavailable until the next election. The leader therefore checks the candidate's
//! status report, and measures whether it stores a new entry in time. It starts at most one transfer per term, because
//! a second one would interfere with the first.

use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::rt::WatchReceiver;
use openraft_rt::Instant as _;
use tokio::sync::RwLock;

use crate::apply::effects::Effects;
use crate::leader::reports::Reports;
use crate::network::messages::NodeReport;
use crate::propose::queue::Proposals;
use crate::raft::consensus::Consensus;
use crate::runtime::env::{NodeId, PeerAddress, Runtime};

/// Limits the wait for the last tick, which never commits without a quorum.
const LAST_TICK_TIMEOUT: Duration = Duration::from_millis(200);
/// A follower that reports more slowly is skipped.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_millis(400);
/// A follower with more unapplied entries than this could not serve requests immediately.
const APPLY_LAG_MAX: u64 = 1_000;

/// Why a voter should not lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum IneligibleReason {
    #[error("does not respond")]
    Silent,
    #[error("is shutting down")]
    Draining,
    #[error("cannot write to its disk, or has diverged")]
    Stuck,
    #[error("lags by {0} log entries")]
    Lagging(u64),
    #[error("is slow: it did not store a new log entry within {}. Check its disk and its network", holdfast_core::format_duration(*.0))]
    Slow(Duration),
}

impl IneligibleReason {
    /// Whether the node is only slow or lagging, and so is acceptable as a last resort.
    pub(crate) fn is_behind(self) -> bool {
        matches!(self, Self::Lagging(_) | Self::Slow(_))
    }
}

/// Transfers leadership to another voter.
pub(crate) struct LeaderTransfer<R: Runtime> {
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) proposals: Proposals<R>,
    pub(crate) reports: Arc<Reports<R>>,
    /// The last term in which this node began a transfer.
    pub(crate) begun_in: AtomicU64,
    /// Manual transfers take the read lock. Transfers by priority take the write lock, so that they cannot undo a
    /// manual one.
    pub(crate) operator_transfers: Arc<RwLock<()>>,
}

impl<R: Runtime> LeaderTransfer<R> {
    /// Transfers leadership to a healthy follower, or failing that to one that is only slow or lagging. Returns whether
    /// a transfer was started.
    pub(crate) async fn step_down(&self) -> bool {
        let successor = match self.first_eligible(&self.successors()).await {
            Ok(successor) => Some(successor),
            Err(unfit) => unfit.into_iter().find(|(_, why)| why.is_behind()).map(|(node, _)| node),
        };
        let Some(successor) = successor else { return false };
        self.transfer_to(successor, self.consensus.leadership.lease()).await;
        true
    }

    /// The first candidate that can take over immediately, or why each one cannot.
    pub(crate) async fn first_eligible(
        &self,
        candidates: &[PeerAddress],
    ) -> Result<NodeId, Vec<(NodeId, IneligibleReason)>> {
        let mut unfit = Vec::new();
        for candidate in candidates {
            match self.check(candidate).await {
                Ok(()) => return Ok(candidate.node),
                Err(why) => unfit.push((candidate.node, why)),
            }
        }
        Err(unfit)
    }

    async fn check(&self, candidate: &PeerAddress) -> Result<(), IneligibleReason> {
        let applied = self.effects.progress.get().position.index;
        let report = R::timeout(REPORT_TIMEOUT, self.reports.of(candidate)).await.ok().flatten();
        self.check_report(candidate.node, &report.ok_or(IneligibleReason::Silent)?, applied).await
    }

    /// `applied` is this node's index from before it asked for the report.
    pub(super) async fn check_report(
        &self,
        node: NodeId,
        report: &NodeReport,
        applied: u64,
    ) -> Result<(), IneligibleReason> {
        match report {
            report if report.is_draining => Err(IneligibleReason::Draining),
            report if !report.can_store() => Err(IneligibleReason::Stuck),
            report if report.applied_index + APPLY_LAG_MAX < applied => {
                Err(IneligibleReason::Lagging(applied - report.applied_index))
            }
            _ => self.check_speed(node).await,
        }
    }

    /// Measures the candidate with a new entry. Its report would miss a disk that became slow since the last one.
    async fn check_speed(&self, candidate: NodeId) -> Result<(), IneligibleReason> {
        let mut metrics = self.consensus.raft.metrics();
        let last = metrics.borrow_watched().last_log_index;
        let timeout =
            self.consensus.leadership.election_timeout() + self.reports.contacts.round_trip(candidate);
        let deadline = R::Instant::now() + timeout;
        self.proposals.tick();
        loop {
            let stored = {
                let now = metrics.borrow_watched();
                now.replication.as_ref().and_then(|all| *all.get(&candidate)?).map(|log_id| log_id.index)
            };
            if stored > last {
                return Ok(());
            }
            if !matches!(R::timeout_at(deadline, metrics.changed()).await, Ok(Ok(()))) {
                return Err(IneligibleReason::Slow(timeout));
            }
        }
    }

    /// Whether this node leads and has begun a transfer.
    pub(crate) fn is_under_way(&self) -> bool {
        let leading = self.consensus.leadership.leading();
        leading.is_some_and(|leading| leading.term == self.begun_in.load(Ordering::Relaxed))
    }

    /// Begins the transfer unless one is in progress. Returns the next leader, if there is one within `timeout`.
    pub(crate) async fn transfer_to(&self, successor: NodeId, timeout: Duration) -> Option<NodeId> {
        if self.consensus.raft.is_leader() && !self.is_under_way() {
            self.commit_time().await;
        }
        let term = self.consensus.raft.metrics().borrow_watched().current_term;
        if self.consensus.raft.is_leader() && self.begun_in.swap(term, Ordering::Relaxed) != term {
            tracing::info!(to = successor, "transferring leadership");
            self.consensus.raft.trigger().transfer_leader(successor).await.ok()?;
        }
        self.next_leader(timeout).await
    }

    /// Waits until another node leads.
    pub(crate) async fn next_leader(&self, timeout: Duration) -> Option<NodeId> {
        let mut metrics = self.consensus.raft.server_metrics();
        let elected = async {
            loop {
                let leader = metrics.borrow_watched().current_leader;
                if leader.is_some_and(|leader| leader != self.consensus.id) {
                    return leader;
                }
                metrics.changed().await.ok()?;
            }
        };
        R::timeout(timeout, elected).await.ok().flatten()
    }

    /// Commits the current cluster time for the successor. Otherwise repeated transfers would add up to late expiries.
    async fn commit_time(&self) {
        let index = self.effects.progress.get().position.index;
        self.proposals.tick();
        self.effects.wait_until_applied::<R>(index + 1, LAST_TICK_TIMEOUT).await;
    }

    /// The other voters, by priority and then by the length of their logs.
    pub(crate) fn successors(&self) -> Vec<PeerAddress> {
        let metrics = self.consensus.raft.metrics();
        let metrics = metrics.borrow_watched();
        let Some(replication) = &metrics.replication else { return Vec::new() };
        let mut others: Vec<_> = metrics
            .membership_config
            .voter_ids()
            .filter(|id| *id != self.consensus.id)
            .map(|id| (replication.get(&id).cloned().flatten().map(|log_id| log_id.index), id))
            .collect();
        others.sort_by_cached_key(|(stored, id)| Reverse((self.reports.priority_of(*id), *stored, *id)));
        let address = |(_, id): (_, NodeId)| {
            let node = metrics.membership_config.membership().get_node(&id)?;
            Some(PeerAddress { node: id, addr: node.addr.clone() })
        };
        others.into_iter().filter_map(address).collect()
    }
}
