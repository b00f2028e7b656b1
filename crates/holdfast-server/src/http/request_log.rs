//! Logs each request at debug level, and slow requests as rate-limited warnings.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use holdfast_api::ErrorCode;
use holdfast_service::node::request_timing::{Step, StepKind};

use crate::traces::RequestSummary;

/// How many slow requests are logged per window.
const LINES_MAX: u64 = 10;
const WINDOW: Duration = Duration::from_secs(10);

/// The request logger and its rate limit.
#[derive(Debug)]
pub(crate) struct RequestLog {
    /// The threshold for slow requests. Zero disables the warning.
    slow: Duration,
    suppressed: AtomicU64,
    window: Mutex<Window>,
}

#[derive(Debug)]
struct Window {
    begun: Instant,
    lines: u64,
}

impl RequestLog {
    pub(crate) fn new(slow: Duration) -> Self {
        let window = Mutex::new(Window { begun: Instant::now(), lines: 0 });
        Self { slow, suppressed: AtomicU64::new(0), window }
    }

    pub(super) fn record_response(&self, summary: &RequestSummary<'_>) {
        let RequestSummary { method, route, code, took, steps, .. } = *summary;
        let route = route.unwrap_or("none");
        let status = code.map_or(200, ErrorCode::status);
        let code_text = code.map_or("ok", ErrorCode::as_str);
        let waited = waited(steps);
        let (took_ms, waited_ms) = (ms(took), ms(waited));
        if code == Some(ErrorCode::Internal) {
            tracing::error!(method, route, status, code = code_text, took_ms, "request failed");
        } else if self.is_slow(took.saturating_sub(waited)) {
            if self.may_log(Instant::now()) {
                let (spent_on, waited_for) = (spent_on(steps), waited_for(steps));
                let work_ms = took_ms - waited_ms;
                tracing::warn!(
                    method,
                    route,
                    status,
                    code = code_text,
                    took_ms,
                    work_ms,
                    spent_on,
                    waited_ms,
                    waited_for,
                    "slow request"
                );
            }
        } else {
            let name = summary.name;
            tracing::debug!(method, route, name, status, code = code_text, took_ms, waited_ms, "request");
        }
        self.log_suppressed(Instant::now());
    }

    fn is_slow(&self, work: Duration) -> bool {
        !self.slow.is_zero() && work >= self.slow
    }

    /// Whether there is room for one more line; counts it as suppressed if not.
    fn may_log(&self, now: Instant) -> bool {
        let mut window = self.window.lock().unwrap_or_else(PoisonError::into_inner);
        if now.saturating_duration_since(window.begun) >= WINDOW {
            *window = Window { begun: now, lines: 0 };
        }
        window.lines += 1;
        let may = window.lines <= LINES_MAX;
        if !may {
            self.suppressed.fetch_add(1, Ordering::Relaxed);
        }
        may
    }

    /// Logs how many lines were suppressed, at the first request after their window.
    fn log_suppressed(&self, now: Instant) {
        if let Some(count) = self.take_suppressed(now) {
            tracing::warn!(count, "suppressed further slow request warnings");
        }
    }

    fn take_suppressed(&self, now: Instant) -> Option<u64> {
        if self.suppressed.load(Ordering::Relaxed) == 0 {
            return None;
        }
        let window = self.window.lock().unwrap_or_else(PoisonError::into_inner);
        let is_over = now.saturating_duration_since(window.begun) >= WINDOW || window.lines <= LINES_MAX;
        is_over.then(|| self.suppressed.swap(0, Ordering::Relaxed)).filter(|count| *count > 0)
    }
}

fn ms(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

/// The time spent waiting for a lock, an event or the client. It does not count as slow.
fn waited(steps: &[Step]) -> Duration {
    steps.iter().filter(|step| step.kind.waits_for().is_some()).map(|step| step.took).sum()
}

/// Names the longest wait, unless `waited_ms` is 0. Reading a body counts as a wait even if it has already arrived.
fn waited_for(steps: &[Step]) -> Option<&'static str> {
    let waits = steps.iter().filter_map(|step| Some((step.took, step.kind.waits_for()?)));
    waits.max_by_key(|(took, _)| *took).map(|(_, what)| what).filter(|_| ms(waited(steps)) > 0)
}

/// Names the longest step that is not a wait.
fn spent_on(steps: &[Step]) -> Option<&'static str> {
    let work = steps.iter().filter(|step| step.kind.waits_for().is_none());
    // A step inside a proposal is more specific than the proposal.
    let inner = work.clone().filter(|step| step.kind != StepKind::Propose).max_by_key(|step| step.took);
    let longest = work.max_by_key(|step| step.took)?;
    let inner = inner.filter(|inner| inner.took >= longest.took / 2);
    Some(inner.unwrap_or(longest).kind.name())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(kind: StepKind, ms: u64) -> Step {
        Step { kind, began: Duration::ZERO, took: Duration::from_millis(ms) }
    }

    #[test]
    fn time_spent_waiting_does_not_make_a_request_slow() {
        let log = RequestLog::new(Duration::from_secs(1));
        let steps = [
            step(StepKind::Commit, 4),
            step(StepKind::Propose, 5),
            step(StepKind::QueueWait, 60_000),
            step(StepKind::Body, 300),
        ];
        assert_eq!(waited(&steps), Duration::from_millis(60_300));
        assert_eq!(waited_for(&steps), Some("the lock"));
        assert!(!log.is_slow(Duration::from_millis(60_900) - waited(&steps)));
        assert!(log.is_slow(Duration::from_secs(1)));
        assert!(!RequestLog::new(Duration::ZERO).is_slow(Duration::from_secs(60)));
    }

    #[test]
    fn a_request_that_did_not_wait_reports_no_cause_for_waiting() {
        let body = Step { took: Duration::from_micros(40), ..step(StepKind::Body, 0) };
        assert_eq!(waited_for(&[body, step(StepKind::Propose, 5_000)]), None);
    }

    #[test]
    fn the_slowest_step_of_a_request_is_reported() {
        let commit = [step(StepKind::Commit, 1_400), step(StepKind::Propose, 1_500)];
        assert_eq!(spent_on(&commit), Some("commit"));
        let leaderless = [step(StepKind::Commit, 4), step(StepKind::Propose, 1_500)];
        assert_eq!(spent_on(&leaderless), Some("propose"));
        assert_eq!(spent_on(&[step(StepKind::QueueWait, 9)]), None);
    }

    #[test]
    fn a_burst_of_slow_requests_logs_a_few_lines_and_a_suppressed_count() {
        let log = RequestLog::new(Duration::from_millis(1));
        let begun = Instant::now();
        let logged = (0..1_000).filter(|_| log.may_log(begun)).count() as u64;
        assert_eq!(logged, LINES_MAX);
        assert_eq!(log.take_suppressed(begun), None);
        let later = begun + WINDOW;
        assert_eq!(log.take_suppressed(later), Some(1_000 - LINES_MAX));
        assert_eq!(log.take_suppressed(later), None);
        assert!(log.may_log(later));
    }

    #[test]
    fn the_suppressed_count_is_reported_even_if_the_next_window_starts_with_a_line() {
        let log = RequestLog::new(Duration::from_millis(1));
        let begun = Instant::now();
        assert_eq!((0..=LINES_MAX).filter(|_| !log.may_log(begun)).count(), 1);
        assert!(log.may_log(begun + WINDOW));
        assert_eq!(log.take_suppressed(begun + WINDOW), Some(1));
    }
}
