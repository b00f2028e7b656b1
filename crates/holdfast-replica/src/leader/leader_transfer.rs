//! Leader transfer.

use std::sync::Arc;
use std::time::Duration;

use openraft::rt::WatchReceiver;

use crate::apply::effects::Effects;
use crate::leader::reports::Reports;
use crate::propose::queue::Proposals;
use crate::raft::consensus::Consensus;
use crate::runtime::env::{NodeId, PeerAddress, Runtime};

/// Limits the wait for the last tick, which never commits without a quorum.
const LAST_TICK_TIMEOUT: Duration = Duration::from_millis(200);
/// The time that each successor gets to take over.
const TRY_TIMEOUT: Duration = Duration::from_millis(400);
/// A follower that reports more slowly is skipped.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_millis(400);

/// Transfers leadership to another voter.
pub(crate) struct LeaderTransfer<R: Runtime> {
    pub(crate) consensus: Arc<Consensus<R>>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) proposals: Proposals<R>,
    pub(crate) reports: Arc<Reports<R>>,
}

impl<R: Runtime> LeaderTransfer<R> {
    /// Transfers leadership to the follower with the longest log that is reachable, not draining and able to write.
    /// Returns whether a transfer was requested.
    pub(crate) async fn to_best(&self) -> bool {
        let mut is_asked = false;
        for successor in self.successors() {
            if !self.consensus.raft.is_leader() {
                return is_asked;
            }
            let report = R::timeout(REPORT_TIMEOUT, self.reports.of(&successor)).await.ok().flatten();
            let is_willing = report.is_some_and(|report| {
                !report.is_draining && !report.disk_health.is_some_and(|disk_health| disk_health.is_stuck)
            });
            if is_willing {
                is_asked = true;
                if self.to(successor.node).await {
                    break;
                }
            }
        }
        is_asked
    }

    /// True once another node leads.
    pub(crate) async fn to(&self, successor: NodeId) -> bool {
        tracing::info!(to = successor, "transferring leadership");
        self.commit_time().await;
        let mut metrics = self.consensus.raft.server_metrics();
        if self.consensus.raft.trigger().transfer_leader(successor).await.is_err() {
            return true; // The Raft core has stopped: nothing leads here.
        }
        let led_elsewhere = async {
            loop {
                let leader = metrics.borrow_watched().current_leader;
                if leader.is_some_and(|leader| leader != self.consensus.id) {
                    return;
                }
                if metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        R::timeout(TRY_TIMEOUT, led_elsewhere).await.is_ok()
    }

    /// Commits the current cluster time for the successor. Otherwise repeated transfers would add up to late expiries.
    async fn commit_time(&self) {
        let index = self.effects.progress.get().position.index;
        self.proposals.tick();
        self.effects.wait_until_applied::<R>(index + 1, LAST_TICK_TIMEOUT).await;
    }

    /// The other voters, the one with the longest log first.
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
        others.sort_unstable_by(|a, b| b.cmp(a));
        let address = |(_, id): (_, NodeId)| {
            let node = metrics.membership_config.membership().get_node(&id)?;
            Some(PeerAddress { node: id, addr: node.addr.clone() })
        };
        others.into_iter().filter_map(address).collect()
    }
}
