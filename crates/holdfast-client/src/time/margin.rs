//! The holder's local deadline of a lease.

use std::time::Duration;

use super::clock::Moment;

const MARGIN_MIN: Duration = Duration::from_millis(20);
const MARGIN_MAX: Duration = Duration::from_secs(1);

/// How much earlier than the lease's end its holder considers it lost.
///
/// The margin gives the holder time to stop: a twentieth of the TTL, between 20 ms and 1 s. A thousandth of the TTL is
/// added for clock drift, because NTP may slew the holder's and the leader's clock by 500 ppm each.
pub fn safety_margin(ttl: Duration) -> Duration {
    (ttl / 20).clamp(MARGIN_MIN, MARGIN_MAX) + ttl / 1000
}

/// The local deadline of a lease that was granted or renewed by a request sent at `sent`.
///
/// The leader starts the lease after that moment, so the lease cannot end before this deadline.
pub(crate) fn local_deadline(sent: Moment, ttl: Duration) -> Moment {
    sent.after(ttl.saturating_sub(safety_margin(ttl)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_safety_margin_is_a_twentieth_and_grows_with_clock_drift() {
        let ms = Duration::from_millis;
        assert_eq!(safety_margin(ms(100)), Duration::from_micros(20_100));
        assert_eq!(safety_margin(ms(2_000)), ms(102));
        assert_eq!(safety_margin(ms(60_000)), ms(1_060));
        assert_eq!(safety_margin(ms(86_400_000)), ms(87_400));
    }
}
