//! The process as metrics, under the names that all programs have for them.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::out::Out;
use crate::process::{Process, log_lines_dropped};

/// The values of one scrape.
#[derive(Debug)]
pub(super) struct ProcessMetrics(pub(super) Process);

impl Collector for ProcessMetrics {
    /// What the operating system does not tell is not shown.
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (mut out, process) = (Out(encoder), &self.0);
        if let Some(stat) = &process.stat {
            let help = "Time that the process has spent on processors, in seconds.";
            out.counter("process_cpu_seconds", help, stat.cpu_seconds)?;
            let help = "Memory of the process that is not swapped out, in bytes.";
            out.gauge("process_resident_memory_bytes", help, stat.resident_bytes)?;
            let help = "Address space of the process, in bytes.";
            out.gauge("process_virtual_memory_bytes", help, stat.virtual_bytes)?;
            out.gauge("process_threads", "Threads of the process.", stat.threads)?;
            let help = "When the process was started, in seconds since 1970.";
            out.gauge_if("process_start_time_seconds", help, stat.started_at)?;
        }
        let help = "How much memory the control groups of the process allow it, in bytes.";
        out.gauge_if("holdfast_memory_limit_bytes", help, process.memory_max)?;
        out.gauge_if("process_open_fds", "Open file descriptors of the process.", process.open_descriptors)?;
        let help = "How many file descriptors the process may have open.";
        out.gauge_if("process_max_fds", help, process.descriptors_max)?;
        let help = "Lines of the node's log that could not be written.";
        out.counter("holdfast_log_lines_dropped", help, log_lines_dropped())
    }
}
