//! Results that all viewers of the console share: scans of the table, and samples of the cluster's status.

mod cluster_log;
mod cluster_status;
mod large_reads;
mod refusals;
mod scans;
mod selection;

use std::time::Duration;

use holdfast_api::NodeReport;
use holdfast_core::{KeyPrefixes, LockReport, NameRange, Progress, ReportQuery};
use holdfast_replica::requests::Consistency;
use holdfast_replica::start::NodeReplica;
use holdfast_tls::Certificates;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};

use self::cluster_log::ClusterLog;
pub use self::cluster_log::Sample;
pub(crate) use self::cluster_status::cluster_status;
use self::cluster_status::node_report;
use self::large_reads::LargeReads;
use self::refusals::Refusals;
use self::scans::Scans;
pub use self::selection::Selection;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The shared results.
#[derive(Debug, Default)]
pub(crate) struct Overview {
    pub(crate) scans: Scans<(ReportQuery, Consistency), LockReportSnapshot>,
    pub(crate) key_scans: Scans<(Vec<NameRange>, String), KeyPrefixes>,
    /// Separate scans for metrics, so that a scrape does not wait for the console.
    pub(crate) progress_scans: Scans<(), Vec<Progress>>,
    pub(crate) large_reads: LargeReads,
    pub(crate) refusals: Refusals,
    pub(crate) cluster: watch::Sender<ClusterLog>,
    pub(crate) nodes: watch::Sender<Vec<NodeReport>>,
}

/// A lock report, with the event sequence number and time of the table snapshot that it was computed from.
#[derive(Debug)]
pub(crate) struct LockReportSnapshot {
    pub(crate) lock_report: LockReport,
    pub(crate) seq: u64,
    pub(crate) at: Instant,
}

impl Overview {
    /// Never returns. It also runs without viewers, so that the first viewer sees what has happened before.
    pub(crate) async fn sample(&self, replica: &NodeReplica, certificates: Option<&Certificates>) {
        let mut interval = tokio::time::interval_at(Instant::now() + SAMPLE_INTERVAL, SAMPLE_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            interval.tick().await;
            let expiries = certificates.map(Certificates::expiries).unwrap_or_default();
            let status = replica.cluster().await;
            self.nodes.send_replace(status.members.iter().filter_map(node_report).collect());
            let sample = Sample {
                cluster: cluster_status(status),
                access_revision: replica.access().revision,
                certificates: expiries.iter().map(|expiry| (expiry.file.to_owned(), expiry.at)).collect(),
            };
            self.cluster.send_modify(|log| log.record(sample));
        }
    }

    pub(crate) async fn wait_for_members(&self) {
        let mut log = self.cluster.subscribe();
        if !log.borrow().knows_all_urls() {
            let _ = tokio::time::timeout(2 * SAMPLE_INTERVAL, log.changed()).await;
        }
    }
}
