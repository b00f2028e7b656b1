//! Maps cluster time to wall clock time, for display. No rule uses it.

use serde::{Deserialize, Serialize};

use crate::time::units::ClusterTime;

/// The drift that causes a new sample, in milliseconds.
const DRIFT_MS: u64 = 1_000;
/// The maximum number of samples.
const SAMPLES_MAX: usize = 64;

/// Samples of the leaders' wall clocks, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WallClock(Vec<(ClusterTime, u64)>);

impl WallClock {
    /// Records a leader's wall clock, in milliseconds since 1970.
    pub(crate) fn record(&mut self, now: ClusterTime, unix_ms: u64) {
        let expected = self.at(now);
        if expected.is_some_and(|expected| expected.abs_diff(unix_ms) <= DRIFT_MS) {
            return;
        }
        if self.0.len() == SAMPLES_MAX {
            self.0.remove(0);
        }
        self.0.push((now, unix_ms));
    }

    /// The wall clock time of `at`, in milliseconds since 1970; none without a sample.
    pub fn at(&self, at: ClusterTime) -> Option<u64> {
        let (noted, unix_ms) = *self.0.iter().rev().find(|(noted, _)| *noted <= at).or(self.0.first())?;
        Some((unix_ms + at.0).saturating_sub(noted.0))
    }

    /// Like [`Self::at`], but none before the oldest sample, where an outage could make the result too late.
    pub fn sampled_at(&self, at: ClusterTime) -> Option<u64> {
        self.0.first().filter(|(noted, _)| *noted <= at).and_then(|_| self.at(at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_time_is_converted_with_the_last_wall_clock_sample_before_it() {
        let mut clock = WallClock::default();
        assert_eq!(clock.at(ClusterTime(5)), None);
        clock.record(ClusterTime(1_000), 50_000);
        clock.record(ClusterTime(2_000), 51_900); // Close to the expected time.
        clock.record(ClusterTime(3_000), 90_000);
        let times = [0, 2_500, 3_000, 4_000].map(|at| clock.at(ClusterTime(at)));
        assert_eq!(times, [Some(49_000), Some(51_500), Some(90_000), Some(91_000)]);
    }

    #[test]
    fn only_the_latest_wall_clock_samples_are_kept() {
        let mut clock = WallClock::default();
        (0..100).for_each(|n| clock.record(ClusterTime(n), n * 10_000));
        assert_eq!(clock.0.len(), SAMPLES_MAX);
        assert_eq!(clock.at(ClusterTime(99)), Some(990_000));
    }
}
