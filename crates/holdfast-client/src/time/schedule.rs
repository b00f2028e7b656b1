//! Jitter tolerance for jobs that run once per interval.
//!
//! The service counts a period from the grant of the completed run. If a tick is less late than the previous one, it
//! falls into that period and its run is skipped. So the client asks for a period that is shorter than the interval.

use std::time::Duration;

/// Process starts and coalesced timers delay a tick by seconds, however short the interval is.
const SHORT_MAX: Duration = Duration::from_secs(60);

/// How early a scheduled run may start: a tenth of the interval, or a quarter of it up to one minute if that is more.
///
/// For a daily job this covers the hour lost to daylight saving time. For a monthly job it roughly covers the shorter
/// February.
pub fn schedule_tolerance(interval: Duration) -> Duration {
    (interval / 10).max((interval / 4).min(SHORT_MAX))
}

/// The period to request from the service: the interval minus the jitter tolerance, so that no run is skipped.
pub fn schedule_period(interval: Duration) -> Duration {
    interval - schedule_tolerance(interval)
}
