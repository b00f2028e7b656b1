//! Results that all viewers of the web page share: cached scans, and samples of the cluster's status.

mod cache;
mod cluster_log;
mod cluster_status;
mod selection;

use std::time::Duration;

use holdfast_core::{ActivityView, Rankings};
use holdfast_replica::start::NodeReplica;
use holdfast_tls::Certificates;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};

use self::cache::ScanCache;
use self::cluster_log::ClusterLog;
pub use self::cluster_log::Sample;
pub(crate) use self::cluster_status::cluster_status;
pub use self::selection::Selection;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The shared results.
#[derive(Debug, Default)]
pub(crate) struct Overview {
    pub(crate) rankings: ScanCache<Selection, Rankings>,
    pub(crate) activity: ScanCache<Selection, ActivityView>,
    pub(crate) cluster: watch::Sender<ClusterLog>,
}

impl Overview {
    /// Never returns. It also runs without viewers, so that the first viewer sees what has happened before.
    pub(crate) async fn sample(&self, replica: &NodeReplica, certificates: Option<&Certificates>) {
        let mut interval = tokio::time::interval_at(Instant::now() + SAMPLE_INTERVAL, SAMPLE_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            interval.tick().await;
            let expiries = certificates.map(Certificates::expiries).unwrap_or_default();
            let sample = Sample {
                cluster: cluster_status(replica).await,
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
