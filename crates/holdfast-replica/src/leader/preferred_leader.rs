//! Transfers leadership to a voter with a higher priority, once that voter has been healthy for a while.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::ClusterVersion;
use openraft_rt::Instant as _;

use crate::leader::leader_transfer::LeaderTransfer;
use crate::network::messages::NodeReport;
use crate::raft::leadership::Leader;
use crate::runtime::env::{NodeId, PeerAddress, Runtime};
use crate::runtime::settings::CALL_TIMEOUT;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A voter must pass every check for this long, so that a flapping node never takes over.
const FIT_TIME_MIN: Duration = Duration::from_secs(10);
/// Each transfer briefly interrupts service, and a voter that cannot reach a quorum would fail again.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(60);
/// Followers need the priorities only for their order in an election. `peer_contacts` relies on this interval.
const FOLLOWER_REFRESH_CHECKS: u64 = 10;

/// A voter, identified by its current boot. Candidates are ordered by priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    priority: i32,
    node: NodeId,
    boot: u32,
}

impl<R: Runtime> LeaderTransfer<R> {
    /// Runs on every node, and never returns.
    pub(crate) async fn follow_priorities(self: Arc<Self>) {
        let mut fit_since = BTreeMap::new();
        for check in 0..=u64::MAX {
            R::sleep(CHECK_INTERVAL).await;
            if self.may_hand_over() {
                if let Some(candidate) = self.due_candidate(&mut fit_since).await {
                    fit_since.clear();
                    self.hand_over(candidate).await;
                }
                continue;
            }
            fit_since.clear();
            if check.is_multiple_of(FOLLOWER_REFRESH_CHECKS) {
                self.reports.refresh_priorities().await;
            }
        }
    }

    /// Requires cluster version 4, because older leaders do not tell their successor that an operator chose it.
    fn may_hand_over(&self) -> bool {
        matches!(self.consensus.leadership.leader(), Leader::Me(_))
            && self.effects.version.get() >= ClusterVersion::LEADER_PRIORITIES
            && !self.reports.is_pinned()
            && !self.consensus.membership().is_joint()
    }

    /// Checks all voters, and returns the best one that has been fit for long enough.
    async fn due_candidate(&self, fit_since: &mut BTreeMap<Candidate, R::Instant>) -> Option<Candidate> {
        let voters = self.successors();
        let fit = join_all(voters.iter().map(|voter| self.as_candidate(voter))).await;
        let now = R::Instant::now();
        fit_since.retain(|candidate, _| fit.contains(&Some(*candidate)));
        for candidate in fit.into_iter().flatten() {
            fit_since.entry(candidate).or_insert(now);
        }
        let due = fit_since.iter().rfind(|(_, since)| **since + FIT_TIME_MIN <= now);
        due.map(|(candidate, _)| *candidate)
    }

    /// None unless the voter has a higher priority than this node, and could take over now.
    async fn as_candidate(&self, voter: &PeerAddress) -> Option<Candidate> {
        let applied = self.effects.progress.get().position.index;
        let report = self.reports.of(voter).await?;
        let candidacy = report.candidacy?;
        if candidacy.priority <= self.reports.node.leader_priority || self.would_hand_back(&report) {
            return None;
        }
        self.check_report(voter.node, &report, applied).await.ok()?;
        Some(Candidate { priority: candidacy.priority, node: voter.node, boot: candidacy.boot })
    }

    /// Whether the voter would soon lose the leadership again, because of its disk or its links.
    fn would_hand_back(&self, report: &NodeReport) -> bool {
        let is_slow = report.disk_health.is_some_and(|disk| disk.is_slow_beside(self.reports.disk_health()));
        if is_slow {
            // The voter measures its disk only when it writes.
            self.proposals.tick();
        }
        is_slow || report.candidacy.is_some_and(|candidacy| candidacy.declines)
    }

    async fn hand_over(&self, Candidate { node, priority, .. }: Candidate) {
        let Ok(exclusive) = self.operator_transfers.try_write() else { return };
        if !self.may_hand_over() {
            return;
        }
        tracing::info!(node, priority, "a voter with a higher priority is ready to become leader");
        let leader = self.transfer_to(node, self.consensus.leadership.stretch(CALL_TIMEOUT / 2)).await;
        drop(exclusive);
        if leader != Some(node) {
            tracing::warn!(
                node,
                "the preferred voter did not take over: check that it can reach the other voters"
            );
            R::sleep(PAUSE_AFTER_FAILURE).await;
        }
    }
}
