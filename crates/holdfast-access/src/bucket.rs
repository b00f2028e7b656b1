//! Per-caller rate limiting.

use std::num::NonZeroU32;
use std::time::Duration;

/// The burst size, as the time that it takes to refill an empty bucket.
const BURST: Duration = Duration::from_secs(1);

/// A token bucket. It stores the time at which it is full again, so it needs no regular refill.
#[derive(Clone, Debug)]
pub struct TokenBucket {
    per_token: Duration,
    full_at: Duration,
}

impl TokenBucket {
    /// A full bucket.
    pub fn new(calls_per_s: NonZeroU32) -> Self {
        Self { per_token: BURST / calls_per_s.get(), full_at: Duration::ZERO }
    }

    /// Takes one token. `now` is the time on a monotonic clock.
    ///
    /// # Errors
    /// The time until the next token, if the bucket is empty.
    pub fn take(&mut self, now: Duration) -> Result<(), Duration> {
        let full_at = self.full_at.max(now) + self.per_token;
        if full_at > now + BURST {
            return Err(full_at - now - BURST);
        }
        self.full_at = full_at;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ten_per_second() -> TokenBucket {
        TokenBucket::new(NonZeroU32::new(10).unwrap())
    }

    #[test]
    fn an_idle_caller_accumulates_at_most_one_second_of_burst() {
        let (mut bucket, now) = (ten_per_second(), Duration::from_secs(3_600));
        assert_eq!((0..100).filter(|_| bucket.take(now).is_ok()).count(), 10);
        assert_eq!(bucket.take(now), Err(Duration::from_millis(100)));
    }

    #[test]
    fn refused_calls_use_no_tokens() {
        let mut bucket = ten_per_second();
        let accepted = (0..=5_000).filter(|ms| bucket.take(Duration::from_millis(*ms)).is_ok());
        assert_eq!(accepted.count(), 10 + 50);
    }
}
