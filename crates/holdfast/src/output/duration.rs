//! Durations on the command line: their limits, and how they are printed.

use std::time::Duration;

pub(crate) use holdfast_server::parse_duration as parse;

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

/// Formats milliseconds with at most two units, and with tenths for a few seconds.
pub(crate) fn text(ms: u64) -> String {
    let seconds = ms / 1_000;
    match ms {
        0..1_000 => format!("{ms}ms"),
        1_000..60_000 if ms.is_multiple_of(1_000) => format!("{seconds}s"),
        1_000..60_000 => format!("{seconds}.{}s", ms % 1_000 / 100),
        60_000..3_600_000 => pair(seconds / 60, 'm', seconds % 60, 's'),
        3_600_000..86_400_000 => pair(seconds / 3_600, 'h', seconds % 3_600 / 60, 'm'),
        _ => pair(seconds / 86_400, 'd', seconds % 86_400 / 3_600, 'h'),
    }
}

/// Formats a duration like [`text`].
pub(crate) fn text_of(span: Duration) -> String {
    text(u64::try_from(span.as_millis()).unwrap_or(u64::MAX))
}

fn pair(large: u64, large_unit: char, small: u64, small_unit: char) -> String {
    match small {
        0 => format!("{large}{large_unit}"),
        _ => format!("{large}{large_unit}{small}{small_unit}"),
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
    fn a_span_is_shown_with_its_two_largest_units() {
        for (ms, shown) in [
            (0, "0ms"),
            (999, "999ms"),
            (30_000, "30s"),
            (29_512, "29.5s"),
            (90_000, "1m30s"),
            (5_400_000, "1h30m"),
            (86_400_000, "1d"),
        ] {
            assert_eq!(text(ms), shown);
        }
    }
}
