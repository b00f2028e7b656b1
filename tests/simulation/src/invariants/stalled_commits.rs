//! A lease only counts down while entries are committed, because its holder cannot renew it otherwise.
//!
//! From the holder's last successful request to the expiry, the cluster must have been committing for the whole lease. Only
//! the start of each gap between two commits counts, until the leader has to notice it. A leader with a slow disk waits longer, so
//! gaps near a disk fault are not checked.

use std::collections::BTreeMap;

use holdfast_core::{Cause, EventKind};

use super::Violation;
use crate::coverage::saw;
use crate::executor::{MS, Nanos};
use crate::history::{CallRecord, CallResult};
use crate::journal::Journal;

const NAME: &str = "a lease does not expire while no renewal can be committed";
/// The time until the next tick, and the leader's timeout for committing it, on the slowest clock.
const NOTICED_WITHIN: Nanos = 1_400 * MS;
/// How long a disk may need for its backlog after a fault.
const DISK_RECOVERY: Nanos = 2_000 * MS;
/// The rate of the fastest clock, in thousandths of true time.
const FASTEST_PER_MILLE: u64 = 1_025;

pub(crate) fn check(journal: &Journal, lines: &[CallRecord]) -> Vec<Violation> {
    let mut leases = BTreeMap::new();
    for line in lines.iter().filter(|line| line.session.is_none()) {
        if let CallResult::Granted(fence, left_ms, _) = line.result {
            leases.insert((line.attempt, fence), (line.invoked, left_ms));
        }
    }
    let commits: Vec<_> = journal.entries.values().map(|entry| entry.first_at).collect();
    let has_fast_disks = |gap: &&[Nanos]| {
        journal.disk_faults.iter().all(|(begin, end)| gap[1] < *begin || end + DISK_RECOVERY < gap[0])
    };
    let gaps: Vec<_> = commits.windows(2).filter(has_fast_disks).collect();
    let mut violations = Vec::new();
    for (entry, event) in journal.events() {
        let EventKind::Ended { fence, cause: Cause::Expired, .. } = event.what else { continue };
        let Some(&(sent, left_ms)) = leases.get(&(event.key, fence.0)) else { continue };
        let stalled =
            |gap: &[Nanos]| gap[1].min(entry.first_at).saturating_sub(sent.max(gap[0]) + NOTICED_WITHIN);
        let stalled: Nanos = gaps.iter().copied().map(stalled).sum();
        if stalled > left_ms * MS {
            saw("a lease outlasted its TTL while nothing was committed");
        }
        let counted_ms = entry.first_at.saturating_sub(sent + stalled) * FASTEST_PER_MILLE / 1_000 / MS;
        if counted_ms + 1 < left_ms {
            let what = format!(
                "the lease of {left_ms} ms of fence {fence} expired after {counted_ms} ms with commits"
            );
            violations.push(Violation::in_entry(NAME, entry, what));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use holdfast_core::Slots;

    use super::super::sample::{acquired, call, ended, journal};
    use super::*;

    /// Checks a lease of 5 s with entries at these times, of which the last one ends it.
    fn violations(entries_ms: &[u64]) -> usize {
        let mut rows = vec![(0, vec![], vec![acquired(1, 1, false)])];
        rows.extend(entries_ms.iter().map(|at_ms| (*at_ms, vec![], vec![])));
        rows.last_mut().unwrap().2 = vec![ended(1, 1, Cause::Expired)];
        check(&journal(rows), &[call(1, 0, CallResult::Granted(1, 5_000, Slots::NONE))]).len()
    }

    #[test]
    fn an_expiry_that_counts_a_gap_between_commits_is_found() {
        assert_eq!(violations(&[1_000, 20_000]), 1);
        assert_eq!(violations(&[1_000, 20_000, 21_000, 22_000, 23_000]), 0);
        assert_eq!(
            violations(&[1_000, 2_000, 3_000, 4_000, 20_000]),
            0,
            "it was due before the leader noticed"
        );
    }
}
