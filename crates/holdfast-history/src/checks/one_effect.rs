//! Calls are idempotent: attempts and fences map one to one, and a repeated release succeeds again.
//!
//! A tombstone lasts at least 60 s. Later responses are not checked.

use std::collections::HashMap;

use crate::attempt::Attempt;
use crate::history::{History, Operation};
use crate::holds::{Lock, fences_known};
use crate::lease::Clock;
use crate::outcome::{Outcome, Success};
use crate::request::Request;
use crate::verdict::{Check, Violation};

/// The part that needs no clock: a fence belongs to one lock and one attempt.
pub(super) fn check(history: &History) -> Vec<Violation> {
    let mut locks: HashMap<u64, &Operation> = HashMap::new();
    let mut attempts: HashMap<u64, &Operation> = HashMap::new();
    let mut violations = Vec::new();
    for operation in &history.operations {
        for fence in fences_known(operation) {
            let first = *locks.entry(fence).or_insert(operation);
            if first.request.lock() != operation.request.lock() {
                let what = format!("fence {fence} was granted for two locks");
                violations.push(Violation::new(Check::OneEffect, what, &[first, operation]));
            } else if is_own_grant(operation) {
                let first = *attempts.entry(fence).or_insert(operation);
                if first.request.attempt() != operation.request.attempt() {
                    let what = format!("fence {fence} was granted to two attempts");
                    violations.push(Violation::new(Check::OneEffect, what, &[first, operation]));
                }
            }
        }
    }
    violations
}

fn is_own_grant(operation: &Operation) -> bool {
    matches!(
        operation.outcome,
        Outcome::Ok(Success::Granted { .. } | Success::Released { .. } | Success::Done)
    )
}

/// The part that needs a clock: while its tombstone lasts, an attempt has one fence and one end.
pub(super) fn check_times(lock: &Lock<'_>, clock: Clock) -> Vec<Violation> {
    let mut violations = Vec::new();
    for hold in &lock.holds {
        let Some(attempt) = lock.attempt_of(hold) else { continue };
        let remembered = hold.sure_until.at.saturating_add(clock.memory());
        let later = attempt.fences.range(hold.fence + 1..).next();
        let later = later.and_then(|fence| lock.hold(*fence));
        if let Some(later) = later.filter(|later| later.known_at() < remembered) {
            let what =
                format!("one attempt was granted twice, with fences {} and {}", hold.fence, later.fence);
            violations.push(Violation::new(
                Check::OneEffect,
                what,
                &[hold.sure_until.proven_by, later.known_by],
            ));
        }
        for call in inconsistent_releases(attempt).filter(|call| call.completed < remembered) {
            if call.invoked > hold.known_at() {
                let what = format!("a release says that nothing was held, after fence {}", hold.fence);
                violations.push(Violation::new(Check::OneEffect, what, &[hold.known_by, call]));
            }
        }
    }
    violations.extend(lock.attempts.values().flat_map(|attempt| second_release_refused(attempt, clock)));
    violations
}

fn inconsistent_releases<'a>(attempt: &Attempt<'a>) -> impl Iterator<Item = &'a Operation> {
    let forgets = |call: &&Operation| call.outcome == Outcome::Ok(Success::Released { fence: None });
    attempt.releases().iter().copied().filter(forgets)
}

/// Finds a release that was rejected although an earlier release succeeded.
fn second_release_refused(attempt: &Attempt<'_>, clock: Clock) -> Option<Violation> {
    let is_success = |call: &&&Operation| matches!(call.outcome, Outcome::Ok(_));
    let first = attempt.releases().iter().filter(is_success).min_by_key(|call| call.completed)?;
    // Find a lower bound on the tombstone's creation time: the invocation of the last request that returned a grant, or
    // of the first acquire if none did.
    let granted = attempt.calls.iter().filter(|call| call.granted().is_some());
    let alive = granted.map(|call| call.invoked).max().or(attempt.asked())?;
    let remembered = alive.saturating_add(clock.memory());
    let is_refused = |call: &&&Operation| match (&call.request, &call.outcome) {
        (Request::Release { .. }, Outcome::Refused(refusal)) => {
            refusal.code.denies_hold() && call.invoked > first.completed && call.completed < remembered
        }
        _ => false,
    };
    let refused = attempt.calls.iter().find(is_refused)?;
    let what = "a release was rejected after an earlier one with the same token succeeded".to_owned();
    Some(Violation::new(Check::OneEffect, what, &[first, refused]))
}

#[cfg(test)]
mod tests {
    use crate::checks::story::Story;
    use crate::verdict::Check::OneEffect;

    #[test]
    fn an_attempt_with_two_fences_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 100).granted(1);
        story.acquires("a", 10_000..10_005, 100).granted(2);
        story.assert_found(OneEffect, "one attempt was granted twice");
    }

    #[test]
    fn an_attempt_may_be_granted_again_after_its_tombstone_expires() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 100).granted(1);
        story.acquires("a", 60_000..60_100, 100).granted(2);
        story.assert_clean();
    }

    #[test]
    fn a_fence_of_two_attempts_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 100).granted(1);
        story.acquires("b", 500..505, 100).granted(1);
        story.assert_found(OneEffect, "to two attempts");
    }

    #[test]
    fn a_fence_of_two_readers_is_found() {
        let mut story = Story::default();
        story.reader("a", 0..5, 1_000).granted(1);
        story.reader("b", 10..15, 1_000).granted(1);
        story.assert_found(OneEffect, "to two attempts");
    }

    #[test]
    fn a_fence_of_two_locks_is_found_also_where_only_a_read_shows_it() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 100).granted(1);
        story.at("another").reads(200..210).sees(&[("b", 1)], &[]);
        story.assert_found(OneEffect, "for two locks");
    }

    #[test]
    fn a_second_release_that_is_refused_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 100).granted(1);
        story.releases("a", 10..15).released(1);
        story.releases("a", 500..510).refused("not_holder");
        story.assert_found(OneEffect, "a release was rejected");
    }

    #[test]
    fn retried_releases_may_succeed_and_may_be_refused_a_minute_later() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 100).granted(1);
        story.releases("a", 10..15).released(1);
        story.releases("a", 500..510).released(1);
        story.releases("a", 61_000..61_005).refused("not_holder");
        story.assert_clean();
    }

    #[test]
    fn a_release_that_reports_nothing_held_for_a_live_hold_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.releases("a", 10..15).left();
        story.assert_found(OneEffect, "nothing was held");
    }
}
