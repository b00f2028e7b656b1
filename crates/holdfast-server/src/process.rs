//! Resource usage of this process: CPU, memory, threads, file descriptors.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_os::{ProcessStat, descriptors_max, memory_max, open_descriptors, process_stat};

/// Log lines that could not be written.
static LOG_LINES_DROPPED: AtomicU64 = AtomicU64::new(0);

/// Counts lines of the log that could not be written, for the node's metrics and warnings.
pub fn count_dropped_log_lines(count: u64) {
    LOG_LINES_DROPPED.fetch_add(count, Ordering::Relaxed);
}

/// How many lines of the log could not be written.
pub(crate) fn log_lines_dropped() -> u64 {
    LOG_LINES_DROPPED.load(Ordering::Relaxed)
}

/// How often the process was paused, and for how long in total.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stalls {
    pub(crate) count: u64,
    pub(crate) total: Duration,
}

/// A sample of the process. Values that the operating system does not report are none.
#[derive(Debug, Default)]
pub(crate) struct Process {
    pub(crate) stat: Option<ProcessStat>,
    pub(crate) open_descriptors: Option<u64>,
    pub(crate) descriptors_max: Option<u64>,
    pub(crate) memory_max: Option<u64>,
}

impl Process {
    /// Takes a sample. It reads files, so call it on a blocking thread.
    pub(crate) fn sample() -> Self {
        Self {
            stat: process_stat(),
            open_descriptors: open_descriptors(),
            descriptors_max: descriptors_max(),
            memory_max: memory_max(),
        }
    }
}
