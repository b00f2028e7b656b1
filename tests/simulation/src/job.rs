//! The job with a cron schedule that all clients share.

use super::executor::{MS, Nanos};
use super::wall_clocks::FIRST_DAY_MS;

/// The number of the job's lock, which no other workload uses.
pub(crate) const LOCK: u64 = 100;
pub(crate) const SCHEDULE: &str = "*/4 * * * * * Europe/Berlin";
const PERIOD_MS: u64 = 4_000;
/// A period begins a quarter of its length before its tick.
const EARLY_MS: u64 = PERIOD_MS / 4;

/// The number of the period at a true time, calculated without the node's code.
pub(crate) fn period_at(at: Nanos) -> u64 {
    (FIRST_DAY_MS + at / MS + EARLY_MS) / PERIOD_MS
}
