//! The jobs with cron schedules that the clients share.

use super::executor::{MS, Nanos};
use super::wall_clocks::FIRST_DAY_MS;

/// A job whose ticks are evenly spaced.
pub(crate) struct Job {
    /// The number of the job's lock, which no other workload uses.
    pub(crate) lock: u64,
    /// Each call states one of these.
    pub(crate) schedules: &'static [&'static str],
    /// The time from one tick to the next, in any of the schedules.
    period_ms: u64,
    /// How long before its tick a period begins, which is a quarter of the time between one schedule's ticks.
    early_ms: u64,
}

pub(crate) const ONE_SCHEDULE: Job =
    Job { lock: 100, schedules: &["*/4 * * * * * Europe/Berlin"], period_ms: 4_000, early_ms: 1_000 };

/// A run of either schedule covers the next tick of the other, so a node has to clear it.
pub(crate) const TWO_SCHEDULES: Job = Job {
    lock: 101,
    schedules: &["*/12 * * * * * Europe/Berlin", "6-59/12 * * * * * Europe/Berlin"],
    period_ms: 6_000,
    early_ms: 3_000,
};

impl Job {
    /// When the period that includes this true time ends, calculated without the node's code.
    pub(crate) fn period_end(&self, at: Nanos) -> Nanos {
        let age_ms = (FIRST_DAY_MS + at / MS + self.early_ms) % self.period_ms;
        (at / MS + self.period_ms - age_ms) * MS
    }
}
