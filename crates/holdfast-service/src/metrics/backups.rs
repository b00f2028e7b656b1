//! Metrics of scheduled backups.

use std::fmt;
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::writer::MetricWriter;
use crate::backups::BackupStats;

#[derive(Debug)]
pub(crate) struct BackupMetrics(pub(crate) Arc<BackupStats>);

impl Collector for BackupMetrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (mut out, last) = (MetricWriter(encoder), self.0.last());
        let help = "Scheduled backups that have failed since the node started.";
        out.counter("holdfast_backup_failures", help, self.0.failures())?;
        let help = "Unix time of the last successful scheduled backup; 0 if there was none.";
        out.gauge("holdfast_backup_last_success_timestamp_seconds", help, last.at_unix_s)?;
        out.gauge("holdfast_backup_last_bytes", "Size of the last scheduled backup.", last.bytes)?;
        let help = "Duration of the last scheduled backup.";
        out.gauge("holdfast_backup_last_duration_seconds", help, last.took.as_secs_f64())
    }
}
