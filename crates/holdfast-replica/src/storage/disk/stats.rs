//! Counters and fsync times of a disk lane.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use crate::runtime::histogram::{Distribution, LatencyHistogram};

/// Each fsync contributes `1 / WEIGHT` to the moving average.
const WEIGHT: u64 = 8;
/// A lane counts as hung once a job has taken this long.
pub(crate) const HANGS_AFTER: Duration = Duration::from_secs(3);
/// The number of recent fsyncs in the median.
const MEDIAN_OF: usize = 5;
/// Samples older than this are ignored.
const SAMPLE_AGE_MAX: Duration = Duration::from_secs(30);

/// Running counters of one lane.
#[derive(Debug, Default)]
pub struct DiskStats {
    appends: AtomicU64,
    bytes: AtomicU64,
    syncs: LatencyHistogram,
    recent_micros: AtomicU64,
    /// When the last fsyncs ended and how long they took, the latest first.
    last_syncs: Mutex<[Option<(Instant, Duration)>; MEDIAN_OF]>,
    /// When the work in progress began.
    busy_since: Mutex<Option<Instant>>,
    stuck: Mutex<Option<Stuck>>,
    lost: OnceLock<String>,
}

/// A temporary condition that blocks a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stuck {
    /// The disk is full.
    Full,
    /// The file system is read-only.
    ReadOnly,
    /// The process has no file descriptor left.
    NoDescriptor,
}

impl fmt::Display for Stuck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full => "the disk is full",
            Self::ReadOnly => "the file system is read-only",
            Self::NoDescriptor => "the process is out of file descriptors",
        })
    }
}

impl DiskStats {
    /// Number of append steps.
    pub fn appends(&self) -> u64 {
        self.appends.load(Ordering::Relaxed)
    }

    /// Bytes appended.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Number of calls of `fdatasync` and `fsync`; one may have served several jobs.
    pub fn syncs(&self) -> u64 {
        self.sync_times().count()
    }

    /// The distribution of fsync latencies, in seconds.
    pub fn sync_times(&self) -> Distribution {
        self.syncs.read()
    }

    /// The exponential moving average of the fsync time.
    pub fn recent_sync_time(&self) -> Duration {
        Duration::from_micros(self.recent_micros.load(Ordering::Relaxed))
    }

    /// The median time of the last fsyncs. Unlike the average, it ignores a single stall, and falls to zero at an idle node.
    pub fn median_sync_time(&self) -> Duration {
        let last = *self.last_syncs.lock().expect("the mutex is not poisoned");
        let recent = last.map(|sync| sync.filter(|(ended, _)| ended.elapsed() < SAMPLE_AGE_MAX));
        let mut times = recent.map(|sync| sync.map_or(Duration::ZERO, |(_, took)| took));
        times.sort_unstable();
        times[MEDIAN_OF / 2]
    }

    /// How long the lane has waited for the operating system, if it hangs.
    pub fn hang(&self) -> Option<Duration> {
        let since = (*self.busy_since.lock().expect("the mutex is not poisoned"))?;
        Some(since.elapsed()).filter(|span| *span >= HANGS_AFTER)
    }

    /// Whether the lane is waiting for the operating system, however briefly.
    pub(crate) fn is_busy(&self) -> bool {
        self.busy_since.lock().expect("the mutex is not poisoned").is_some()
    }

    /// Whether the lane is stuck or hangs.
    pub fn is_blocked(&self) -> bool {
        self.stuck().is_some() || self.hang().is_some()
    }

    /// A temporary condition that blocks a lane.
    pub fn stuck(&self) -> Option<Stuck> {
        *self.stuck.lock().expect("the mutex is not poisoned")
    }

    /// The error message, if the data directory or one of its files was moved or removed.
    pub fn lost(&self) -> Option<String> {
        self.lost.get().cloned()
    }

    /// Keeps the first reason, which is the root cause.
    pub(super) fn set_lost(&self, what: &str) {
        self.lost.get_or_init(|| what.to_owned());
    }

    /// Returns the previous condition.
    pub(super) fn set_stuck(&self, stuck: Option<Stuck>) -> Option<Stuck> {
        std::mem::replace(&mut *self.stuck.lock().expect("the mutex is not poisoned"), stuck)
    }

    pub(super) fn set_busy_since(&self, since: Option<Instant>) {
        *self.busy_since.lock().expect("the mutex is not poisoned") = since;
    }

    pub(super) fn appended(&self, bytes: u64) {
        self.appends.fetch_add(1, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Only the lane's own thread calls this.
    pub(super) fn synced(&self, took: Duration) {
        self.syncs.count_span(took);
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX / WEIGHT);
        let before = self.recent_micros.load(Ordering::Relaxed);
        let lately = before - before / WEIGHT + micros / WEIGHT;
        self.recent_micros.store(lately, Ordering::Relaxed);
        let mut last = self.last_syncs.lock().expect("the mutex is not poisoned");
        last.rotate_right(1);
        last[0] = Some((Instant::now(), took));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_is_counted_in_the_bucket_that_bounds_it() {
        let stats = DiskStats::default();
        for micros in [0, 100, 101, 3_600_000_000] {
            stats.synced(Duration::from_micros(micros));
        }
        let syncs = stats.sync_times();
        let filled: Vec<_> = syncs.buckets.iter().filter(|(_, count)| *count > 0).copied().collect();
        assert_eq!(filled, [(0.000_1, 2), (0.000_25, 1), (f64::INFINITY, 1)]);
        assert_eq!(stats.syncs(), 4);
    }

    #[test]
    fn the_median_ignores_one_stall_and_old_syncs() {
        let stats = DiskStats::default();
        for (ms, median_ms) in [(40_000, 0), (200, 0), (200, 200)] {
            stats.synced(Duration::from_millis(ms));
            assert_eq!(stats.median_sync_time().as_millis(), median_ms);
        }
        for (ended, _) in stats.last_syncs.lock().unwrap().iter_mut().flatten() {
            *ended -= SAMPLE_AGE_MAX;
        }
        assert_eq!(stats.median_sync_time(), Duration::ZERO);
    }

    #[test]
    fn one_slow_sync_is_soon_forgotten_and_many_are_not() {
        let stats = DiskStats::default();
        let sync = |ms: u64, times: usize| {
            (0..times).for_each(|_| stats.synced(Duration::from_millis(ms)));
            stats.recent_sync_time()
        };
        assert!(sync(1, 50) <= Duration::from_millis(1));
        assert!(sync(200, 1) < Duration::from_millis(30));
        assert!(sync(1, 30) < Duration::from_millis(2));
        assert!(sync(200, 30) > Duration::from_millis(150));
    }
}
