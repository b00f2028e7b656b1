//! Tracks the latency of recent log writes, so that Raft's timeouts can adapt to a slow disk.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

/// The disk counts as slow after this many consecutive slow writes, so that a single stall does not delay a failover.
const SAMPLES: usize = 4;
/// An election takes two sequential fsyncs before the winner can announce itself. The third is a safety margin.
const FSYNCS_PER_TIMEOUT: u32 = 3;
/// The upper limit for an extended timeout. On an even slower disk, requests would time out anyway.
const DISK_TIMEOUT_MAX: Duration = Duration::from_millis(4_500);

/// The latencies of the most recent vote and entry writes, newest first.
#[derive(Debug, Default)]
pub(crate) struct FsyncTimes(Mutex<[Duration; SAMPLES]>);

impl FsyncTimes {
    pub(crate) fn record(&self, took: Duration) {
        let mut times = self.times();
        times.rotate_right(1);
        times[0] = took;
    }

    pub(crate) fn latest(&self) -> Duration {
        self.times()[0]
    }

    /// The configured timeout, or a longer one while the disk is slow.
    pub(crate) fn stretch(&self, configured: Duration) -> Duration {
        configured.max(timeout_for(self.times().iter().copied().min().unwrap_or_default()))
    }

    /// How long the election that this node has just voted in may take. The latest write was that vote.
    pub(crate) fn election_time(&self) -> Duration {
        timeout_for(self.latest())
    }

    fn times(&self) -> MutexGuard<'_, [Duration; SAMPLES]> {
        self.0.lock().expect("the mutex is not poisoned")
    }
}

fn timeout_for(fsync: Duration) -> Duration {
    fsync.saturating_mul(FSYNCS_PER_TIMEOUT).min(DISK_TIMEOUT_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timeout_ms_after(writes_ms: &[u64]) -> u128 {
        let times = FsyncTimes::default();
        writes_ms.iter().for_each(|ms| times.record(Duration::from_millis(*ms)));
        times.stretch(Duration::from_millis(300)).as_millis()
    }

    #[test]
    fn only_a_steadily_slow_disk_stretches_a_timeout() {
        assert_eq!(timeout_ms_after(&[50; SAMPLES]), 300);
        assert_eq!(timeout_ms_after(&[1, 1, 1, 5_000]), 300);
        assert_eq!(timeout_ms_after(&[700; SAMPLES]), 2_100);
        assert_eq!(timeout_ms_after(&[700, 700, 700, 700, 1]), 300);
        assert_eq!(timeout_ms_after(&[60_000; SAMPLES]), 4_500);
    }
}
