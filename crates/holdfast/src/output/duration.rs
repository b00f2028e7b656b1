//! Durations on the command line: their limits, and how they are printed.

use std::time::Duration;

pub(crate) use holdfast_api::parse_duration as parse;
pub(crate) use holdfast_core::{format_duration as text_of, format_ms as text};

/// The service's limits.
const TTL_MIN: Duration = Duration::from_millis(100);
const TTL_MAX: Duration = Duration::from_secs(24 * 3_600);
/// The client's limits.
const LONG_POLL_MIN: Duration = Duration::from_secs(1);
const LONG_POLL_MAX: Duration = Duration::from_secs(570);

/// Reads a TTL, within the service's limits.
pub(crate) fn parse_ttl(value: &str) -> Result<Duration, String> {
    let ttl = parse(value)?;
    match (TTL_MIN..=TTL_MAX).contains(&ttl) {
        true => Ok(ttl),
        false => Err(format!("must be 100ms to 24h, got {value}")),
    }
}

/// Parses a long-poll interval, within the client's limits.
pub(crate) fn parse_long_poll(value: &str) -> Result<Duration, String> {
    let long_poll = parse(value)?;
    match (LONG_POLL_MIN..=LONG_POLL_MAX).contains(&long_poll) {
        true => Ok(long_poll),
        false => Err(format!("must be 1s to 9m30s, got {value}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ttl_outside_the_limits_is_refused_in_the_units_of_the_command_line() {
        for good in ["100ms", "24h"] {
            assert!(parse_ttl(good).is_ok(), "{good}");
        }
        for (bad, told) in
            [("50ms", "must be 100ms to 24h, got 50ms"), ("25h", "must be 100ms to 24h, got 25h")]
        {
            assert_eq!(parse_ttl(bad).unwrap_err(), told);
        }
    }

    #[test]
    fn a_printed_duration_is_valid_input() {
        for ms in [0, 999, 29_500, 90_000, 5_400_000, 90_000_000] {
            assert_eq!(parse(&text(ms)), Ok(Duration::from_millis(ms)));
        }
    }
}
