//! When to stop a command, so that it is gone before the lease ends.

use std::time::Duration;

use holdfast_client::Moment;

const GRACE_MAX: Duration = Duration::from_secs(5);
const LEAD_MIN: Duration = Duration::from_millis(10);
const LEAD_MAX: Duration = Duration::from_secs(1);

/// The times of the two signals if the lease is not renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StopTimes {
    /// When the process group gets SIGTERM.
    pub(crate) terminate_at: Moment,
    /// When the process group gets SIGKILL.
    pub(crate) kill_at: Moment,
}

impl StopTimes {
    /// Counted back from the local deadline, which itself lies the library's safety margin before the lease's end.
    ///
    /// The kill comes a twentieth of the TTL before the deadline (10 ms to 1 s), so that the kernel has time for it.
    /// Before that the group has a sixth of the TTL to end by itself, at most 5 s and at most `grace_max`.
    pub(crate) fn before(deadline: Moment, ttl: Duration, grace_max: Duration) -> Self {
        let kill_at = deadline.before((ttl / 20).clamp(LEAD_MIN, LEAD_MAX));
        let grace = (ttl / 6).min(GRACE_MAX).min(grace_max);
        Self { terminate_at: kill_at.before(grace), kill_at }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_client::{Clock, safety_margin};

    #[test]
    fn the_command_survives_failed_renewals_for_over_a_third_of_the_lease() {
        for ttl in [100, 500, 1_000, 3_000, 10_000, 60_000, 3_600_000].map(Duration::from_millis) {
            let sent = Clock::system().now();
            let deadline = sent.after(ttl - safety_margin(ttl));
            let times = StopTimes::before(deadline, ttl, Duration::from_secs(10));
            assert!(times.terminate_at > sent.after(ttl / 2), "{ttl:?}");
            assert!(times.terminate_at < times.kill_at && times.kill_at < deadline, "{ttl:?}");
        }
    }
}
