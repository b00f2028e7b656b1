//! The options of a hold: a delay after its loss, a minimum and a maximum duration, and once per period.
//!
//! Few attempts use them, so holds and waiters store them in a box.

use serde::{Deserialize, Serialize};

use crate::time::units::{RangeError, Ttl, in_range_long};

/// Why options are invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HoldOptionsError {
    /// The delay is out of range.
    #[error("{0}")]
    Delay(RangeError),
    /// The minimum hold is out of range.
    #[error("{0}")]
    MinHold(RangeError),
    /// The maximum hold is out of range.
    #[error("{0}")]
    MaxHold(RangeError),
    /// The period is out of range.
    #[error("{0}")]
    Period(RangeError),
    /// The minimum hold exceeds the maximum hold.
    #[error("must be at most the maximum hold, which is {max} milliseconds, got {given}")]
    MinBeyondMax {
        /// The minimum hold, in milliseconds.
        given: u64,
        /// The maximum hold, in milliseconds.
        max: u64,
    },
}

/// The optional settings of an attempt. All are disabled by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "(u64, u64, Option<u64>, Option<u64>)", into = "(u64, u64, Option<u64>, Option<u64>)")]
pub struct HoldOptions {
    delay_ms: u64,
    min_hold_ms: u64,
    max_hold_ms: Option<u64>,
    period_ms: Option<u64>,
}

impl HoldOptions {
    /// Longest delay, in milliseconds: five minutes.
    pub const DELAY_MS_MAX: u64 = 5 * 60 * 1000;
    /// Largest minimum hold, in milliseconds: the longest TTL.
    pub const MIN_HOLD_MS_MAX: u64 = Ttl::MAX_MS as u64;
    /// Smallest maximum hold, in milliseconds: the shortest TTL.
    pub const MAX_HOLD_MS_MIN: u64 = Ttl::MIN_MS as u64;
    /// Largest maximum hold, in milliseconds: 366 days.
    pub const MAX_HOLD_MS_MAX: u64 = Self::PERIOD_MS_MAX;
    /// Shortest period, in milliseconds.
    pub const PERIOD_MS_MIN: u64 = 1;
    /// Longest period, in milliseconds: 366 days.
    pub const PERIOD_MS_MAX: u64 = 366 * 24 * 60 * 60 * 1000;

    /// Checks the ranges. 0 disables the delay or the minimum hold.
    ///
    /// # Errors
    /// The first span that is out of its range, or [`HoldOptionsError::MinBeyondMax`].
    pub fn new(
        delay_ms: u64,
        min_hold_ms: u64,
        max_hold_ms: Option<u64>,
        period_ms: Option<u64>,
    ) -> Result<Self, HoldOptionsError> {
        in_range_long(delay_ms, 0, Self::DELAY_MS_MAX).map_err(HoldOptionsError::Delay)?;
        in_range_long(min_hold_ms, 0, Self::MIN_HOLD_MS_MAX).map_err(HoldOptionsError::MinHold)?;
        if let Some(max) = max_hold_ms {
            in_range_long(max, Self::MAX_HOLD_MS_MIN, Self::MAX_HOLD_MS_MAX)
                .map_err(HoldOptionsError::MaxHold)?;
            if min_hold_ms > max {
                return Err(HoldOptionsError::MinBeyondMax { given: min_hold_ms, max });
            }
        }
        if let Some(period) = period_ms {
            in_range_long(period, Self::PERIOD_MS_MIN, Self::PERIOD_MS_MAX)
                .map_err(HoldOptionsError::Period)?;
        }
        Ok(Self { delay_ms, min_hold_ms, max_hold_ms, period_ms })
    }

    /// Whether all options are disabled.
    pub fn is_plain(&self) -> bool {
        *self == Self::default()
    }

    /// How long the lock stays blocked after the hold expires or is ended by force.
    pub fn delay_ms(&self) -> u64 {
        self.delay_ms
    }

    /// How long after the grant a release takes effect at the earliest.
    pub fn min_hold_ms(&self) -> u64 {
        self.min_hold_ms
    }

    /// The maximum time from the grant until the hold expires, regardless of renewals.
    pub fn max_hold_ms(&self) -> Option<u64> {
        self.max_hold_ms
    }

    /// How long after the grant of a completed run other runs are refused.
    pub fn period_ms(&self) -> Option<u64> {
        self.period_ms
    }
}

/// Whether an attempt with these options is a run that happens once per period.
pub(crate) fn is_once(options: Option<&HoldOptions>) -> bool {
    options.is_some_and(|options| options.period_ms.is_some())
}

type Spans = (u64, u64, Option<u64>, Option<u64>);

impl TryFrom<Spans> for HoldOptions {
    type Error = HoldOptionsError;

    fn try_from((delay_ms, min_hold_ms, max_hold_ms, period_ms): Spans) -> Result<Self, HoldOptionsError> {
        Self::new(delay_ms, min_hold_ms, max_hold_ms, period_ms)
    }
}

impl From<HoldOptions> for Spans {
    fn from(options: HoldOptions) -> Self {
        (options.delay_ms, options.min_hold_ms, options.max_hold_ms, options.period_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_outside_their_ranges_are_refused() {
        let day = HoldOptions::MIN_HOLD_MS_MAX;
        assert_eq!(HoldOptions::new(300_000, day, Some(day), Some(1_000)).unwrap().min_hold_ms(), day);
        assert!(matches!(HoldOptions::new(300_001, 0, None, None), Err(HoldOptionsError::Delay(_))));
        assert!(matches!(HoldOptions::new(0, day + 1, None, None), Err(HoldOptionsError::MinHold(_))));
        assert!(matches!(HoldOptions::new(0, 0, Some(99), None), Err(HoldOptionsError::MaxHold(_))));
        assert!(matches!(HoldOptions::new(0, 0, None, Some(0)), Err(HoldOptionsError::Period(_))));
        assert!(matches!(
            HoldOptions::new(0, 0, None, Some(31_622_400_001)),
            Err(HoldOptionsError::Period(_))
        ));
        let beyond = HoldOptionsError::MinBeyondMax { given: 201, max: 200 };
        assert_eq!(HoldOptions::new(0, 201, Some(200), None), Err(beyond));
        assert!(HoldOptions::new(0, 0, None, None).unwrap().is_plain());
    }
}
