//! Finds periods that are marked as healthy, but in which requests failed and none was served.
//!
//! An outage is not a violation: the safety checks hold for a cluster that does nothing. A rejection such as `held` shows a
//! working cluster, and so counts as served. An outage lasts from the first failure to the last, so a period in which
//! clients are only idle or waiting in a queue is not one.

use serde::Serialize;

use crate::conditions::HealthyTimes;
use crate::history::{History, Operation};
use crate::outcome::{Code, Outcome};
use crate::request::Request;

/// A working cluster responds to every request within this time.
const OUTAGE_NS_MIN: u64 = 5_000_000_000;

/// A healthy period of at least 5 s in which the cluster served no request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Outage {
    /// When the first request began to fail, on the history's clock.
    pub from_ns: u64,
    /// When the last request had failed, or the period ended.
    pub until_ns: u64,
}

/// Why this history cannot show an outage, or `None` if it can.
pub(crate) fn why_not_checked(history: &History) -> Option<&'static str> {
    if !history.has_one_clock() {
        return Some("the processes do not share a clock, so healthy periods cannot be determined");
    }
    HealthyTimes::of(history).spans().is_empty().then_some("the history marks no healthy periods")
}

/// Returns the outages in order of time.
pub(crate) fn find(history: &History) -> Vec<Outage> {
    if why_not_checked(history).is_some() {
        return Vec::new();
    }
    let last_event = end_of(history);
    let mut failures: Vec<_> = history.operations.iter().filter_map(failing_span).collect();
    failures.sort_unstable();
    let mut failures = failures.into_iter().peekable();
    let mut failing_until = 0;
    let mut outages = Vec::new();
    for (begin, end) in unserved_spans(history) {
        let end = end.min(last_event);
        let mut first_failure = (failing_until > begin).then_some(begin);
        while let Some((from, completed)) = failures.next_if(|(from, _)| *from <= end) {
            // A client that was killed never records an outcome, so an open request counts only where it began.
            let until = completed.unwrap_or(if from >= begin { end } else { from });
            if until >= begin {
                first_failure.get_or_insert(from.max(begin));
            }
            failing_until = failing_until.max(until);
        }
        let outage = first_failure.map(|from_ns| Outage { from_ns, until_ns: failing_until.min(end) });
        outages.extend(outage.filter(|it| it.until_ns.saturating_sub(it.from_ns) >= OUTAGE_NS_MIN));
    }
    outages
}

/// The healthy periods, split at each response that shows a working cluster.
fn unserved_spans(history: &History) -> Vec<(u64, u64)> {
    let served = history.operations.iter().filter(|it| is_served(&it.outcome));
    let mut served: Vec<_> = served.map(|it| it.completed).collect();
    served.sort_unstable();
    let mut spans = Vec::new();
    for &(mut begin, end) in HealthyTimes::of(history).spans() {
        let first = served.partition_point(|at| *at < begin);
        for &at in served[first..].iter().take_while(|at| **at < end) {
            spans.push((begin, at));
            begin = at;
        }
        spans.push((begin, end));
    }
    spans
}

/// For a failed request: when a response was due, and when the request completed, if it did.
fn failing_span(operation: &Operation) -> Option<(u64, Option<u64>)> {
    let wait_ms = if let Request::Acquire { wait_ms, .. } = operation.request { wait_ms } else { 0 };
    let from = operation.invoked.saturating_add(wait_ms.saturating_mul(1_000_000)).min(operation.completed);
    let completed = Some(operation.completed).filter(|at| *at != u64::MAX);
    has_failed(&operation.outcome).then_some((from, completed))
}

fn has_failed(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Ok(_) => false,
        Outcome::Refused(refusal) => {
            matches!(refusal.code, Code::NoLeader | Code::NoSpace | Code::RequestTimeout)
        }
        Outcome::Unknown { .. } => true,
    }
}

/// Whether the outcome shows a working cluster. Validation errors do not, because a node returns them locally.
fn is_served(outcome: &Outcome) -> bool {
    !has_failed(outcome)
        && !matches!(outcome, Outcome::Refused(refusal) if refusal.code == Code::InvalidArgument)
}

fn end_of(history: &History) -> u64 {
    let times = history.operations.iter().flat_map(|it| [it.invoked, it.completed]);
    times.chain(history.conditions.iter().map(|(at, _)| *at)).filter(|at| *at != u64::MAX).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use crate::checks::story::Story;

    /// A healthy cluster at which a read fails each second, from second 1 to second 21.
    fn failing() -> Story {
        let mut story = Story::default();
        story.healthy(0);
        for second in 1..21 {
            story.reads(second * 1_000..(second + 1) * 1_000).refused("no_leader");
        }
        story
    }

    fn outages_ms(story: &Story) -> Vec<(u64, u64)> {
        story.verdict().outages.iter().map(|it| (it.from_ns / 1_000_000, it.until_ns / 1_000_000)).collect()
    }

    #[test]
    fn a_healthy_period_with_only_failures_is_an_outage_but_not_a_violation() {
        assert_eq!(outages_ms(&failing()), [(1_000, 21_000)]);
        failing().assert_clean();
    }

    #[test]
    fn a_success_or_a_rejection_ends_an_outage() {
        let mut story = failing();
        story.reads(7_000..7_500).sees(&[], &[]);
        story.renews("a", 11_000..11_500).refused("not_holder");
        assert_eq!(outages_ms(&story), [(1_000, 7_500), (11_500, 21_000)]);
    }

    #[test]
    fn outages_are_only_checked_with_one_clock_and_a_healthy_mark() {
        assert_eq!(failing().verdict().outages_not_checked, None);
        let mut never_healthy = Story::default();
        never_healthy.fault(0);
        for story in [Story::default(), never_healthy, failing().without_one_clock()] {
            let verdict = story.verdict();
            assert!(verdict.outages_not_checked.is_some());
            assert!(verdict.not_made.iter().any(|skipped| skipped.check == crate::Check::NoLateExpiry));
        }
    }

    #[test]
    fn failures_during_a_fault_do_not_count() {
        let mut story = failing();
        story.fault(4_000);
        story.healthy(15_000);
        assert_eq!(outages_ms(&story), [(15_000, 21_000)]);
    }

    #[test]
    fn a_client_that_was_killed_during_a_fault_shows_no_outage() {
        let mut story = Story::default();
        let _never_completed = story.reads(1_000..1_001);
        story.healthy(2_000);
        story.reads(30_000..30_001).sees(&[], &[]);
        assert_eq!(outages_ms(&story), []);
    }

    #[test]
    fn idle_and_waiting_clients_show_no_outage() {
        let mut story = Story::default();
        story.healthy(0);
        story.waits("a", 1_000..30_000, 1_000, 60_000).unknown();
        story.reads(90_000..90_001).sees(&[], &[]);
        assert_eq!(outages_ms(&story), []);
    }
}
