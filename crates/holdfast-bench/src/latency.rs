//! Latency histograms and percentiles.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// The histogram's upper bound: an hour, which is longer than any wait.
const MAX_US: u64 = 3_600_000_000;
/// Values within a thousandth of each other count as equal.
const DIGITS: u8 = 3;

/// A histogram of latencies.
#[derive(Debug)]
pub(crate) struct Latencies(Histogram<u64>);

impl Latencies {
    pub(crate) fn new() -> Self {
        Self(
            Histogram::new_with_bounds(1, MAX_US, DIGITS)
                .expect("the bounds are in order and 3 digits are allowed"),
        )
    }

    pub(crate) fn record(&mut self, latency: Duration) {
        self.0.saturating_record(u64::try_from(latency.as_micros()).unwrap_or(MAX_US));
    }

    /// None if nothing was recorded.
    pub(crate) fn summary(&self) -> Option<Latency> {
        (!self.0.is_empty()).then(|| Latency {
            p50_us: self.0.value_at_quantile(0.5),
            p99_us: self.0.value_at_quantile(0.99),
            p999_us: self.0.value_at_quantile(0.999),
            max_us: self.0.max(),
        })
    }
}

/// Percentiles of the latency, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latency {
    /// The median.
    pub p50_us: u64,
    /// The 99th percentile.
    pub p99_us: u64,
    /// The 99.9th percentile.
    pub p999_us: u64,
    /// The maximum.
    pub max_us: u64,
}

impl Latency {
    /// The percentiles of these latencies in microseconds, if there are any.
    pub fn of(all_us: impl IntoIterator<Item = u64>) -> Option<Self> {
        let mut latencies = Latencies::new();
        all_us.into_iter().for_each(|us| latencies.record(Duration::from_micros(us)));
        latencies.summary()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_accurate_to_a_thousandth() {
        let latency = Latency::of((1..=1_000).map(|ms| ms * 1_000)).unwrap();
        for (shown, exact) in [
            (latency.p50_us, 500_000),
            (latency.p99_us, 990_000),
            (latency.p999_us, 999_000),
            (latency.max_us, 1_000_000),
        ] {
            assert!(shown.abs_diff(exact) <= exact / 1_000, "{shown} is not about {exact}");
        }
    }

    #[test]
    fn no_samples_give_no_latency() {
        assert_eq!(Latency::of([]), None);
    }
}
