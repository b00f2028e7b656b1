//! An acknowledged hold lasts for its whole lease, with its full share. Every response in that time must show
//! it.

use std::collections::BTreeSet;

use crate::history::Operation;
use crate::holds::{EarliestEnd, Hold, Lock, Observed, Read, share_seen};
use crate::lease::ms;
use crate::verdict::{Check, Violation};

pub(super) fn check(lock: &Lock<'_>) -> Vec<Violation> {
    let mut violations = missing(lock);
    for fact in &lock.facts {
        let Observed::NotHeld(place) = fact.what else { continue };
        let hold = Some(&lock.holds[place]).filter(|hold| is_sure_throughout(hold, fact.by));
        violations.extend(hold.map(|hold| violation(hold, fact.by)));
    }
    violations.extend(lock.reads.iter().flat_map(|read| changed(lock, read)));
    violations
}

fn is_sure_throughout(hold: &Hold<'_>, by: &Operation) -> bool {
    hold.known_at() < by.invoked && by.completed < hold.sure_until.at
}

/// Finds reads that omit a hold which certainly lasted throughout them. Reports the longest such hold for each.
fn missing(lock: &Lock<'_>) -> Vec<Violation> {
    let mut by_known: Vec<_> = lock.holds.iter().enumerate().collect();
    by_known.sort_by_key(|(_, hold)| hold.known_at());
    let mut by_known = by_known.into_iter().peekable();
    // Sorted by the earliest possible end.
    let mut known: BTreeSet<(u64, usize)> = BTreeSet::new();
    let mut violations = Vec::new();
    // Reads are sorted by invocation.
    for read in &lock.reads {
        while let Some((place, hold)) = by_known.next_if(|(_, hold)| hold.known_at() < read.by.invoked) {
            known.insert((hold.sure_until.at, place));
        }
        let throughout = known.iter().rev().take_while(|(until, _)| read.by.completed < *until);
        let missing =
            throughout.map(|(_, place)| place).find(|place| read.holders.binary_search(place).is_err());
        violations.extend(missing.map(|place| violation(&lock.holds[*place], read.by)));
    }
    violations
}

/// Finds holders that a read shows with a different mode or permit count than they requested.
fn changed(lock: &Lock<'_>, read: &Read<'_>) -> Vec<Violation> {
    let holds = read.holders.iter().map(|place| &lock.holds[*place]);
    let is_changed = |hold: &&Hold<'_>| {
        let asked = lock.attempt_of(hold).and_then(|attempt| attempt.requested_share());
        asked.is_some_and(|(asked, _)| share_seen(read.by, hold.fence).is_some_and(|seen| seen != asked))
    };
    let changed = holds.filter(is_changed).map(|hold| {
        let what =
            format!("a read shows fence {} with a different mode or permit count than requested", hold.fence);
        Violation::new(Check::NothingLost, what, &[hold.known_by, read.by])
    });
    changed.collect()
}

fn violation(hold: &Hold<'_>, told: &Operation) -> Violation {
    let EarliestEnd { at: until, proven_by: by } = hold.sure_until;
    let what = format!(
        "fence {} holds the lock from {} until at least {}, but {} was told otherwise during that time",
        hold.fence,
        ms(hold.known_at()),
        ms(until),
        told.process
    );
    Violation::new(Check::NothingLost, what, &[hold.known_by, by, told])
}

#[cfg(test)]
mod tests {
    use crate::checks::story::{SHARED, Story};
    use crate::share::Share;
    use crate::verdict::Check::NothingLost;

    #[test]
    fn a_live_hold_that_a_renewal_does_not_find_is_lost() {
        for code in ["not_holder", "lease_expired", "lease_released"] {
            let mut story = Story::default();
            story.acquires("a", 0..5, 1_000).granted(1);
            story.renews("a", 300..310).refused(code);
            story.assert_found(NothingLost, "fence 1");
        }
    }

    #[test]
    fn a_live_hold_that_a_read_does_not_see_is_lost() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.reads(300..310).sees(&[], &[]);
        story.assert_found(NothingLost, "fence 1");
    }

    #[test]
    fn a_hold_that_disappears_during_its_renewed_lease_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.renews("a", 900..905).granted((1, 1_000));
        story.reads(1_500..1_510).sees(&[], &[]);
        story.assert_found(NothingLost, "fence 1");
    }

    #[test]
    fn a_hold_may_be_gone_after_its_lease() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.renews("a", 980..1_001).refused("lease_expired");
        story.reads(990..1_001).sees(&[], &[]);
        story.assert_clean();
    }

    #[test]
    fn a_read_that_overlaps_the_acquire_may_see_no_holder() {
        let mut story = Story::default();
        story.acquires("a", 0..50, 1_000).granted(1);
        story.reads(50..60).sees(&[], &[]);
        story.assert_clean();
    }

    #[test]
    fn a_renewal_that_fails_with_no_leader_is_not_a_lost_hold() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.renews("a", 300..310).refused("no_leader");
        story.assert_clean();
    }

    #[test]
    fn a_live_shared_hold_missing_from_a_read_is_found() {
        let mut story = Story::default();
        story.reader("a", 0..5, 1_000).granted(1);
        story.reader("b", 10..15, 5_000).granted(2);
        story.reads(900..910).sees_shares(&[("a", 1, SHARED), ("b", 2, SHARED)]);
        story.reads(1_100..1_110).sees_shares(&[("b", 2, SHARED)]);
        story.assert_clean();
        story.reads(500..510).sees_shares(&[("b", 2, SHARED)]);
        story.assert_found(NothingLost, "fence 1");
    }

    #[test]
    fn a_hold_that_loses_permits_is_found() {
        let mut story = Story::default();
        story.takes((3, 5), "a", 0..5, 1_000).granted(1);
        story.reads(10..20).sees_shares(&[("a", 1, Share::Permits(3))]);
        story.assert_clean();
        story.reads(30..40).sees_shares(&[("a", 1, Share::Permits(1))]);
        story.assert_found(NothingLost, "a different mode or permit count");
    }
}
