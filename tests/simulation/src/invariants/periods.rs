//! No period of a scheduled job has two completed runs, and no call is skipped for a run that does not cover it.
//!
//! A run belongs to the period in which its call reached the cluster. That happened between the client's first request and
//! the entry that granted or queued the attempt, so the checks allow for any time in between.
//!
//! With two schedules, a period lasts from a tick of either one to the next. Such a call may be skipped after an outage, so
//! skips are only checked for the job with one schedule.

use std::collections::BTreeMap;

use holdfast_core::{AttemptKey, CommandOutput, EventKind, Fence, Op, Rejection, Run};

use super::Violation;
use crate::coverage::saw;
use crate::executor::{MS, Nanos};
use crate::history::{CallRecord, CallResult, name};
use crate::job::{Job, ONE_SCHEDULE, TWO_SCHEDULES};
use crate::journal::{Entry, Journal};

const AT_MOST_ONCE: &str = "a period has at most one completed run";
const NOT_LOST: &str = "a call is only skipped for a run that covers it";
/// The error of the cluster's Unix time, and the end of a period that a node counts for the next one.
const MARGIN: Nanos = 500 * MS;

pub(crate) fn check(journal: &Journal, lines: &[CallRecord]) -> Vec<Violation> {
    note_clears(journal);
    let one = Calls::of(&ONE_SCHEDULE, journal, lines);
    let two = Calls::of(&TWO_SCHEDULES, journal, lines);
    [one.repeated_runs(), two.repeated_runs(), one.lost_runs(lines)].concat()
}

fn note_clears(journal: &Journal) {
    let lock = name(TWO_SCHEDULES.lock);
    for (op, outcome) in journal.entries.values().flat_map(|entry| entry.ops.iter().zip(&entry.outcomes)) {
        if matches!((op, outcome), (Op::ClearRun { lock: cleared, .. }, Ok(CommandOutput::Done)) if *cleared == lock)
        {
            saw("a run of another schedule was cleared");
        }
    }
}

/// The calls of one job, in true time.
struct Calls<'a> {
    job: &'a Job,
    /// When each attempt's first request was sent.
    called: BTreeMap<AttemptKey, Nanos>,
    /// When each attempt was last queued, or granted without a wait.
    arrived: BTreeMap<AttemptKey, Nanos>,
    runs: BTreeMap<Fence, CompletedRun<'a>>,
}

struct CompletedRun<'a> {
    key: AttemptKey,
    granted: Nanos,
    completion: &'a Entry,
}

impl<'a> Calls<'a> {
    fn of(job: &'a Job, journal: &'a Journal, lines: &[CallRecord]) -> Self {
        let mut calls =
            Self { job, called: BTreeMap::new(), arrived: BTreeMap::new(), runs: BTreeMap::new() };
        for line in lines.iter().filter(|line| line.lock == job.lock) {
            calls.called.entry(line.attempt).or_insert(line.invoked);
        }
        let (lock, mut granted) = (name(job.lock), BTreeMap::new());
        for (entry, event) in journal.events().filter(|(_, event)| event.lock == lock) {
            if matches!(event.what, EventKind::Queued | EventKind::Acquired { from_queue: false, .. }) {
                calls.arrived.insert(event.key, entry.first_at);
            }
            match event.what {
                EventKind::Acquired { fence, .. } => drop(granted.insert(fence, entry.first_at)),
                EventKind::Ended { fence, .. } if event.run == Some(Run::Done) => {
                    let run = CompletedRun { key: event.key, granted: granted[&fence], completion: entry };
                    calls.runs.insert(fence, run);
                }
                _ => {}
            }
        }
        calls
    }

    fn repeated_runs(&self) -> Vec<Violation> {
        let (mut by_period, mut violations) = (BTreeMap::new(), Vec::new());
        for CompletedRun { key, completion, .. } in self.runs.values() {
            let end = self.job.period_end(self.called[key].saturating_sub(MARGIN));
            if end != self.job.period_end(self.arrived[key] + MARGIN) {
                continue;
            }
            if by_period.keys().any(|earlier| self.job.period_end(*earlier) == end) {
                saw("a scheduled job was completed in consecutive periods");
            }
            if let Some(first) = by_period.insert(end, key) {
                let what =
                    format!("{first:?} and {key:?} have both completed the period until {} ms", end / MS);
                violations.push(Violation::in_entry(AT_MOST_ONCE, completion, what));
            }
        }
        violations
    }

    fn lost_runs(&self, lines: &[CallRecord]) -> Vec<Violation> {
        let mut violations = Vec::new();
        for line in lines.iter().filter(|line| line.lock == self.job.lock) {
            let CallResult::Refused(Rejection::AlreadyDone { fence, .. }) = &line.result else { continue };
            saw("a scheduled job was skipped");
            if self.runs.get(fence).is_none_or(|run| self.earliest_time(line) >= self.latest_covered(run)) {
                let what = format!("{:?} was skipped for fence {fence}", line.attempt);
                violations.push(Violation::new(NOT_LOST, what).at(line.returned));
            }
        }
        violations
    }

    /// The cluster's Unix time falls behind if the leader's clock stops before the request is committed.
    fn earliest_time(&self, line: &CallRecord) -> Nanos {
        let called = self.called[&line.attempt];
        let arrived =
            self.arrived.get(&line.attempt).map_or(line.returned, |queued| line.returned.min(*queued));
        called.saturating_sub(arrived - called + MARGIN)
    }

    /// A run covers the calls before the end of its period, or before its grant. The period ends later by the time that its
    /// request took to be committed.
    fn latest_covered(&self, run: &CompletedRun<'_>) -> Nanos {
        let (called, arrived) = (self.called[&run.key], self.arrived[&run.key]);
        run.granted.max(self.job.period_end(arrived + MARGIN) + arrived - called)
    }
}

#[cfg(test)]
mod tests {
    use holdfast_core::{Cause, Event, Owner};

    use super::super::sample::{acquired, call, ended, journal};
    use super::*;

    /// Checks runs that are called, granted and released at these times, and calls that are skipped for the first run.
    fn violations(job: &Job, runs: &[(u64, Run)], skipped_at_ms: &[u64]) -> Vec<&'static str> {
        let (mut rows, mut lines) = (Vec::new(), Vec::new());
        for (number, (at_ms, run)) in (1..).zip(runs) {
            let end = Event { run: Some(*run), ..ended(number, number.into(), Cause::Released) };
            let events = [acquired(number, number.into(), false), end];
            rows.push((*at_ms, vec![], events.map(|event| Event { lock: name(job.lock), ..event }).into()));
            lines.push(CallRecord { lock: job.lock, ..call(number, *at_ms, CallResult::Unknown) });
        }
        for (number, at_ms) in (100..).zip(skipped_at_ms) {
            let done = Rejection::AlreadyDone {
                owner: Owner::default(),
                fence: Fence(1),
                next_in_ms: 0,
                done_ms_ago: 0,
            };
            lines.push(CallRecord { lock: job.lock, ..call(number, *at_ms, CallResult::Refused(done)) });
        }
        check(&journal(rows), &lines).iter().map(|violation| violation.invariant).collect()
    }

    /// Periods begin at 3 s and at 7 s with one schedule, and at 1 s and 7 s with two.
    #[test]
    fn a_second_completed_run_in_one_period_is_found() {
        for (job, early_ms) in [(ONE_SCHEDULE, 3_600), (TWO_SCHEDULES, 1_600)] {
            assert_eq!(violations(&job, &[(early_ms, Run::Done), (6_400, Run::Done)], &[]), [AT_MOST_ONCE]);
            assert!(violations(&job, &[(early_ms, Run::Incomplete), (6_400, Run::Done)], &[]).is_empty());
            assert!(violations(&job, &[(6_400, Run::Done), (7_600, Run::Done)], &[]).is_empty());
        }
    }

    #[test]
    fn a_skip_for_an_earlier_period_or_an_incomplete_run_is_found() {
        assert!(violations(&ONE_SCHEDULE, &[(6_000, Run::Done)], &[6_900]).is_empty());
        assert_eq!(violations(&ONE_SCHEDULE, &[(6_000, Run::Done)], &[7_600]), [NOT_LOST]);
        assert_eq!(violations(&ONE_SCHEDULE, &[(6_000, Run::Incomplete)], &[6_900]), [NOT_LOST]);
    }
}
