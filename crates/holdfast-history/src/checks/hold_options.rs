//! Delays, minimum holds and maximum holds last as long as the acquire requested.
//!
//! A history only gives bounds for the times of a hold, so each check uses the bound that favours the service. A delay
//! or a minimum hold is violated if the *latest* possible time of the next conflicting grant is before the *earliest*
//! possible end of that period. A maximum hold is violated if the *lowest* possible age of the hold, plus the lease
//! that it was just given, exceeds the maximum.
//!
//! Only acknowledged grants are checked, because the service may revoke any other grant immediately.

use crate::attempt::Attempt;
use crate::conditions::HealthyTimes;
use crate::history::{History, Operation};
use crate::holds::{Hold, Lock};
use crate::lease::{Clock, LATE_MAX_NS, ms};
use crate::request::{HoldOptions, Request};
use crate::verdict::{Check, Violation};

pub(super) fn check(lock: &Lock<'_>, history: &History, clock: Clock) -> Vec<Violation> {
    let times = HealthyTimes::of(history);
    let mut violations = Vec::new();
    for (index, hold) in lock.holds.iter().enumerate() {
        let Some(acknowledged) = AcknowledgedHold::of(hold, lock) else { continue };
        let later = &lock.holds[index + 1..];
        if let Some(end) = acknowledged.earliest_end_of_delay(clock) {
            violations.extend(acknowledged.conflicting_grant_before(end, "delay", later));
        }
        if let Some(end) = acknowledged.earliest_end_of_minimum_hold(clock) {
            violations.extend(acknowledged.conflicting_grant_before(end, "minimum hold", later));
        }
        violations.extend(acknowledged.lease_beyond_maximum_hold(&times, clock));
    }
    violations
}

/// A hold whose client received the grant, and whose attempt got no other hold.
struct AcknowledgedHold<'a> {
    hold: &'a Hold<'a>,
    attempt: &'a Attempt<'a>,
    /// The acquire that returned the grant.
    grant: &'a Operation,
    options: HoldOptions,
}

impl<'a> AcknowledgedHold<'a> {
    fn of(hold: &'a Hold<'a>, lock: &'a Lock<'a>) -> Option<Self> {
        let attempt = lock.attempt_of(hold).filter(|attempt| attempt.fences.len() == 1)?;
        let grant = attempt.acquires().find(|call| call.granted().is_some())?;
        let Request::Acquire { options, .. } = grant.request else { return None };
        Some(Self { hold, attempt, grant, options })
    }

    /// A delay follows an expiry or a forced release, so it is only certain if the client never sent a release.
    ///
    /// The delay counts from the timestamp of the entry that ends the hold. Reads still show the hold until that entry
    /// is committed, so only the leases give a lower bound for the start of the delay.
    fn earliest_end_of_delay(&self, clock: Clock) -> Option<u64> {
        let delay_ms = self.options.delay_ms.filter(|_| self.attempt.releases().is_empty())?;
        Some(clock.lease_end_min(self.hold.leased_until.at, delay_ms))
    }

    /// A minimum hold starts no earlier than the first request, and only postpones the client's own release. A forced
    /// release, the shortest TTL or the maximum hold can each end the hold sooner.
    fn earliest_end_of_minimum_hold(&self, clock: Clock) -> Option<u64> {
        let min_ms = self.options.min_hold_ms.filter(|_| !self.attempt.may_be_forced())?;
        let certain_ms =
            min_ms.min(self.attempt.ttl_min_ms).min(self.options.max_hold_ms.unwrap_or(u64::MAX));
        Some(clock.lease_end_min(self.hold.asked, certain_ms))
    }

    /// Reports the first conflicting hold in `later` if a client had already seen it before `end`.
    fn conflicting_grant_before(&self, end: u64, period: &str, later: &[Hold<'a>]) -> Option<Violation> {
        let next = later.iter().find(|next| !self.hold.is_compatible(next))?;
        (next.known_at() < end).then(|| {
            let (next_fence, fence, end) = (next.fence, self.hold.fence, ms(end));
            let what =
                format!("fence {next_fence} was granted in the {period} of fence {fence}, before {end}");
            Violation::new(
                Check::HoldOptions,
                what,
                &[self.grant, self.hold.leased_until.proven_by, next.known_by],
            )
        })
    }

    /// Finds a lease that reaches beyond the maximum hold. `no_late_expiry` checks that each lease then ends.
    fn lease_beyond_maximum_hold(&self, times: &HealthyTimes, clock: Clock) -> Option<Violation> {
        let (hold, max_ms) = (self.hold, self.options.max_hold_ms?);
        let is_beyond = |call: &&Operation| {
            // Cluster time is only certain to pass in healthy periods. Even then it may be late by `LATE_MAX_NS`, and
            // by as much again after a leader change.
            let healthy_ns = times.between(hold.known_at(), call.invoked.max(hold.known_at()));
            let age_min_ns = healthy_ns.saturating_sub(2 * LATE_MAX_NS);
            call.granted()
                .is_some_and(|(_, ttl_ms)| clock.lease_end_min(age_min_ns, ttl_ms) > clock.at_most(max_ms))
        };
        let call = self.attempt.calls.iter().copied().find(is_beyond)?;
        let what = format!("fence {} has a lease beyond its maximum hold of {max_ms} ms", hold.fence);
        Some(Violation::new(Check::HoldOptions, what, &[hold.known_by, call]))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::checks::story::Story;
    use crate::verdict::Check;

    /// `a` gets fence 1 at the start, with a TTL of 1 s and this option.
    fn held_with(option: &str, ms: u64) -> Story {
        let acquire = json!({"lock": "db", "attempt": "a", "owner": "a", "ttl_ms": 1_000, "wait_ms": 0, "options": {option: ms}});
        let mut story = Story::default();
        story.healthy(0);
        story
            .at("db")
            .asks("a", 0..5, serde_json::from_value(json!({"acquire": acquire})).unwrap())
            .granted(1);
        story
    }

    fn granted_at(mut story: Story, ms: u64) -> Story {
        story.acquires("b", ms..ms + 5, 1_000).granted(2);
        story
    }

    #[test]
    fn a_delay_follows_an_expiry_and_a_forced_end_but_no_release() {
        let [early, late, mut forced, mut released] = [(); 4].map(|()| held_with("delay_ms", 500));
        granted_at(early, 1_400).assert_found(Check::HoldOptions, "delay");
        granted_at(late, 1_500).assert_clean();
        forced.forces(100..105, 1).forced(1);
        granted_at(forced, 500).assert_found(Check::HoldOptions, "delay");
        released.releases("a", 100..105).unknown();
        granted_at(released, 110).assert_clean();
    }

    #[test]
    fn a_read_before_an_expiry_commits_does_not_prolong_the_delay() {
        let mut story = held_with("delay_ms", 500);
        story.reads(1_050..1_051).sees(&[("a", 1)], &[]);
        granted_at(story, 1_500).assert_clean();
    }

    #[test]
    fn a_minimum_hold_outlasts_a_release_but_no_force_or_expiry() {
        let [early, late, mut forced] = [(); 3].map(|()| {
            let mut story = held_with("min_hold_ms", 500);
            story.releases("a", 100..105).unknown();
            story
        });
        granted_at(early, 400).assert_found(Check::HoldOptions, "minimum hold");
        granted_at(late, 500).assert_clean();
        forced.forces(200..205, 1).forced(1);
        granted_at(forced, 400).assert_clean();
        granted_at(held_with("min_hold_ms", 5_000), 1_100).assert_clean();
    }

    #[test]
    fn no_lease_passes_the_maximum_hold() {
        held_with("max_hold_ms", 500).assert_found(Check::HoldOptions, "maximum hold");
        let mut story = held_with("max_hold_ms", 2_000);
        story.renews("a", 900..905).granted(1);
        story.assert_clean();
        for at in [1_800, 2_700, 3_600] {
            story.renews("a", at..at + 5).granted(1);
        }
        story.assert_found(Check::HoldOptions, "maximum hold");
    }
}
