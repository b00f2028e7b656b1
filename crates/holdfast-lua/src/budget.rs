//! The processor time that one run may take.

use std::time::{Duration, Instant};

/// Most scripts end sooner, and so need no system call for the thread's clock.
const UNMEASURED: Duration = Duration::from_micros(500);

/// Counts the processor time of this thread, so that a busy machine stops no script.
#[derive(Debug)]
pub(crate) struct Budget {
    limit: Duration,
    started: Instant,
    /// The thread's clock when it was first read.
    thread_time_at_start: Option<Duration>,
    /// Until this much real time has passed, the budget cannot be spent.
    next_check: Duration,
    used: Duration,
}

impl Budget {
    pub(crate) fn start(limit: Duration) -> Self {
        let started = Instant::now();
        Self { limit, started, thread_time_at_start: None, next_check: UNMEASURED, used: Duration::ZERO }
    }

    /// The time used so far. It lags while it is below the limit, and never goes down.
    pub(crate) fn used(&mut self) -> Duration {
        let elapsed = self.started.elapsed();
        if elapsed >= self.next_check {
            let now = thread_time();
            self.used = (now - *self.thread_time_at_start.get_or_insert(now)).min(elapsed);
            self.next_check = elapsed + self.limit.saturating_sub(self.used);
        }
        self.used
    }

    pub(crate) fn is_spent(&mut self) -> bool {
        self.used() >= self.limit
    }
}

fn thread_time() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: The pointer is valid for the call, which writes one `timespec` there.
    let status = unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
    assert_eq!(status, 0, "every thread has a clock of its processor time");
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
