//! A lease ends at most 1 s after its TTL while a leader serves. A change of leaders delays it by the time without a
//! leader and 1 s more.
//!
//! The check counts only healthy periods, and only holds whose acquires and renewals all have known outcomes.

use crate::conditions::HealthyTimes;
use crate::history::{History, Operation};
use crate::holds::{Fact, Hold, Lock, Observed};
use crate::lease::{Clock, LATE_MAX_NS, ms};
use crate::request::Request;
use crate::verdict::{Check, Violation};

pub(super) fn check(lock: &Lock<'_>, history: &History, clock: Clock) -> Vec<Violation> {
    if history.conditions.is_empty() {
        return Vec::new();
    }
    let times = HealthyTimes::of(history);
    let extensions: Vec<_> = lock.holds.iter().map(|hold| Extensions::of(lock, hold)).collect();
    let mut violations = Vec::new();
    for fact in &lock.facts {
        let Observed::Held(place) = fact.what else { continue };
        let Some(last) = extensions[place].last_before(fact.by, &times, clock) else { continue };
        violations.push(violation(&lock.holds[place], last, fact));
    }
    violations
}

/// The grants and renewals that set a hold's lease.
struct Extensions<'a> {
    /// Empty if any acquire or renewal has an unknown outcome.
    grants: Vec<(&'a Operation, u64)>,
}

impl<'a> Extensions<'a> {
    fn of(lock: &Lock<'a>, hold: &Hold<'a>) -> Self {
        let Some(attempt) = lock.attempt_of(hold).filter(|attempt| attempt.fences.len() == 1) else {
            return Self { grants: Vec::new() };
        };
        let extends = |call: &&Operation| {
            matches!(
                call.request,
                Request::Acquire { .. }
                    | Request::Renew { .. }
                    | Request::Take { .. }
                    | Request::Extend { .. }
            )
        };
        let calls = attempt.calls.iter().copied().filter(extends);
        if calls.clone().any(Operation::is_unknown) {
            return Self { grants: Vec::new() };
        }
        Self { grants: calls.filter_map(|call| Some((call, call.granted()?.1))).collect() }
    }

    /// Returns the longest-lasting grant or renewal, if the lease should have expired before `seen` was invoked.
    fn last_before(&self, seen: &Operation, times: &HealthyTimes, clock: Clock) -> Option<&'a Operation> {
        // One grant that lasts long enough ends the search, which is the usual case.
        let may_last = |(grant, ttl_ms): &&(&Operation, u64)| !is_over(grant, *ttl_ms, seen, times, clock);
        if self.grants.iter().rev().any(|grant| may_last(&grant)) {
            return None;
        }
        self.grants
            .iter()
            .max_by_key(|(grant, ttl_ms)| grant.completed + clock.at_most(*ttl_ms))
            .map(|(grant, _)| *grant)
    }
}

fn is_over(grant: &Operation, ttl_ms: u64, seen: &Operation, times: &HealthyTimes, clock: Clock) -> bool {
    if seen.invoked <= grant.completed {
        return false;
    }
    let healthy = times.between(grant.completed, seen.invoked);
    let was_disturbed = healthy < seen.invoked - grant.completed;
    let late_max = LATE_MAX_NS * if was_disturbed { 2 } else { 1 };
    healthy > clock.at_most(ttl_ms).saturating_add(late_max)
}

fn violation(hold: &Hold<'_>, last: &Operation, seen: &Fact<'_>) -> Violation {
    let what = format!(
        "fence {} is still held {} after its lease was last set",
        hold.fence,
        ms(seen.by.invoked - last.completed)
    );
    Violation::new(Check::NoLateExpiry, what, &[last, seen.by])
}

#[cfg(test)]
mod tests {
    use crate::checks::story::{SHARED, Story};
    use crate::verdict::Check::NoLateExpiry;

    #[test]
    fn a_hold_that_is_seen_long_after_its_lease_is_found() {
        let mut story = Story::default();
        story.healthy(0);
        story.acquires("a", 1..5, 1_000).granted(1);
        story.acquires("b", 2_010..2_020, 1_000).held_by("a", 1);
        story.assert_found(NoLateExpiry, "fence 1 is still held");
    }

    #[test]
    fn an_expiry_may_be_a_second_late_and_later_after_a_failover() {
        let mut story = Story::default();
        story.healthy(0);
        story.acquires("a", 1..5, 1_000).granted(1);
        story.acquires("b", 1_990..2_020, 1_000).held_by("a", 1);
        story.acquires("c", 3_000..3_005, 1_000).granted(2);
        story.fault(3_010);
        story.healthy(5_010);
        story.reads(7_990..7_995).sees(&[("c", 2)], &[]);
        story.assert_clean();
        story.reads(8_100..8_105).sees(&[("c", 2)], &[]);
        story.assert_found(NoLateExpiry, "fence 2 is still held");
    }

    #[test]
    fn a_renewal_with_an_unknown_outcome_may_have_extended_the_lease() {
        let mut story = Story::default();
        story.healthy(0);
        story.acquires("a", 1..5, 1_000).granted(1);
        story.renews("a", 100..105).unknown();
        story.reads(4_000..4_010).sees(&[("a", 1)], &[]);
        story.assert_clean();
    }

    #[test]
    fn without_healthy_periods_the_check_is_reported_as_skipped() {
        let mut story = Story::default();
        story.acquires("a", 1..5, 1_000).granted(1);
        story.reads(4_000..4_010).sees(&[("a", 1)], &[]);
        story.assert_clean();
        assert!(story.verdict().not_made.iter().any(|not_made| not_made.check == NoLateExpiry));
    }

    #[test]
    fn of_several_holds_only_the_one_that_is_late_is_found() {
        let mut story = Story::default();
        story.healthy(0);
        story.reader("a", 1..5, 500).granted(1);
        story.reader("b", 10..15, 5_000).granted(2);
        story.reads(3_000..3_010).sees_shares(&[("b", 2, SHARED)]);
        story.assert_clean();
        story.reads(3_020..3_030).sees_shares(&[("a", 1, SHARED), ("b", 2, SHARED)]);
        story.assert_found(NoLateExpiry, "fence 1 is still held");
        assert_eq!(story.verdict().of(NoLateExpiry).count(), 1);
    }
}
