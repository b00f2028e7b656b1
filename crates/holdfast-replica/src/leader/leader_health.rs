//! Transfers leadership away from a node whose disk is stuck, hangs, or is much slower than a follower's.

use std::sync::Arc;
use std::time::Duration;

use crate::leader::leader_transfer::{LeaderTransfer, REPORT_TIMEOUT};
use crate::network::messages::DiskHealth;
use crate::runtime::env::{NodeId, Runtime};
use crate::storage::disk::{DiskStats, HANGS_AFTER};

/// A longer fsync counts as slow.
const SLOW_FSYNC_US: u64 = 100_000;
/// A successor's fsync must be this much faster, so that leadership does not bounce between similar nodes.
const FASTER_TIMES: u64 = 3;
/// Consecutive slow checks before a transfer.
const SLOW_CHECKS: u32 = 4;
/// The minimum time as leader before a slow disk causes a transfer.
const TIME_AS_LEADER_MIN: Duration = Duration::from_secs(10);
/// Checks between transfer attempts while the disk is stuck.
const STUCK_CHECKS: u32 = 10;
/// Slightly longer than `HANGS_AFTER`, so that followers on the same storage have time to report that they are hung
/// too.
const HANG_TRANSFER_AFTER: Duration = HANGS_AFTER.saturating_add(Duration::from_secs(1));
const HANG_CHECK_EVERY: Duration = Duration::from_secs(1);

/// The results of the leader's recent disk checks.
#[derive(Debug, Default)]
pub(crate) struct HealthTracker {
    stuck_checks: u32,
    slow_checks: u32,
    syncs: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Stay,
    /// Transfer to any node that can write.
    Transfer,
    /// Transfer only to a node with a much faster disk.
    TransferToFaster,
}

impl HealthTracker {
    /// `syncs` counts fsyncs since start. `led` is the time as leader.
    fn check(&mut self, own: DiskHealth, syncs: u64, led: Duration) -> Verdict {
        let has_synced = std::mem::replace(&mut self.syncs, syncs) != syncs;
        if own.is_stuck {
            let is_due = self.stuck_checks.is_multiple_of(STUCK_CHECKS);
            self.stuck_checks += 1;
            return if is_due { Verdict::Transfer } else { Verdict::Stay };
        }
        self.stuck_checks = 0;
        if own.sync_us <= SLOW_FSYNC_US {
            self.slow_checks = 0;
        } else if has_synced {
            self.slow_checks += 1;
        }
        if self.slow_checks < SLOW_CHECKS || led < TIME_AS_LEADER_MIN {
            return Verdict::Stay;
        }
        self.slow_checks = 0;
        Verdict::TransferToFaster
    }
}

impl DiskHealth {
    /// Whether a leader with this disk would transfer to a node with the other one.
    pub(super) fn is_slow_beside(self, other: Self) -> bool {
        self.sync_us > SLOW_FSYNC_US && other.is_better_than(self)
    }

    /// Whether the difference justifies a transfer.
    fn is_better_than(self, other: Self) -> bool {
        !self.is_stuck && self.sync_us.saturating_mul(FASTER_TIMES) < other.sync_us
    }
}

impl<R: Runtime> LeaderTransfer<R> {
    /// Transfers leadership while the disk hangs. It has its own task, because the housekeeping reads the disk and may hang too.
    pub(crate) async fn watch_for_hangs(self: Arc<Self>, log_stats: Arc<DiskStats>) {
        loop {
            R::sleep(HANG_CHECK_EVERY).await;
            let hangs = log_stats.hang().is_some_and(|span| span >= HANG_TRANSFER_AFTER);
            if hangs && self.consensus.raft.is_leader() && !self.is_under_way() && self.step_down().await {
                tracing::warn!("the leader's disk is hung: started a leadership transfer");
            }
        }
    }

    /// Checks the leader's disk, and transfers leadership if needed.
    pub(crate) async fn if_unhealthy(&self, log_stats: &DiskStats, watch: &mut HealthTracker) {
        if !self.consensus.raft.is_leader() || log_stats.hang().is_some() {
            *watch = HealthTracker::default();
            return;
        }
        let (own, syncs) = (self.reports.disk_health(), log_stats.syncs());
        let led = self.consensus.leadership.leading().map_or(Duration::ZERO, |leading| leading.span());
        match watch.check(own, syncs, led) {
            Verdict::Stay => {}
            Verdict::Transfer => {
                tracing::warn!("the leader cannot write to its disk: requesting a leadership transfer");
                self.step_down().await;
            }
            Verdict::TransferToFaster => {
                if let Some(faster) = self.faster_than(own).await {
                    let sync_ms = own.sync_us / 1_000;
                    tracing::warn!(
                        sync_ms,
                        "the leader's fsync is slow: requesting a transfer to a node with a faster disk"
                    );
                    self.transfer_to(faster, self.consensus.leadership.lease()).await;
                }
            }
        }
    }

    /// The first successor with a much better disk.
    async fn faster_than(&self, own: DiskHealth) -> Option<NodeId> {
        for successor in self.successors() {
            let report = R::timeout(REPORT_TIMEOUT, self.reports.of(&successor)).await.ok().flatten();
            let is_better = report.is_some_and(|report| {
                !report.is_draining
                    && report.disk_health.is_some_and(|disk_health| disk_health.is_better_than(own))
            });
            if is_better {
                return Some(successor.node);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    fn disk_health(sync_ms: u64) -> DiskHealth {
        DiskHealth { is_stuck: false, sync_us: sync_ms * 1_000 }
    }

    #[test]
    fn a_leader_with_slow_fsyncs_looks_for_a_faster_one() {
        let mut watch = HealthTracker::default();
        let verdicts: Vec<_> = (1..=4).map(|syncs| watch.check(disk_health(200), syncs, LONG)).collect();
        assert_eq!(verdicts, [Verdict::Stay, Verdict::Stay, Verdict::Stay, Verdict::TransferToFaster]);
    }

    #[test]
    fn past_slow_fsyncs_a_new_leader_or_a_fast_disk_cause_no_transfer() {
        let mut watch = HealthTracker::default();
        assert!((0..20).all(|_| watch.check(disk_health(200), 7, LONG) == Verdict::Stay), "it does not sync");
        let mut watch = HealthTracker::default();
        assert!(
            (0..20)
                .all(|syncs| watch.check(disk_health(200), syncs, Duration::from_secs(1)) == Verdict::Stay)
        );
        let mut watch = HealthTracker::default();
        assert!((0..20).all(|syncs| watch.check(disk_health(90), syncs, LONG) == Verdict::Stay));
    }

    #[test]
    fn a_leader_that_cannot_write_transfers_immediately_and_retries() {
        let mut watch = HealthTracker::default();
        let stuck = DiskHealth { is_stuck: true, sync_us: 0 };
        let leaves: Vec<_> =
            (0..21).filter(|_| watch.check(stuck, 0, Duration::ZERO) == Verdict::Transfer).collect();
        assert_eq!(leaves.len(), 3);
        assert_eq!(watch.check(disk_health(1), 0, Duration::ZERO), Verdict::Stay);
        assert_eq!(watch.check(stuck, 0, Duration::ZERO), Verdict::Transfer);
    }

    #[test]
    fn only_a_much_faster_disk_justifies_a_leadership_transfer() {
        assert!(disk_health(10).is_better_than(disk_health(200)));
        assert!(!disk_health(150).is_better_than(disk_health(200)));
        assert!(!DiskHealth { is_stuck: true, sync_us: 1 }.is_better_than(disk_health(200)));
    }
}
