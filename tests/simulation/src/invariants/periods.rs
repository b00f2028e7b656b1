//! No period of the scheduled job has two completed runs.
//!
//! A run belongs to the period in which its call reached the cluster. That happened between the client's first request and
//! the entry that granted or queued the attempt, so a run is only judged if both are well within one period.

use std::collections::BTreeMap;

use holdfast_core::{EventKind, Rejection, Run};

use super::Violation;
use crate::coverage::saw;
use crate::executor::{MS, Nanos};
use crate::history::{CallRecord, CallResult, name};
use crate::job::{LOCK, period_at};
use crate::journal::Journal;

const NAME: &str = "a period has at most one completed run";
/// The error of the cluster's Unix time, and the end of a period that a node counts for the next one.
const MARGIN: Nanos = 500 * MS;

pub(crate) fn check(journal: &Journal, lines: &[CallRecord]) -> Vec<Violation> {
    let mut called = BTreeMap::new();
    for line in lines.iter().filter(|line| line.lock == LOCK) {
        called.entry(line.attempt).or_insert(line.invoked);
        if matches!(line.result, CallResult::Refused(Rejection::AlreadyDone { .. })) {
            saw("a scheduled job was skipped");
        }
    }
    let (lock, mut arrived, mut runs, mut violations) =
        (name(LOCK), BTreeMap::new(), BTreeMap::new(), Vec::new());
    for (entry, event) in journal.events().filter(|(_, event)| event.lock == lock) {
        if matches!(event.what, EventKind::Queued | EventKind::Acquired { from_queue: false, .. }) {
            arrived.insert(event.key, entry.first_at);
        }
        if event.run != Some(Run::Done) {
            continue;
        }
        let period = period_at(called[&event.key].saturating_sub(MARGIN));
        if period != period_at(arrived[&event.key] + MARGIN) {
            continue;
        }
        if runs.contains_key(&(period - 1)) {
            saw("a scheduled job was completed in consecutive periods");
        }
        if let Some(first) = runs.insert(period, event.key) {
            let what = format!("{first:?} and {:?} have both completed period {period}", event.key);
            violations.push(Violation::in_entry(NAME, entry, what));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use holdfast_core::{Cause, Event, HoldOptions, Owner, Share};

    use super::super::sample::{acquired, ended, journal, key};
    use super::*;
    use crate::history::Action;

    /// Checks runs that are called, granted and released at these times. Periods begin at 3 s and at 7 s.
    fn violations(runs: [(u64, Run); 2]) -> usize {
        let (mut rows, mut lines) = (Vec::new(), Vec::new());
        for (number, (at_ms, run)) in (1..).zip(runs) {
            let end = Event { run: Some(run), ..ended(number, number.into(), Cause::Released) };
            let events = [acquired(number, number.into(), false), end];
            rows.push((at_ms, vec![], events.map(|event| Event { lock: name(LOCK), ..event }).into()));
            lines.push(CallRecord {
                client: 1,
                node: 1,
                lock: LOCK,
                attempt: key(number),
                owner: Owner::default(),
                session: None,
                share: Share::Exclusive,
                action: Action::Acquire { wait_ms: 0 },
                ttl_ms: 1_000,
                options: HoldOptions::default(),
                invoked: at_ms * MS,
                returned: Nanos::MAX,
                result: CallResult::Unknown,
            });
        }
        check(&journal(rows), &lines).len()
    }

    #[test]
    fn a_second_completed_run_in_one_period_is_found() {
        assert_eq!(violations([(3_600, Run::Done), (6_400, Run::Done)]), 1);
        assert_eq!(violations([(3_600, Run::Incomplete), (6_400, Run::Done)]), 0);
        assert_eq!(violations([(6_400, Run::Done), (7_600, Run::Done)]), 0);
    }
}
