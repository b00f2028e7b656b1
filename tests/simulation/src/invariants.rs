//! The invariants of a run, one file each. Each has tests with histories that violate it.

pub(super) mod attempts;
mod client_history;
pub(super) mod events;
mod expiry_bound;
mod forced;
mod gone_waiters;
mod grants;
mod healing;
mod increments;
mod minority_clocks;
mod model;
mod outcomes;
mod periods;
mod redis_locks;
mod releasing;
mod replicas_equal;
#[cfg(test)]
mod sample;
pub(super) mod shares;
mod slots;
mod stalled_commits;
mod unix_time;

use std::fmt;

use super::executor::{MS, Nanos};
use super::history::CallRecord;
use super::journal::{Entry, Journal};
use super::key_history::KeyCalls;
use super::run::Probe;
use super::wall_clocks;
use super::watchers::Watching;

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the invariant.
    pub invariant: &'static str,
    /// The evidence of the violation.
    pub what: String,
    /// The simulated time at which the violation became visible, in nanoseconds, if it is known.
    pub at: Option<u64>,
}

impl Violation {
    pub(crate) fn new(invariant: &'static str, what: impl Into<String>) -> Self {
        Self { invariant, what: what.into(), at: None }
    }

    pub(crate) fn at(self, at: Nanos) -> Self {
        Self { at: Some(at), ..self }
    }

    /// A violation by one log entry.
    fn in_entry(invariant: &'static str, entry: &Entry, what: impl fmt::Display) -> Self {
        Self::new(invariant, format!("entry {}: {what}", entry.index)).at(entry.first_at)
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.what)?;
        self.at.map_or(Ok(()), |at| write!(f, " (at {} ms)", at / MS))
    }
}

/// Checks all invariants. Violations that clients can see come first.
pub(crate) fn check(
    journal: &Journal,
    lines: &[CallRecord],
    probes: &[Probe],
    doubled: &[Nanos],
    (watchers, last): (&[Watching], u64),
) -> Vec<Violation> {
    let mut violations = client_history::check(lines, doubled);
    violations.extend(events::check(journal, watchers, last));
    violations.extend(outcomes::check(journal, lines, doubled));
    violations.extend(grants::check(journal));
    violations.extend(slots::check(journal, lines));
    violations.extend(expiry_bound::check(journal));
    violations.extend(stalled_commits::check(journal, lines));
    violations.extend(forced::check(journal, lines));
    violations.extend(periods::check(journal, lines));
    violations.extend(gone_waiters::check(journal, probes));
    violations.extend(check_state(journal, probes));
    violations
}

/// Checks a run with key space clients. The model verifies locks and keys together.
pub(crate) fn check_with_keys(journal: &Journal, calls: &KeyCalls, probes: &[Probe]) -> Vec<Violation> {
    let mut violations = increments::check(&calls.records);
    violations.extend(redis_locks::check(journal, &calls.records));
    violations.extend(unix_time::check(&calls.records));
    violations.extend(minority_clocks::check(journal, &wall_clocks::jumps()));
    if calls.unfinished > 0 {
        violations.push(Violation::new(
            healing::NAME,
            "a key was not read after the faults, or the time stayed wrong",
        ));
    }
    violations.extend(check_state(journal, probes));
    violations
}

fn check_state(journal: &Journal, probes: &[Probe]) -> Vec<Violation> {
    let mut violations = healing::check(probes);
    violations.extend(journal.unserved.iter().map(|what| Violation::new(redis_locks::SERVES_WAITERS, what)));
    let usage = journal.usage.finding.iter();
    violations.extend(
        usage.map(|what| Violation::new("callers are counted exactly and stay within their quotas", what)),
    );
    violations.extend(replicas_equal::check(journal));
    violations.extend(model::check(journal));
    violations
}
