//! Histograms that need no lock and no allocation.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The unit of recorded values, relative to the reported unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scale {
    /// Counts or seconds.
    Units,
    /// Milliseconds or permille.
    Thousandths,
    /// Microseconds.
    Millionths,
}

impl Scale {
    fn convert(self, number: u64) -> f64 {
        match self {
            Self::Units => number as f64,
            Self::Thousandths => number as f64 / 1e3,
            Self::Millionths => number as f64 / 1e6,
        }
    }
}

/// Latency buckets in microseconds, from a fast fsync to a call's deadline.
pub const WORK_BOUNDS_US: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000,
];

/// A histogram with the latency buckets.
pub type LatencyHistogram = Histogram<{ WORK_BOUNDS_US.len() }>;

impl Default for LatencyHistogram {
    fn default() -> Self {
        Self::new(Scale::Millionths, &WORK_BOUNDS_US)
    }
}

/// A histogram of integers with fixed buckets.
#[derive(Debug)]
pub struct Histogram<const N: usize> {
    scale: Scale,
    /// Ascending upper bounds.
    bounds: &'static [u64; N],
    within: [AtomicU64; N],
    above: AtomicU64,
    sum: AtomicU64,
}

/// A snapshot of a histogram, in the reported unit.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Distribution {
    /// Upper bound and non-cumulative count of each bucket. The last bound is infinite.
    pub buckets: Vec<(f64, u64)>,
    /// The sum of all values.
    pub sum: f64,
}

impl<const N: usize> Histogram<N> {
    /// An empty histogram. The bounds must ascend.
    pub fn new(scale: Scale, bounds: &'static [u64; N]) -> Self {
        let within = std::array::from_fn(|_| AtomicU64::new(0));
        Self { scale, bounds, within, above: AtomicU64::new(0), sum: AtomicU64::new(0) }
    }

    /// Records a value.
    pub fn count(&self, number: u64) {
        let at = self.bounds.iter().position(|bound| number <= *bound);
        at.map_or(&self.above, |at| &self.within[at]).fetch_add(1, Ordering::Relaxed);
        self.sum.fetch_add(number, Ordering::Relaxed);
    }

    /// Records a duration in this histogram's scale.
    pub fn count_span(&self, span: Duration) {
        let value = match self.scale {
            Scale::Units => u128::from(span.as_secs()),
            Scale::Thousandths => span.as_millis(),
            Scale::Millionths => span.as_micros(),
        };
        self.count(u64::try_from(value).unwrap_or(u64::MAX));
    }

    /// Takes a snapshot.
    pub fn read(&self) -> Distribution {
        let convert = |number: u64| self.scale.convert(number);
        let bounds = self.bounds.iter().map(|bound| convert(*bound)).chain([f64::INFINITY]);
        let counts = self.within.iter().chain([&self.above]).map(|count| count.load(Ordering::Relaxed));
        Distribution { buckets: bounds.zip(counts).collect(), sum: convert(self.sum.load(Ordering::Relaxed)) }
    }
}

impl Distribution {
    /// The number of values.
    pub fn count(&self) -> u64 {
        self.buckets.iter().map(|(_, count)| count).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_counted_in_the_first_bucket_that_fits() {
        let histogram = Histogram::new(Scale::Thousandths, &[100, 2_000]);
        for thousandths in [0, 100, 101, 2_000, 2_001] {
            histogram.count(thousandths);
        }
        let read = histogram.read();
        assert_eq!(read.buckets, [(0.1, 2), (2.0, 2), (f64::INFINITY, 1)]);
        assert_eq!((read.sum, read.count()), (4.202, 5));
    }

    #[test]
    fn a_duration_is_counted_in_the_histograms_unit() {
        let times = LatencyHistogram::default();
        times.count_span(Duration::from_micros(250));
        times.count_span(Duration::from_secs(11));
        let filled: Vec<_> = times.read().buckets.into_iter().filter(|(_, count)| *count > 0).collect();
        assert_eq!(filled, [(0.000_25, 1), (f64::INFINITY, 1)]);
        assert_eq!(times.read().sum, 11.000_25);
        let sizes = Histogram::new(Scale::Units, &[1, 8]);
        sizes.count(3);
        assert_eq!(sizes.read().buckets, [(1.0, 0), (8.0, 1), (f64::INFINITY, 0)]);
    }
}
