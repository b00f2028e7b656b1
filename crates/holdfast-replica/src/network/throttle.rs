//! Rate-limits warnings about peers.

use std::collections::BTreeMap;
use std::time::Instant;

use super::limits::{THROTTLE_LEN_MAX, THROTTLE_PAUSE};

/// When each source and reason was last logged.
#[derive(Debug, Default)]
pub(super) struct Throttle {
    logged: BTreeMap<(String, &'static str), Instant>,
}

impl Throttle {
    /// Whether to log this warning now.
    ///
    /// New sources are not logged while the table is full.
    pub(super) fn admits(&mut self, source: String, reason: &'static str, now: Instant) -> bool {
        let is_recent = |at: &Instant| now.duration_since(*at) < THROTTLE_PAUSE;
        if self.logged.get(&(source.clone(), reason)).is_some_and(is_recent) {
            return false;
        }
        if self.logged.len() >= THROTTLE_LEN_MAX {
            self.logged.retain(|_, at| is_recent(at));
        }
        if self.logged.len() >= THROTTLE_LEN_MAX {
            return false;
        }
        self.logged.insert((source, reason), now);
        true
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_repeated_warning_is_logged_once_a_minute() {
        let (mut throttle, start) = (Throttle::default(), Instant::now());
        let mut admits = |source: &str, reason, after_s| {
            throttle.admits(source.to_owned(), reason, start + Duration::from_secs(after_s))
        };
        assert!(admits("10.0.0.1", "garbage", 0));
        assert!(!admits("10.0.0.1", "garbage", 59));
        assert!(admits("10.0.0.1", "version", 59));
        assert!(admits("10.0.0.2", "garbage", 59));
        assert!(admits("10.0.0.1", "garbage", 60));
    }

    #[test]
    fn a_flood_of_sources_is_bounded_and_logging_resumes() {
        let (mut throttle, start) = (Throttle::default(), Instant::now());
        for source in 0..10 * THROTTLE_LEN_MAX {
            throttle.admits(source.to_string(), "garbage", start);
        }
        assert_eq!(throttle.logged.len(), THROTTLE_LEN_MAX);
        assert!(throttle.admits("late".to_owned(), "garbage", start + THROTTLE_PAUSE));
    }
}
