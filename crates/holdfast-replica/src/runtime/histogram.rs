//! Counting how often a number lies within which bounds. Counting is a few additions: no lock, no allocation.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// What a histogram's numbers are parts of a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scale {
    /// Wholes: a number of things.
    Wholes,
    /// Milliseconds of seconds, or permille.
    Thousandths,
    /// Microseconds of seconds.
    Millionths,
}

impl Scale {
    fn whole(self, number: u64) -> f64 {
        match self {
            Self::Wholes => number as f64,
            Self::Thousandths => number as f64 / 1e3,
            Self::Millionths => number as f64 / 1e6,
        }
    }
}

/// Upper bounds for how long a node's work takes, in microseconds: from a quick sync to a call's deadline.
pub const WORK_BOUNDS_US: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000,
];

/// How long a node's work takes.
pub type LatencyHistogram = Histogram<{ WORK_BOUNDS_US.len() }>;

impl Default for LatencyHistogram {
    fn default() -> Self {
        Self::new(Scale::Millionths, &WORK_BOUNDS_US)
    }
}

/// Whole numbers of one kind of part.
#[derive(Debug)]
pub struct Histogram<const N: usize> {
    parts: Scale,
    /// Upper bounds, each higher than the one before it.
    bounds: &'static [u64; N],
    within: [AtomicU64; N],
    above: AtomicU64,
    sum: AtomicU64,
}

/// A histogram at one moment, in wholes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Distribution {
    /// Upper bounds, the last one infinite, and how many numbers lie between each and the one before it.
    pub buckets: Vec<(f64, u64)>,
    /// Of all the numbers.
    pub sum: f64,
}

impl<const N: usize> Histogram<N> {
    /// Without any number yet. The bounds rise.
    pub fn new(parts: Scale, bounds: &'static [u64; N]) -> Self {
        let within = std::array::from_fn(|_| AtomicU64::new(0));
        Self { parts, bounds, within, above: AtomicU64::new(0), sum: AtomicU64::new(0) }
    }

    /// Counts a number of parts.
    pub fn count(&self, number: u64) {
        let at = self.bounds.iter().position(|bound| number <= *bound);
        at.map_or(&self.above, |at| &self.within[at]).fetch_add(1, Ordering::Relaxed);
        self.sum.fetch_add(number, Ordering::Relaxed);
    }

    /// Counts a span, in the parts of a second that this histogram has.
    pub fn count_span(&self, span: Duration) {
        let parts = match self.parts {
            Scale::Wholes => u128::from(span.as_secs()),
            Scale::Thousandths => span.as_millis(),
            Scale::Millionths => span.as_micros(),
        };
        self.count(u64::try_from(parts).unwrap_or(u64::MAX));
    }

    /// As it is now.
    pub fn read(&self) -> Distribution {
        let whole = |number: u64| self.parts.whole(number);
        let bounds = self.bounds.iter().map(|bound| whole(*bound)).chain([f64::INFINITY]);
        let counts = self.within.iter().chain([&self.above]).map(|count| count.load(Ordering::Relaxed));
        Distribution { buckets: bounds.zip(counts).collect(), sum: whole(self.sum.load(Ordering::Relaxed)) }
    }
}

impl Distribution {
    /// How many numbers were counted.
    pub fn count(&self) -> u64 {
        self.buckets.iter().map(|(_, count)| count).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_counts_below_the_first_bound_that_it_does_not_exceed() {
        let histogram = Histogram::new(Scale::Thousandths, &[100, 2_000]);
        for thousandths in [0, 100, 101, 2_000, 2_001] {
            histogram.count(thousandths);
        }
        let read = histogram.read();
        assert_eq!(read.buckets, [(0.1, 2), (2.0, 2), (f64::INFINITY, 1)]);
        assert_eq!((read.sum, read.count()), (4.202, 5));
    }

    #[test]
    fn a_span_counts_in_the_parts_of_its_histogram() {
        let times = LatencyHistogram::default();
        times.count_span(Duration::from_micros(250));
        times.count_span(Duration::from_secs(11));
        let filled: Vec<_> = times.read().buckets.into_iter().filter(|(_, count)| *count > 0).collect();
        assert_eq!(filled, [(0.000_25, 1), (f64::INFINITY, 1)]);
        assert_eq!(times.read().sum, 11.000_25);
        let sizes = Histogram::new(Scale::Wholes, &[1, 8]);
        sizes.count(3);
        assert_eq!(sizes.read().buckets, [(1.0, 0), (8.0, 1), (f64::INFINITY, 0)]);
    }
}
