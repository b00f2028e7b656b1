//! Prints the times in responses, audit lines and the names of backups.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use time::UtcDateTime;
use time::macros::format_description;

/// The end of the year 9999, which is the latest time that RFC 3339 can express.
const WALL_CLOCK_MAX: Duration = Duration::from_millis(253_402_300_799_999);

/// Formats milliseconds since 1970 in UTC, as in `2023-11-14T22:13:20.123Z`.
pub(crate) fn rfc_3339(unix_ms: u64) -> String {
    format(Duration::from_millis(unix_ms))
}

/// Formats the current time like [`rfc_3339`].
pub(crate) fn rfc_3339_now() -> String {
    format(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn format(since_epoch: Duration) -> String {
    (UtcDateTime::UNIX_EPOCH + since_epoch.min(WALL_CLOCK_MAX))
        .format(format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]Z"))
        .expect("a date and time have all these components")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_time_can_be_formatted_in_utc_with_three_decimals() {
        assert_eq!(rfc_3339(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(rfc_3339(1_700_000_000_120), "2023-11-14T22:13:20.120Z");
        assert_eq!(rfc_3339(u64::MAX), "9999-12-31T23:59:59.999Z");
    }
}
