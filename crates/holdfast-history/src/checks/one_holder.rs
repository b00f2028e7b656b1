//! Clients that may believe they hold a lock are compatible: one exclusive holder, shared holders, or permits within
//! the limit.
//!
//! A client may believe so from the moment it has the response until its TTL after it *sent* the request, or until it asks
//! for the release.

use std::collections::BTreeMap;

use crate::history::Operation;
use crate::holds::{Hold, Lock, Read, share_seen};
use crate::lease::{Clock, ms};
use crate::verdict::{Check, Violation};

/// A span of time in which a client may believe that it holds the lock.
#[derive(Clone, Copy, Debug)]
struct AssumedHold<'a, 'b> {
    from: u64,
    until: u64,
    hold: &'b Hold<'a>,
    by: &'a Operation,
}

pub(super) fn check(lock: &Lock<'_>, clock: Clock) -> Vec<Violation> {
    let mut violations: Vec<_> = lock.reads.iter().filter_map(|read| seen_too_many(lock, read)).collect();
    // For each hold, the assumed hold that lasts longest so far.
    let mut current: BTreeMap<u64, AssumedHold<'_, '_>> = BTreeMap::new();
    for assumed_hold in assumed_holds(lock, clock) {
        current.retain(|_, other| other.until > assumed_hold.from);
        let others = current.values().filter(|other| !other.hold.is_compatible(assumed_hold.hold));
        let other = others
            .filter(|other| other.hold.fence != assumed_hold.hold.fence)
            .max_by_key(|other| other.until);
        if let Some(other) = other {
            violations.push(Violation::new(
                Check::OneHolder,
                overlap(other, &assumed_hold),
                &[other.by, assumed_hold.by],
            ));
        }
        let known = current.entry(assumed_hold.hold.fence).or_insert(assumed_hold);
        if known.until < assumed_hold.until {
            *known = assumed_hold;
        }
        violations.extend(too_many_permits(lock, &current, &assumed_hold));
    }
    violations
}

fn overlap(one: &AssumedHold<'_, '_>, other: &AssumedHold<'_, '_>) -> String {
    let (from, until) = (one.from.max(other.from), one.until.min(other.until));
    format!(
        "fences {} and {} are both believed to be held for {}, starting at {}",
        one.hold.fence,
        other.hold.fence,
        ms(until - from),
        ms(from)
    )
}

/// Clients whose leases overlap all held the lock at the latest of their grants, so their permits must fit the limit then.
fn too_many_permits(
    lock: &Lock<'_>,
    current: &BTreeMap<u64, AssumedHold<'_, '_>>,
    latest: &AssumedHold<'_, '_>,
) -> Option<Violation> {
    let holds: Vec<&Hold<'_>> = current.values().map(|assumed_hold| assumed_hold.hold).collect();
    let (out, limit) = permits_beyond_limit(lock, &holds)?;
    let what = format!("{out} permits of {limit} are believed to be held at {}", ms(latest.from));
    let operations: Vec<_> = current.values().map(|assumed_hold| assumed_hold.by).collect();
    Some(Violation::new(Check::OneHolder, what, &operations))
}

/// The permits of these holds and the limit at the last grant, if they exceed it. The holds are sorted by fence.
fn permits_beyond_limit(lock: &Lock<'_>, holds: &[&Hold<'_>]) -> Option<(u64, u64)> {
    let out = holds.iter().map(|hold| hold.permits()).sum();
    let last = holds.last().filter(|_| out > 0)?;
    lock.limit_max(last).filter(|limit| out > *limit).map(|limit| (out, limit))
}

/// The intervals in which clients may believe that they hold the lock, sorted by start time.
fn assumed_holds<'a, 'b>(lock: &'b Lock<'a>, clock: Clock) -> Vec<AssumedHold<'a, 'b>> {
    let mut assumed_holds = Vec::new();
    for hold in &lock.holds {
        let Some(attempt) = lock.attempt_of(hold) else { continue };
        for call in &attempt.calls {
            let Some((_, ttl_ms)) = call.granted().filter(|(fence, _)| *fence == hold.fence) else {
                continue;
            };
            let (from, until) = (call.completed, attempt.lease_end_min(call, ttl_ms, clock));
            if from < until {
                assumed_holds.push(AssumedHold { from, until, hold, by: call });
            }
        }
    }
    assumed_holds.sort_by_key(|assumed_hold| assumed_hold.from);
    assumed_holds
}

fn seen_too_many(lock: &Lock<'_>, read: &Read<'_>) -> Option<Violation> {
    let holds: Vec<&Hold<'_>> = read.holders.iter().map(|place| &lock.holds[*place]).collect();
    let shares: Vec<_> = holds.iter().filter_map(|hold| share_seen(read.by, hold.fence)).collect();
    let apart = |at: usize| shares[at + 1..].iter().any(|other| !shares[at].is_compatible(*other));
    let node = &read.by.node;
    let what = if (0..shares.len()).any(apart) {
        format!("a read from {node} saw conflicting holders")
    } else {
        let (out, limit) = permits_beyond_limit(lock, &holds)?;
        format!("a read from {node} saw {out} permits of {limit} held")
    };
    Some(Violation::new(Check::OneHolder, what, &[read.by]))
}

#[cfg(test)]
mod tests {
    use crate::checks::story::{SHARED, Story};
    use crate::share::Share;
    use crate::verdict::Check::OneHolder;

    #[test]
    fn a_force_release_ends_only_the_hold_with_its_fence() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.forces(100..110, 1).forced(1);
        story.acquires("b", 105..115, 1_000).granted(2);
        story.assert_clean();

        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.forces(100..110, 9).refused("not_holder");
        story.forces(100..110, 1).refused("no_leader");
        story.acquires("b", 105..115, 1_000).granted(2);
        story.assert_found(OneHolder, "fences 1 and 2");
    }

    #[test]
    fn two_clients_that_both_believe_they_hold_the_lock_are_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.acquires("b", 500..510, 1_000).granted(2);
        story.assert_found(OneHolder, "fences 1 and 2");
    }

    #[test]
    fn each_of_two_short_holds_within_a_long_hold_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 10_000).granted(1);
        story.renews("a", 20..25).granted((1, 10_000));
        story.acquires("b", 2_000..2_010, 100).granted(2);
        story.acquires("c", 3_000..3_010, 100).granted(3);
        assert_eq!(story.verdict().of(OneHolder).count(), 2);
    }

    #[test]
    fn a_client_stops_counting_as_holder_when_it_sends_its_release() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.releases("a", 100..200).unknown();
        story.acquires("b", 101..110, 1_000).granted(2);
        story.assert_clean();
    }

    #[test]
    fn a_client_stops_counting_as_holder_one_ttl_after_it_sent_the_request() {
        let mut story = Story::default();
        story.acquires("a", 0..600, 1_000).granted(1);
        story.acquires("b", 900..1_001, 1_000).granted(2);
        story.assert_clean();
    }

    #[test]
    fn a_renewal_with_a_shorter_ttl_shortens_the_hold_even_with_an_unknown_outcome() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 10_000).granted(1);
        story.renews_for("a", 100..200, 500).unknown();
        story.acquires("b", 550..650, 1_000).granted(2);
        story.assert_clean();
    }

    #[test]
    fn a_superseded_renewal_with_a_shorter_ttl_does_not_shorten_the_hold() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 10_000).granted(1);
        story.renews_for("a", 100..200, 500).granted((1, 500));
        story.renews_for("a", 300..310, 10_000).granted((1, 10_000));
        story.acquires("b", 1_000..1_010, 1_000).granted(2);
        story.assert_found(OneHolder, "fences 1 and 2");
    }

    #[test]
    fn a_read_that_shows_two_holders_is_found() {
        let mut story = Story::default();
        story.reads(0..5).sees(&[("a", 1), ("b", 2)], &[]);
        story.assert_found(OneHolder, "conflicting holders");
    }

    #[test]
    fn clock_error_shortens_the_time_that_a_client_counts_as_holder() {
        let mut story = Story::default().with_clock_error_ppm(50_000);
        story.acquires("a", 0..5, 1_000).granted(1);
        story.acquires("b", 900..955, 1_000).granted(2);
        story.assert_clean();
    }

    #[test]
    fn readers_may_hold_concurrently() {
        let mut story = Story::default();
        story.reader("a", 0..5, 1_000).granted(1);
        story.reader("b", 100..110, 1_000).granted(2);
        story.reads(200..210).sees_shares(&[("a", 1, SHARED), ("b", 2, SHARED)]);
        story.assert_clean();
    }

    #[test]
    fn overlapping_shared_and_exclusive_holds_are_found_in_either_order() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.reader("b", 100..110, 1_000).granted(2);
        story.assert_found(OneHolder, "fences 1 and 2");
        let mut story = Story::default();
        story.reader("a", 0..5, 1_000).granted(1);
        story.reader("b", 10..15, 5_000).granted(2);
        story.acquires("c", 2_000..2_010, 1_000).granted(3);
        story.assert_found(OneHolder, "fences 2 and 3");
    }

    #[test]
    fn two_concurrent_writers_are_found_on_a_lock_that_readers_also_use() {
        let mut story = Story::default();
        story.reader("a", 0..5, 100).granted(1);
        story.acquires("b", 500..505, 1_000).granted(2);
        story.acquires("c", 600..605, 1_000).granted(3);
        story.assert_found(OneHolder, "fences 2 and 3");
    }

    #[test]
    fn exceeding_the_permit_limit_is_found() {
        let mut story = Story::default();
        story.takes((2, 5), "a", 0..5, 1_000).granted(1);
        story.takes((2, 5), "b", 10..15, 1_000).granted(2);
        story.assert_clean();
        story.takes((2, 5), "c", 20..25, 1_000).granted(3);
        story.assert_found(OneHolder, "6 permits of 5");
    }

    #[test]
    fn permits_that_may_have_been_released_do_not_count() {
        let mut story = Story::default();
        story.takes((2, 5), "a", 0..5, 1_000).granted(1);
        story.takes((2, 5), "b", 10..15, 1_000).granted(2);
        story.releases("a", 16..18).unknown();
        story.takes((3, 5), "c", 20..25, 1_000).granted(3);
        story.assert_clean();
    }

    #[test]
    fn a_raised_limit_makes_room_and_a_lowered_one_ends_no_hold() {
        let mut story = Story::default();
        story.takes((5, 5), "a", 0..5, 1_000).granted(1);
        story.limits(10..20, 8).unknown();
        story.takes((3, 8), "b", 30..40, 1_000).granted(2);
        story.limits(50..60, 2).limited(2);
        story.reads(70..80).sees_shares(&[("a", 1, Share::Permits(5)), ("b", 2, Share::Permits(3))]);
        story.assert_clean();
        story.takes((1, 2), "c", 90..95, 1_000).granted(3);
        story.assert_found(OneHolder, "9 permits of 8");
    }

    /// The service retries internally after a lost reply, and the retry may find no limit to change.
    #[test]
    fn a_limit_change_refused_with_no_limit_may_have_had_an_effect() {
        let story = |code| {
            let mut story = Story::default();
            story.takes((5, 5), "a", 0..5, 1_000).granted(1);
            story.limits(10..900, 8).refused(code);
            story.takes((3, 8), "b", 30..40, 1_000).granted(2);
            story
        };
        story("no_limit").assert_clean();
        assert!(!story("invalid_argument").verdict().violations.is_empty());
    }

    #[test]
    fn a_read_that_shows_a_reader_with_a_writer_or_too_many_permits_is_found() {
        let mut story = Story::default();
        story.reads(0..5).sees_shares(&[("a", 1, SHARED), ("b", 2, Share::All)]);
        story.assert_found(OneHolder, "conflicting holders");
        let mut story = Story::default();
        story.takes((3, 5), "a", 0..50, 1_000).granted(1);
        story.takes((3, 5), "b", 0..50, 1_000).granted(2);
        story.releases("a", 50..900).released(1);
        story.reads(100..110).sees_shares(&[("a", 1, Share::Permits(3)), ("b", 2, Share::Permits(3))]);
        story.assert_found(OneHolder, "6 permits of 5 held");
    }
}
