//! Decides whether a lane polls for its next job, or sleeps until it comes.
//!
//! A caller that waits for one log entry after the other also waits for each wake-up of a disk thread. Polling saves
//! that wake-up and costs processor time. So a lane polls only while small writes follow each other closely, and not
//! while other programs need the cores (docs/decisions/0019-speed.md).

use std::time::Duration;

/// A lane sleeps after polling for this long.
pub(super) const POLL_MAX: Duration = Duration::from_millis(1);
/// A larger write serves many callers. They share one wake-up, and their calls need the cores.
const WRITE_BYTES_MAX: usize = 512;
/// A small and early write adds one to the score, and any other write subtracts two.
const SCORE_TO_POLL: u32 = 4;
const SCORE_MAX: u32 = 8;

/// About the time that polling saves. Each job that a poll finds reduces the debt by this much.
const CREDIT_FOR_POLL: Duration = Duration::from_micros(100);
/// The debt also shrinks without polls. This is the average cost, for each job, of trying again on a busy machine.
const CREDIT_FOR_SLEEP: Duration = Duration::from_micros(5);
/// About one time slice of the kernel. One longer stall must not end the polling.
const DELAY_MAX: Duration = Duration::from_millis(3);
const DEBT_MAX: Duration = Duration::from_millis(6);

/// How a job reached its lane.
#[derive(Clone, Copy)]
pub(super) struct Arrival {
    /// From the end of the previous job to the submission of this one.
    pub(super) gap: Duration,
    /// From its submission until the idle lane took it.
    pub(super) delay: Duration,
    pub(super) bytes: usize,
    pub(super) was_polled: bool,
}

pub(super) struct Polling {
    has_spare_core: bool,
    score: u32,
    /// The delays of polled jobs, less the credits. The kernel runs a woken thread at once, but a polling one waits its turn.
    debt: Duration,
}

impl Polling {
    /// `cores` takes the CPU quota of a container into account. Polling would use up a small quota.
    pub(super) fn new(cores: usize) -> Self {
        Self { has_spare_core: cores > 1, score: 0, debt: Duration::ZERO }
    }

    pub(super) fn should_poll(&self) -> bool {
        self.has_spare_core && self.score >= SCORE_TO_POLL && self.debt < DEBT_MAX
    }

    pub(super) fn record(&mut self, arrival: Arrival) {
        self.score = match arrival.gap < POLL_MAX && arrival.bytes <= WRITE_BYTES_MAX {
            true => SCORE_MAX.min(self.score + 1),
            false => self.score.saturating_sub(2),
        };
        self.debt = match arrival.was_polled {
            true => (self.debt + arrival.delay.min(DELAY_MAX)).saturating_sub(CREDIT_FOR_POLL),
            false => self.debt.saturating_sub(CREDIT_FOR_SLEEP),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONE_CALL: Arrival = Arrival {
        gap: Duration::from_micros(400),
        delay: Duration::from_micros(20),
        bytes: 150,
        was_polled: false,
    };
    const RARE_CALL: Arrival = Arrival { gap: Duration::from_millis(10), ..LONE_CALL };

    /// Returns before how many of the jobs the lane polls.
    fn polls(polling: &mut Polling, arrivals: &[Arrival], repeats: usize) -> usize {
        let mut polls = 0;
        for arrival in arrivals.repeat(repeats) {
            polls += usize::from(polling.should_poll());
            polling
                .record(Arrival { was_polled: polling.should_poll() && arrival.gap < POLL_MAX, ..arrival });
        }
        polls
    }

    #[test]
    fn polling_begins_after_four_small_writes_in_a_row_and_ends_after_three_pauses() {
        let mut polling = Polling::new(2);
        assert_eq!(polls(&mut polling, &[LONE_CALL], 100), 96);
        assert_eq!(polls(&mut polling, &[RARE_CALL], 100), 3);
    }

    #[test]
    fn rare_calls_short_bursts_and_large_batches_cause_no_polling() {
        let batch = Arrival { bytes: 2_000, ..LONE_CALL };
        for arrivals in [&[RARE_CALL][..], &[RARE_CALL, LONE_CALL, LONE_CALL], &[batch], &[batch, LONE_CALL]]
        {
            assert_eq!(polls(&mut Polling::new(2), arrivals, 100), 0);
        }
    }

    #[test]
    fn a_single_core_never_polls() {
        assert_eq!(polls(&mut Polling::new(1), &[LONE_CALL], 100), 0);
    }

    #[test]
    fn a_single_stall_does_not_end_the_polling() {
        let mut polling = Polling::new(2);
        polls(&mut polling, &[LONE_CALL], 10);
        let stalled = Arrival { delay: Duration::from_secs(1), ..LONE_CALL };
        assert_eq!(polls(&mut polling, &[stalled, LONE_CALL], 1), 2);
    }

    #[test]
    fn on_a_busy_machine_few_jobs_wait_for_a_poll_and_polling_resumes_afterwards() {
        let mut polling = Polling::new(2);
        let starved = Arrival { delay: Duration::from_millis(3), ..LONE_CALL };
        let delayed = polls(&mut polling, &[starved], 10_000);
        assert!(delayed <= 20, "{delayed} of 10,000 jobs were delayed");
        polls(&mut polling, &[LONE_CALL], 1_000);
        assert_eq!(polls(&mut polling, &[LONE_CALL], 100), 100);
    }
}
