//! The standard Prometheus process metrics.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use crate::process::{Process, log_lines_dropped};
use holdfast_service::MetricWriter;

/// The values of one scrape.
#[derive(Debug)]
pub(super) struct ProcessMetrics(pub(super) Process);

impl Collector for ProcessMetrics {
    /// Omits values that the operating system does not report.
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (mut out, process) = (MetricWriter(encoder), &self.0);
        if let Some(stat) = &process.stat {
            let help = "User and system CPU time, in seconds.";
            out.counter("process_cpu_seconds", help, stat.cpu_seconds)?;
            let help = "Resident memory, in bytes.";
            out.gauge("process_resident_memory_bytes", help, stat.resident_bytes)?;
            let help = "Virtual memory, in bytes.";
            out.gauge("process_virtual_memory_bytes", help, stat.virtual_bytes)?;
            out.gauge("process_threads", "Threads of the process.", stat.threads)?;
            let help = "When the process was started, in seconds since 1970.";
            out.gauge_if("process_start_time_seconds", help, stat.started_at)?;
        }
        let help = "Memory limit of the cgroup, in bytes.";
        out.gauge_if("holdfast_memory_limit_bytes", help, process.memory_max)?;
        out.gauge_if("process_open_fds", "Open file descriptors of the process.", process.open_descriptors)?;
        let help = "Limit of open file descriptors.";
        out.gauge_if("process_max_fds", help, process.descriptors_max)?;
        let help = "Lines of the node's log that could not be written.";
        out.counter("holdfast_log_lines_dropped", help, log_lines_dropped())
    }
}
