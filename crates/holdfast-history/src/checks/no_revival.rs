//! No response shows a hold after it ended, and no release succeeds after the holder learned that it lost the lock.

use crate::attempt::Attempt;
use crate::history::Operation;
use crate::holds::{Fact, Lock, Observed};
use crate::lease::{TOMBSTONE_TTL_NS, ms};
use crate::outcome::{Code, Outcome};
use crate::verdict::{Check, Violation};

pub(super) fn check(lock: &Lock<'_>) -> Vec<Violation> {
    let ends = ends(lock);
    let mut violations = Vec::new();
    for fact in &lock.facts {
        let Observed::Held(place) = fact.what else { continue };
        if let Some(end) = ends[place].filter(|end| end.completed < fact.by.invoked) {
            violations.push(violation(lock.holds[place].fence, end, fact));
        }
    }
    violations.extend(lock.attempts.values().filter_map(late_release));
    violations
}

/// A release that succeeded after a renewal or a release of the same attempt had been told that the hold was lost.
fn late_release(attempt: &Attempt<'_>) -> Option<Violation> {
    let is_lost = |call: &&&Operation| {
        let is_acquire = attempt.acquires().any(|acquire| acquire.id == call.id);
        !is_acquire && matches!(&call.outcome, Outcome::Refused(refusal) if is_loss(refusal.code))
    };
    let lost = attempt.calls.iter().filter(is_lost).min_by_key(|call| call.completed)?;
    let remembered = lost.completed..lost.completed.saturating_add(TOMBSTONE_TTL_NS);
    let is_late = |release: &&&Operation| {
        let is_known = matches!(release.outcome, Outcome::Ok(_));
        is_known && release.invoked > remembered.start && release.completed < remembered.end
    };
    let late = attempt.releases().iter().find(is_late)?;
    let what = format!(
        "the attempt was told by {} that its hold was lost, but its release at {} succeeded",
        ms(lost.completed),
        ms(late.invoked)
    );
    Some(Violation::new(Check::NoRevival, what, &[lost, late]))
}

fn is_loss(code: Code) -> bool {
    matches!(code, Code::LeaseExpired | Code::LeaseForced)
}

/// For each hold the operation that first proves its end.
fn ends<'a>(lock: &Lock<'a>) -> Vec<Option<&'a Operation>> {
    let mut ends: Vec<Option<&'a Operation>> = vec![None; lock.holds.len()];
    for fact in &lock.facts {
        let place = match fact.what {
            Observed::Ended(place) => place,
            Observed::NotHeld(place) if lock.holds[place].known_at() < fact.by.invoked => place,
            Observed::NotHeld(_) | Observed::Held(_) | Observed::Free => continue,
        };
        if ends[place].is_none_or(|end| fact.by.completed < end.completed) {
            ends[place] = Some(fact.by);
        }
    }
    ends
}

fn violation(fence: u64, end: &Operation, back: &Fact<'_>) -> Violation {
    let what = format!(
        "fence {fence} had ended by {}, but is held again at {}",
        ms(end.completed),
        ms(back.by.invoked)
    );
    Violation::new(Check::NoRevival, what, &[end, back.by])
}

#[cfg(test)]
mod tests {
    use crate::checks::story::{SHARED, Story};
    use crate::verdict::Check::NoRevival;

    #[test]
    fn a_renewal_after_an_end_by_force_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.forces(20..30, 1).forced(1);
        story.renews("a", 40..50).granted((1, 1_000));
        story.assert_found(NoRevival, "fence 1 had ended");
    }

    #[test]
    fn a_renewal_after_a_reported_expiry_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 100).granted(1);
        story.renews("a", 200..210).refused("lease_expired");
        story.renews("a", 220..230).granted((1, 100));
        story.assert_found(NoRevival, "fence 1 had ended");
    }

    #[test]
    fn a_successful_release_after_a_reported_expiry_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 100).granted(1);
        story.renews("a", 200..210).refused("lease_expired");
        story.releases("a", 205..220).released(1);
        story.assert_clean();
        story.releases("a", 220..230).released(1);
        story.assert_found(NoRevival, "told by 210.000 ms that its hold was lost");
    }

    #[test]
    fn a_hold_that_is_seen_after_its_release_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.releases("a", 20..30).released(1);
        story.reads(40..50).sees(&[("a", 1)], &[]);
        story.assert_found(NoRevival, "fence 1 had ended");
    }

    #[test]
    fn a_retried_acquire_that_gets_its_released_hold_again_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.releases("a", 20..30).released(1);
        story.acquires("a", 40..50, 1_000).granted(1);
        story.assert_found(NoRevival, "fence 1 had ended");
    }

    #[test]
    fn a_read_concurrent_with_a_release_may_see_the_lock_held_or_free() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.releases("a", 20..30).released(1);
        story.reads(25..40).sees(&[], &[]);
        story.reads(30..45).sees(&[("a", 1)], &[]);
        story.assert_clean();
    }

    #[test]
    fn a_grant_after_a_rejected_acquire_is_not_a_revived_hold() {
        let mut story = Story::default();
        story.acquires("b", 0..5, 100).granted(1);
        story.acquires("a", 10..15, 1_000).held_by("b", 1);
        story.acquires("a", 200..210, 1_000).granted(2);
        story.renews("a", 220..230).granted((2, 1_000));
        story.assert_clean();
    }

    #[test]
    fn an_expired_shared_hold_that_reappears_is_found() {
        let mut story = Story::default();
        story.reader("a", 0..5, 100).granted(1);
        story.reader("b", 10..15, 5_000).granted(2);
        story.renews("a", 200..210).refused("lease_expired");
        story.assert_clean();
        story.reads(220..230).sees_shares(&[("a", 1, SHARED), ("b", 2, SHARED)]);
        story.assert_found(NoRevival, "fence 1 had ended");
    }
}
