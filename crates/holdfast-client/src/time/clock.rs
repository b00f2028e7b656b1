//! The clock that measures leases on the holder's side.
//!
//! A wall clock can jump. On Linux, `std::time::Instant` stops while the machine is suspended, so a resumed laptop would
//! still trust an expired lease.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The longest sleep between two reads of the clock. Timers stop during a suspension, but the clock does not.
const SLICE: Duration = Duration::from_millis(250);

/// A point in time, as a span since the machine was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(Duration);

impl Moment {
    /// The moment this much later.
    #[must_use]
    pub fn after(self, span: Duration) -> Self {
        Self(self.0.saturating_add(span))
    }

    /// The moment this much earlier.
    #[must_use]
    pub fn before(self, span: Duration) -> Self {
        Self(self.0.saturating_sub(span))
    }

    /// The time since boot, for another process that reads the same clock. On Windows it is specific to this process.
    pub fn since_boot(self) -> Duration {
        self.0
    }

    /// The time elapsed since `earlier`, or zero if `earlier` is later than this moment.
    pub fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

/// A clock that never goes back and also runs while the machine is suspended.
#[derive(Clone)]
pub struct Clock {
    read: Arc<dyn Fn() -> Duration + Send + Sync>,
}

impl Clock {
    /// The system's clock: `CLOCK_BOOTTIME` on Linux.
    pub fn system() -> Self {
        Self::from_fn(holdfast_os::since_boot)
    }

    /// A clock that a test controls.
    pub fn from_fn(read: impl Fn() -> Duration + Send + Sync + 'static) -> Self {
        Self { read: Arc::new(read) }
    }

    /// The current time.
    pub fn now(&self) -> Moment {
        Moment((self.read)())
    }

    /// Sleeps until a moment; after a suspension it notices within 250 ms that the moment has passed.
    pub async fn sleep_until(&self, moment: Moment) {
        self.sleep_with(moment, tokio::time::sleep).await;
    }

    /// Like [`Clock::sleep_until`], but works on any executor, and after a Tokio runtime has shut down.
    pub(crate) async fn sleep_without_runtime(&self, moment: Moment) {
        self.sleep_with(moment, futures_timer::Delay::new).await;
    }

    async fn sleep_with<F: Future>(&self, moment: Moment, sleep: fn(Duration) -> F) {
        loop {
            let left = moment.since(self.now());
            if left.is_zero() {
                return;
            }
            sleep(left.min(SLICE)).await;
        }
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Clock").field(&self.now()).finish()
    }
}

/// Rounds up to milliseconds, so that no span becomes shorter or zero.
pub(crate) fn whole_ms(span: Duration) -> u64 {
    u64::try_from(span.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_clock_runs_forward() {
        let clock = Clock::system();
        let first = clock.now();
        let deadline = std::time::Instant::now() + Duration::from_secs(5);
        while clock.now() == first {
            assert!(std::time::Instant::now() < deadline, "the clock stands still");
        }
        assert!(clock.now() > first);
    }

    #[test]
    fn the_time_elapsed_since_a_future_instant_is_zero() {
        let now = Clock::system().now();
        assert_eq!(now.since(now.after(Duration::from_secs(1))), Duration::ZERO);
    }
}
