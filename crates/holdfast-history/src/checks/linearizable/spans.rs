//! Checks a lock with several holders. Each grant and each end of a hold has a span of possible times.
//!
//! The responses narrow the spans: grants follow the order of their fences, a grant follows the end of each conflicting
//! hold, and a hold that a read omits has not started or has ended. An empty span is a violation, and so is a read that
//! fits no moment. The check is sound but not complete: it can miss answers that conflict only in combination.

use std::collections::BTreeSet;

use crate::history::Operation;
use crate::holds::{Lock, Observed, Read};
use crate::lease::ms;
use crate::share::Share;
use crate::verdict::{Check, Violation};

/// A time bound, and the operation that proves it.
type Bound<'a> = (u64, Option<&'a Operation>);

const NEVER: Bound<'static> = (u64::MAX, None);

/// The earliest and the latest possible time of an event.
#[derive(Clone, Copy, Debug)]
struct Span<'a> {
    from: Bound<'a>,
    until: Bound<'a>,
}

pub(super) fn check(lock: &Lock<'_>) -> Vec<Violation> {
    let spans = Spans::of(lock);
    let mut violations = spans.empty_spans();
    violations.extend(spans.impossible_reads());
    violations
}

/// The spans of all holds, in the order of their fences.
struct Spans<'a, 'b> {
    lock: &'b Lock<'a>,
    grants: Vec<Span<'a>>,
    ends: Vec<Span<'a>>,
}

impl<'a, 'b> Spans<'a, 'b> {
    fn of(lock: &'b Lock<'a>) -> Self {
        let grants = lock
            .holds
            .iter()
            .map(|hold| Span { from: (hold.asked, None), until: (hold.known_at(), Some(hold.known_by)) });
        let ends = lock
            .holds
            .iter()
            .map(|hold| Span { from: (hold.sure_until.at, Some(hold.sure_until.proven_by)), until: NEVER });
        let mut spans = Self { lock, grants: grants.collect(), ends: ends.collect() };
        spans.narrow_grants();
        spans.narrow_ends_by_responses();
        spans.narrow_ends_by_reads();
        spans.narrow_ends_by_grants();
        spans
    }

    /// Each grant follows the previous one, and the end of each conflicting hold.
    fn narrow_grants(&mut self) {
        for at in (1..self.grants.len()).rev() {
            self.grants[at - 1].until = earlier(self.grants[at - 1].until, self.grants[at].until);
        }
        let mut last_ends: [Bound<'a>; 3] = [(0, None); 3];
        for at in 0..self.grants.len() {
            let mut from = self.grants[at].from;
            if at > 0 {
                from = later(from, self.grants[at - 1].from);
            }
            for kind in self.conflicts(at) {
                from = later(from, last_ends[kind]);
            }
            self.grants[at].from = from;
            self.ends[at].from = later(self.ends[at].from, from);
            if let Some(kind) = self.kind(at) {
                last_ends[kind] = later(last_ends[kind], self.ends[at].from);
            }
        }
    }

    fn narrow_ends_by_responses(&mut self) {
        for fact in &self.lock.facts {
            let place = match fact.what {
                Observed::Ended(place) => place,
                Observed::NotHeld(place) if self.grants[place].until.0 < fact.by.invoked => place,
                Observed::NotHeld(_) | Observed::Held(_) | Observed::Free => continue,
            };
            self.record_end(place, fact.by);
        }
    }

    /// A hold has ended if a read omits it although it started before the read, or before a hold that the read shows.
    fn narrow_ends_by_reads(&mut self) {
        let mut reads: Vec<_> = self.lock.reads.iter().collect();
        reads.sort_by_key(|read| read.by.completed);
        let mut there: BTreeSet<usize> = (0..self.grants.len()).collect();
        for read in reads {
            let came = self.grants.partition_point(|grant| grant.until.0 < read.by.invoked);
            let came = came.max(read.holders.last().copied().unwrap_or(0));
            let is_gone = |place: &usize| read.holders.binary_search(place).is_err();
            let gone: Vec<_> = there.range(..came).copied().filter(is_gone).collect();
            for place in gone {
                there.remove(&place);
                self.record_end(place, read.by);
            }
        }
    }

    fn narrow_ends_by_grants(&mut self) {
        let mut next_grants = [NEVER; 3];
        for at in (0..self.grants.len()).rev() {
            for kind in self.conflicts(at) {
                self.ends[at].until = earlier(self.ends[at].until, next_grants[kind]);
            }
            if let Some(kind) = self.kind(at) {
                next_grants[kind] = self.grants[at].until;
            }
        }
    }

    fn record_end(&mut self, place: usize, by: &'a Operation) {
        self.ends[place].until = earlier(self.ends[place].until, (by.completed, Some(by)));
    }

    /// The index of the hold's kind: exclusive, shared or semaphore.
    fn kind(&self, at: usize) -> Option<usize> {
        self.lock.holds[at].share.map(|share| match share {
            Share::All => 0,
            Share::Shared => 1,
            Share::Permits(_) => 2,
        })
    }

    /// The kinds of share that conflict with a hold.
    fn conflicts(&self, at: usize) -> impl Iterator<Item = usize> + use<> {
        let kind = self.kind(at);
        (0..3).filter(move |other| kind.is_some_and(|kind| kind == 0 || kind != *other))
    }

    fn empty_spans(&self) -> Vec<Violation> {
        let mut violations = Vec::new();
        for ((hold, grant), end) in self.lock.holds.iter().zip(&self.grants).zip(&self.ends) {
            for (span, what) in [(grant, "granted"), (end, "ended")] {
                if span.from.0 > span.until.0 {
                    let (fence, from, until) = (hold.fence, ms(span.from.0), ms(span.until.0));
                    let what = format!(
                        "fence {fence} must have been {what} by {until}, but that was impossible before {from}"
                    );
                    violations.push(violation(what, &[span.from.1, span.until.1, Some(hold.known_by)]));
                }
            }
        }
        violations
    }

    fn impossible_reads(&self) -> Vec<Violation> {
        // The holds that may still exist when a read is invoked.
        let (mut there, mut next) = (Vec::new(), 0);
        let mut violations = Vec::new();
        // Reads are sorted by invocation.
        for read in &self.lock.reads {
            while self.grants.get(next).is_some_and(|grant| grant.until.0 <= read.by.completed) {
                there.push(next);
                next += 1;
            }
            there.retain(|place| self.ends[*place].from.0 > read.by.invoked);
            violations.extend(self.impossible_read(read, &there));
        }
        violations
    }

    /// Looks for a moment at which exactly these holders held the lock.
    fn impossible_read(&self, read: &Read<'a>, there: &[usize]) -> Option<Violation> {
        let (mut from, mut until) = ((read.by.invoked, None), (read.by.completed, None));
        for place in &read.holders {
            from = later(from, self.grants[*place].from);
            until = earlier(until, self.ends[*place].until);
        }
        let last = read.holders.last().copied().unwrap_or(0);
        // The holds are sorted by grant, so one pass is enough.
        for place in there.iter().filter(|place| read.holders.binary_search(place).is_err()) {
            let (grant, end) = (self.grants[*place], self.ends[*place]);
            if *place < last || grant.until.0 < from.0 {
                from = later(from, end.from);
            }
        }
        (from.0 > until.0).then(|| {
            let what = format!("{} saw a state that never existed during its request", read.by.process);
            violation(what, &[from.1, until.1, Some(read.by)])
        })
    }
}

fn earlier<'a>(one: Bound<'a>, other: Bound<'a>) -> Bound<'a> {
    if other.0 < one.0 { other } else { one }
}

fn later<'a>(one: Bound<'a>, other: Bound<'a>) -> Bound<'a> {
    if other.0 > one.0 { other } else { one }
}

fn violation(what: String, operations: &[Option<&Operation>]) -> Violation {
    let operations: Vec<_> = operations.iter().copied().flatten().collect();
    Violation::new(Check::Linearizable, what, &operations)
}

#[cfg(test)]
mod tests {
    use crate::checks::story::{SHARED, Story};
    use crate::share::Share;
    use crate::verdict::Check::Linearizable;

    #[test]
    fn overlapping_shared_holds_are_linearizable() {
        let mut story = Story::default();
        story.reader("a", 0..5, 100).granted(1);
        story.reads(2..8).sees(&[], &[]);
        story.reader("b", 10..15, 5_000).granted(2);
        story.reads(10..300).sees_shares(&[("b", 2, SHARED)]);
        story.reads(11..20).sees_shares(&[("a", 1, SHARED), ("b", 2, SHARED)]);
        story.releases("b", 350..360).released(2);
        story.acquires("c", 355..370, 100).granted(3);
        story.assert_clean();
    }

    #[test]
    fn a_stale_read_among_readers_is_found() {
        let mut story = Story::default();
        story.reader("a", 0..5, 1_000).granted(1);
        story.reader("b", 10..15, 1_000).granted(2);
        story.releases("a", 20..25).released(1);
        story.reads(30..40).sees_shares(&[("a", 1, SHARED), ("b", 2, SHARED)]);
        story.assert_found(Linearizable, "fence 1 must have been ended by 25.000 ms");
    }

    #[test]
    fn a_reader_seen_before_the_writer_has_released_is_found() {
        let mut story = Story::default();
        story.acquires("a", 0..5, 1_000).granted(1);
        story.reads(10..20).sees_shares(&[("b", 2, SHARED)]);
        story.reader("b", 5..900, 1_000).granted(2);
        story.assert_found(Linearizable, "fence 2 must have been granted by 20.000 ms");
    }

    #[test]
    fn a_read_that_misses_both_of_two_overlapping_holds_is_found() {
        // `a` holds a permit until at least 999 ms and `b` from 900 ms at the latest, so the lock is never free in
        // between.
        let mut story = Story::default();
        story.takes((1, 5), "a", 0..5, 1_000).granted(1);
        story.takes((1, 5), "b", 800..900, 1_000).granted(2);
        story.reads(10..1_700).sees_shares(&[("a", 1, Share::Permits(1))]);
        story.assert_clean();
        story.reads(850..1_700).sees_shares(&[("b", 2, Share::Permits(1))]);
        story.assert_clean();
        story.reads(300..1_700).sees(&[], &[]);
        story.assert_found(Linearizable, "never existed during its request");
    }

    #[test]
    fn a_hold_that_was_seen_to_be_gone_does_not_come_back() {
        let mut story = Story::default();
        story.reader("a", 0..5, 100).granted(1);
        story.reads(300..305).sees(&[], &[]);
        story.reads(310..320).sees_shares(&[("a", 1, SHARED)]);
        story.assert_found(Linearizable, "fence 1 must have been ended by 305.000 ms");
    }

    #[test]
    fn a_call_without_a_response_may_take_effect_much_later() {
        let mut story = Story::default();
        story.reader("a", 0..5, 5_000).granted(1);
        story.reader("b", 10..15, 100).unknown();
        story.reads(300..305).sees_shares(&[("a", 1, SHARED)]);
        story.reads(310..320).sees_shares(&[("a", 1, SHARED), ("b", 2, SHARED)]);
        story.assert_clean();
    }
}

#[cfg(test)]
mod against_trying_everything {
    use proptest::prelude::*;

    use super::check;
    use crate::checks::story::{SHARED, Story};
    use crate::holds::{Lock, Observed, Others};
    use crate::lease::Clock;

    /// When holds were granted, and when they ended.
    type Schedule = Vec<(u64, u64)>;

    /// Whether any schedule explains all responses.
    fn is_possible(lock: &Lock<'_>, moments: &[u64], schedule: &mut Schedule) -> bool {
        let Some(hold) = lock.holds.get(schedule.len()) else { return explains(lock, schedule) };
        let earliest = schedule.last().map_or(0, |(grant, _)| *grant).max(hold.asked);
        let grants = moments.iter().filter(|moment| **moment >= earliest);
        grants.chain([&u64::MAX]).any(|grant| {
            let ends = moments.iter().filter(|moment| **moment >= hold.sure_until.at.max(*grant));
            ends.chain([&u64::MAX]).any(|end| {
                schedule.push((*grant, *end));
                let found = is_possible(lock, moments, schedule);
                schedule.pop();
                found
            })
        })
    }

    fn explains(lock: &Lock<'_>, schedule: &Schedule) -> bool {
        // At the instant of a transition, both states count.
        let is_there = |place: usize, at: u64| schedule[place].0 <= at && at <= schedule[place].1;
        let is_away = |place: usize, at: u64| at <= schedule[place].0 || schedule[place].1 <= at;
        let during = |from: u64, until: u64| {
            let changes = schedule.iter().flat_map(|(grant, end)| [*grant, *end]);
            changes.chain([from, until]).filter(move |at| from <= *at && *at <= until)
        };
        let is_met = |fact: &crate::holds::Fact<'_>| {
            let mut moments = during(fact.by.invoked, fact.by.completed);
            match fact.what {
                Observed::Held(place) => moments.any(|at| is_there(place, at)),
                Observed::NotHeld(place) => moments.any(|at| is_away(place, at)),
                Observed::Ended(place) => schedule[place].1 <= fact.by.completed,
                Observed::Free => true,
            }
        };
        let is_seen = |read: &crate::holds::Read<'_>| {
            // A hold that is missing although a later one is shown has ended.
            let has_come = |place: usize| read.holders.iter().any(|holder| place < *holder);
            let fits = |place: usize, at: u64| match read.holders.contains(&place) {
                true => is_there(place, at),
                false if has_come(place) => schedule[place].1 <= at,
                false => is_away(place, at),
            };
            let mut moments = during(read.by.invoked, read.by.completed);
            moments.any(|at| (0..schedule.len()).all(|place| fits(place, at)))
        };
        lock.facts.iter().all(is_met) && lock.reads.iter().all(is_seen)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 600, ..ProptestConfig::default() })]
        #[test]
        fn the_spans_of_two_holds_match_an_exhaustive_search(
            reads in prop::collection::vec((0..40_u64, 0..15_u64, 0..9_u8), 1..7),
        ) {
            let mut story = Story::default();
            for (from, span, what) in reads {
                let during = from..from + span;
                match what {
                    0..2 => story.reads(during).sees_shares(&[("a", 1, SHARED)]),
                    2 => story.reads(during).sees_shares(&[("b", 2, SHARED)]),
                    3 => story.reads(during).sees_shares(&[("a", 1, SHARED), ("b", 2, SHARED)]),
                    4 => story.reads(during).sees(&[], &[]),
                    5 | 6 => story.reader("b", during, 110).granted(2),
                    7 => story.releases("b", during).released(2),
                    _ => story.renews("b", during).refused("not_holder"),
                }
            }
            story.reader("c", 900..905, 100).refused("no_leader");
            let history = story.history();
            let lock = Lock::new(history.operations.iter().collect(), &Others::default(), Clock::new(0));
            let calls = history.operations.iter().flat_map(|call| [call.invoked, call.completed]);
            let mut moments: Vec<u64> =
                calls.chain(lock.holds.iter().map(|hold| hold.sure_until.at)).collect();
            moments.sort_unstable();
            moments.dedup();
            prop_assert_eq!(check(&lock).is_empty(), is_possible(&lock, &moments, &mut Vec::new()));
        }
    }
}
