//! Spaces batches out on a slow disk.
//!
//! A batch that is written during an fsync waits for that fsync and then for its own. Busy clients thus split into two
//! groups, and each call takes two fsyncs. If the batch leaves a little after the running fsync, both groups share it.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

/// On a faster disk, the timer's resolution of 1 ms would cost more than the pause gains.
const SLOW_FROM: Duration = Duration::from_millis(5);
/// Bounds the pause after a disk has recovered.
const INTERVAL_MAX: Duration = Duration::from_millis(100);
/// The disk counts as slow after this many consecutive slow batches.
const SAMPLES: usize = 8;

/// How long the last batches waited for the leader's disk.
#[derive(Default)]
pub(crate) struct SlowDisk(Mutex<[Duration; SAMPLES]>);

impl SlowDisk {
    /// Records the times of a batch. Fast followers can commit it before the leader's append is durable.
    pub(crate) fn record(&self, append: Duration, commit: Duration) {
        let mut waits = self.waits();
        waits.rotate_right(1);
        waits[0] = append.min(commit);
    }

    /// The time from one batch to the next, or `None` on a fast disk.
    pub(super) fn batch_interval(&self) -> Option<Duration> {
        let fsync = self.waits().iter().copied().min().filter(|fsync| *fsync >= SLOW_FROM)?;
        Some((fsync + fsync / 4).min(INTERVAL_MAX))
    }

    fn waits(&self) -> MutexGuard<'_, [Duration; SAMPLES]> {
        self.0.lock().expect("the mutex is not poisoned")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The interval after batches with these times for append and commit, all in ms.
    fn interval_after(batches: &[(u64, u64)]) -> Option<u128> {
        let disk = SlowDisk::default();
        for &(append, commit) in batches {
            disk.record(Duration::from_millis(append), Duration::from_millis(commit));
        }
        disk.batch_interval().map(|interval| interval.as_millis())
    }

    #[test]
    fn a_slow_disk_gets_a_bounded_interval_above_its_fsync() {
        assert_eq!(interval_after(&[(12, 13); SAMPLES]), Some(15));
        assert_eq!(interval_after(&[(5_000, 5_000); SAMPLES]), Some(100));
    }

    #[test]
    fn one_fast_batch_ends_the_pauses() {
        assert_eq!(interval_after(&[&[(12, 13); SAMPLES][..], &[(1, 1)]].concat()), None);
        assert_eq!(interval_after(&[(12, 13); SAMPLES - 1]), None);
    }

    #[test]
    fn a_disk_that_commits_do_not_wait_for_causes_no_pause() {
        assert_eq!(interval_after(&[(1, 50); SAMPLES]), None, "distant followers");
        assert_eq!(interval_after(&[(50, 1); SAMPLES]), None, "only the leader's disk is slow");
    }
}
