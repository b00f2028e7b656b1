//! Prints times as precisely as certificates store them.

use std::time::SystemTime;

use time::UtcDateTime;
use time::format_description::well_known::Rfc3339;

/// Formats a time in UTC, as in `2023-11-14T22:13:20Z`.
///
/// # Panics
/// Panics unless the year is between 0 and 9999, which is all that a certificate can store.
pub fn rfc_3339_seconds(at: SystemTime) -> String {
    UtcDateTime::from(at).truncate_to_second().format(&Rfc3339).expect("the year has four digits")
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn a_time_is_rounded_down_to_a_second() {
        let format = |unix_ms| rfc_3339_seconds(UNIX_EPOCH + Duration::from_millis(unix_ms));
        assert_eq!(format(0), "1970-01-01T00:00:00Z");
        assert_eq!(format(1_700_000_000_999), "2023-11-14T22:13:20Z");
        assert_eq!(format(253_402_300_799_999), "9999-12-31T23:59:59Z");
    }
}
