//! Latencies and counters of a replica's own work. Recording needs no lock and no allocation.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::runtime::fsync_times::FsyncTimes;
use crate::runtime::histogram::{Distribution, Histogram, LatencyHistogram, Scale};
use crate::runtime::overload::Overload;

const BATCH_BOUNDS: [u64; 10] = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512];
const APPLY_BOUNDS_US: [u64; 13] =
    [10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 50_000, 250_000, 1_000_000];
const SNAPSHOT_BOUNDS_MS: [u64; 11] =
    [10, 50, 100, 500, 1_000, 5_000, 10_000, 30_000, 60_000, 300_000, 900_000];

#[derive(Debug)]
pub(crate) struct Metrics {
    /// The time until appended entries are durable.
    append: LatencyHistogram,
    pub(crate) fsyncs: FsyncTimes,
    /// The time to apply an entry.
    pub(crate) apply: Histogram<{ APPLY_BOUNDS_US.len() }>,
    /// The latency of commands that this node wrote as leader.
    pub(crate) logged: LatencyHistogram,
    /// The latency of commands that this node forwarded.
    pub(crate) forwarded: LatencyHistogram,
    /// The time to get a read index.
    pub(crate) read_index: LatencyHistogram,
    /// Commands per batch that this node wrote as leader.
    pub(crate) batch_len: Histogram<{ BATCH_BOUNDS.len() }>,
    forwards: [AtomicU64; ForwardOutcome::ALL.len()],
    overloads: [AtomicU64; Overload::ALL.len()],
    snapshots: [SnapshotCounters; SnapshotWork::ALL.len()],
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            append: LatencyHistogram::default(),
            fsyncs: FsyncTimes::default(),
            apply: Histogram::new(Scale::Millionths, &APPLY_BOUNDS_US),
            logged: LatencyHistogram::default(),
            forwarded: LatencyHistogram::default(),
            read_index: LatencyHistogram::default(),
            batch_len: Histogram::new(Scale::Units, &BATCH_BOUNDS),
            forwards: Default::default(),
            overloads: Default::default(),
            snapshots: Default::default(),
        }
    }
}

/// The result of forwarding a command once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForwardOutcome {
    /// The leader returned the command's outcome.
    Responded,
    /// The peer is not the leader or is overloaded. The command had no effect.
    NoEffect,
    /// The leader was unreachable. The command had no effect.
    NotSent,
    /// No response arrived. The command may have been applied.
    NoResponse,
}

impl ForwardOutcome {
    /// All variants.
    pub const ALL: [Self; 4] = [Self::Responded, Self::NoEffect, Self::NotSent, Self::NoResponse];

    /// A short name for metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Responded => "answered",
            Self::NoEffect => "no_effect",
            Self::NotSent => "not_sent",
            Self::NoResponse => "no_answer",
        }
    }
}

/// A snapshot operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotWork {
    /// Writing out the state.
    Build,
    /// Loading a leader's snapshot.
    Install,
    /// Sending a snapshot, until the follower has installed it.
    Send,
}

impl SnapshotWork {
    /// All variants.
    pub const ALL: [Self; 3] = [Self::Build, Self::Install, Self::Send];

    /// A short name for metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Build => "build",
            Self::Install => "install",
            Self::Send => "send",
        }
    }
}

#[derive(Debug)]
struct SnapshotCounters {
    failed: AtomicU64,
    bytes: AtomicU64,
    times: Histogram<{ SNAPSHOT_BOUNDS_MS.len() }>,
}

impl Default for SnapshotCounters {
    fn default() -> Self {
        Self {
            failed: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            times: Histogram::new(Scale::Thousandths, &SNAPSHOT_BOUNDS_MS),
        }
    }
}

/// Metrics by snapshot operation.
#[derive(Clone, Debug, PartialEq)]
pub struct SnapshotMetrics {
    /// A snapshot operation.
    pub work: SnapshotWork,
    /// The number of failed or cancelled operations.
    pub failed: u64,
    /// Bytes of the successful operations.
    pub bytes: u64,
    /// Durations of the successful operations, in seconds.
    pub times: Distribution,
}

/// The metrics since start. Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MetricsSnapshot {
    /// The time until appended entries are durable.
    pub append: Distribution,
    /// Calls of `fdatasync` and `fsync` for the log.
    pub sync: Distribution,
    /// The time to apply an entry.
    pub apply: Distribution,
    /// The latency of commands that this node wrote as leader.
    pub logged: Distribution,
    /// The latency of commands that this node forwarded.
    pub forwarded: Distribution,
    /// The time to get a read index.
    pub read_index: Distribution,
    /// Commands per batch that this node wrote as leader.
    pub batch_len: Distribution,
    /// Forwarding tries by result.
    pub forwards: Vec<(ForwardOutcome, u64)>,
    /// Calls that were refused for overload.
    pub overloads: Vec<(Overload, u64)>,
    /// Metrics by snapshot operation.
    pub snapshots: Vec<SnapshotMetrics>,
}

impl Metrics {
    pub(crate) fn appended(&self, took: Duration) {
        self.append.count_span(took);
        self.fsyncs.record(took);
    }

    pub(crate) fn count_forwarded(&self, outcome: ForwardOutcome, commands: usize) {
        self.forwards[outcome as usize].fetch_add(commands as u64, Ordering::Relaxed);
    }

    pub(crate) fn count_overload(&self, overload: Overload) {
        self.overloads[overload as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Records a snapshot operation with its size, or as failed.
    pub(crate) fn snapshot<E>(&self, work: SnapshotWork, took: Duration, bytes: Result<u64, E>) {
        let of_work = &self.snapshots[work as usize];
        match bytes {
            Ok(bytes) => {
                of_work.bytes.fetch_add(bytes, Ordering::Relaxed);
                of_work.times.count_span(took);
            }
            Err(_) => {
                of_work.failed.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    pub(crate) fn read(&self, sync: Distribution) -> MetricsSnapshot {
        let snapshots = SnapshotWork::ALL.into_iter().zip(&self.snapshots);
        MetricsSnapshot {
            append: self.append.read(),
            sync,
            apply: self.apply.read(),
            logged: self.logged.read(),
            forwarded: self.forwarded.read(),
            read_index: self.read_index.read(),
            batch_len: self.batch_len.read(),
            forwards: ForwardOutcome::ALL
                .into_iter()
                .map(|outcome| (outcome, self.forwards[outcome as usize].load(Ordering::Relaxed)))
                .collect(),
            overloads: Overload::ALL
                .map(|overload| (overload, self.overloads[overload as usize].load(Ordering::Relaxed)))
                .into(),
            snapshots: snapshots
                .map(|(work, numbers)| SnapshotMetrics {
                    work,
                    failed: numbers.failed.load(Ordering::Relaxed),
                    bytes: numbers.bytes.load(Ordering::Relaxed),
                    times: numbers.times.read(),
                })
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn a_snapshot_that_failed_has_neither_a_size_nor_a_time() {
        let metrics = Metrics::default();
        metrics.snapshot::<io::Error>(SnapshotWork::Build, Duration::from_millis(40), Ok(100));
        metrics.snapshot(SnapshotWork::Build, Duration::from_secs(9), Err(io::Error::other("full")));
        let measured = metrics.read(Distribution::default());
        let [build, install, _] = &measured.snapshots[..] else { panic!("{measured:?}") };
        assert_eq!((build.failed, build.bytes, build.times.count(), build.times.sum), (1, 100, 1, 0.04));
        assert_eq!((install.failed, install.times.count()), (0, 0));
    }
}
