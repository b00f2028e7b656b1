//! Once per interval of a schedule that jitters.
//!
//! The service counts a period from the grant of the completed run. If a tick is less late than the previous one, it falls
//! into that period and its run is skipped. So the client asks for a period that is shorter than the interval.

use std::time::Duration;

/// Process starts and coalesced timers delay a tick by seconds, however short the interval is.
const SHORT_MAX: Duration = Duration::from_secs(60);

/// How much earlier than an interval after the last run the next tick may come: a tenth of the interval, and for short
/// intervals a quarter of it, up to a minute.
///
/// A tenth of a day is more than the hour that daylight saving time takes from one day of the year, and a tenth of a month
/// about what February lacks.
pub fn schedule_tolerance(interval: Duration) -> Duration {
    (interval / 10).max((interval / 4).min(SHORT_MAX))
}

/// The period to ask the service for, so that each interval of a schedule has its run.
pub fn schedule_period(interval: Duration) -> Duration {
    interval - schedule_tolerance(interval)
}

/// Whether the interval of `once` is shortened by the tolerance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interval {
    Tolerant,
    Strict,
}
