//! Checks that each lock is linearizable: a single order of operations explains every response.
//!
//! [`spans`] checks locks with several holders. An exclusive lock passes through a fixed sequence of states, which the
//! fences give: free, held with the first fence, free, held with the second, and so on. Only the times of the
//! transitions are unknown. A hold starts after its acquire, and lasts for its lease unless it may have been released.
//! Each response shows one state at some moment of its call.
//!
//! So a greedy walk needs no backtracking. It advances only when a call ends whose state it has not reached, and only
//! that far. Advancing late is never wrong: the walk can still pass through all later states in one instant.

mod spans;

use crate::history::Operation;
use crate::holds::{EarliestEnd, Fact, Lock, Observed};
use crate::lease::ms;
use crate::verdict::{Check, Violation};

/// The maximum number of violations reported per lock. Later violations are consequences of the first.
const VIOLATIONS_MAX: usize = 3;

pub(super) fn check(lock: &Lock<'_>) -> Vec<Violation> {
    let mut violations = if lock.is_plain { walk(lock) } else { spans::check(lock) };
    violations.truncate(VIOLATIONS_MAX);
    violations
}

fn walk(lock: &Lock<'_>) -> Vec<Violation> {
    let mut walk = Walk { lock, state: 0, led_by: vec![None; 2 * lock.holds.len() + 1] };
    let mut violations = Vec::new();
    let mut begun = vec![0; lock.facts.len()];
    for event in events(&lock.facts) {
        match event {
            Event::Begin(at) => begun[at] = walk.state,
            Event::End(at) => violations.extend(walk.meet(&lock.facts[at], begun[at]).err()),
        }
        if violations.len() >= VIOLATIONS_MAX {
            break;
        }
    }
    violations
}

/// The invocation or completion of a call, with the index of its fact.
#[derive(Clone, Copy)]
enum Event {
    Begin(usize),
    End(usize),
}

/// Sorted by time. At equal times invocations come first, so such calls count as concurrent.
fn events(facts: &[Fact<'_>]) -> Vec<Event> {
    let mut events = Vec::with_capacity(2 * facts.len());
    for (at, fact) in facts.iter().enumerate() {
        events.push((fact.by.invoked, 0, Event::Begin(at)));
        events.push((fact.by.completed, 1, Event::End(at)));
    }
    events.sort_by_key(|(at, order, _)| (*at, *order));
    events.into_iter().map(|(.., event)| event).collect()
}

/// The walk's position. Even states are free, and state 2n + 1 is held with the n-th fence.
struct Walk<'a, 'b> {
    lock: &'b Lock<'a>,
    state: usize,
    /// The operation that forced the transition to each state.
    led_by: Vec<Option<&'a Operation>>,
}

impl<'a> Walk<'a, '_> {
    /// Satisfies a fact at the completion of its call, which was invoked in state `begun`.
    fn meet(&mut self, fact: &Fact<'a>, begun: usize) -> Result<(), Violation> {
        let been = begun..=self.state;
        match fact.what {
            Observed::Held(place) if begun > state_of(place) => Err(self.too_late(fact, place)),
            Observed::Held(place) => self.go_to(state_of(place), fact),
            Observed::Ended(place) => self.go_to(state_of(place) + 1, fact),
            Observed::Free if been.clone().any(|state| state.is_multiple_of(2)) => Ok(()),
            Observed::NotHeld(place) if been.clone().any(|state| state != state_of(place)) => Ok(()),
            Observed::Free | Observed::NotHeld(_) => self.go_to(self.state + 1, fact),
        }
    }

    fn go_to(&mut self, state: usize, fact: &Fact<'a>) -> Result<(), Violation> {
        let now = fact.by.completed;
        for next in self.state + 1..=state {
            let hold = &self.lock.holds[(next - 1) / 2];
            let enters = next % 2 == 1;
            if enters && hold.asked > now {
                let what = format!("fence {} existed before any client had requested it", hold.fence);
                return Err(violation(what, &[Some(hold.known_by), Some(fact.by)]));
            }
            if !enters && hold.leased_until.at > now {
                let EarliestEnd { at: until, proven_by: by } = hold.leased_until;
                let what = format!(
                    "{} saw a state after the end of fence {}, which held the lock until at least {}",
                    fact.by.process,
                    hold.fence,
                    ms(until)
                );
                return Err(violation(what, &[Some(by), Some(hold.known_by), Some(fact.by)]));
            }
        }
        for next in self.state + 1..=state {
            self.led_by[next] = Some(fact.by);
        }
        self.state = self.state.max(state);
        Ok(())
    }

    fn too_late(&self, fact: &Fact<'a>, place: usize) -> Violation {
        let what = format!(
            "{} saw fence {}, which had already ended",
            fact.by.process, self.lock.holds[place].fence
        );
        violation(what, &[self.led_by[state_of(place) + 1], Some(fact.by)])
    }
}

fn state_of(place: usize) -> usize {
    2 * place + 1
}

fn violation(what: String, operations: &[Option<&Operation>]) -> Violation {
    let operations: Vec<_> = operations.iter().copied().flatten().collect();
    Violation::new(Check::Linearizable, what, &operations)
}

#[cfg(test)]
mod tests {
    use crate::checks::story::Story;
    use crate::verdict::Check::Linearizable;

    #[test]
    fn a_stale_read_is_found() {
        let mut story = Story::default();
        story.acquires("a", 1..5, 100).granted(1);
        story.releases("a", 10..15).released(1);
        story.acquires("b", 20..25, 100).granted(2);
        story.reads(30..40).sees(&[("a", 1)], &[]);
        story.assert_found(Linearizable, "which had already ended");
    }

    #[test]
    fn a_grant_that_a_read_shows_before_it_was_asked_for_is_found() {
        let mut story = Story::default();
        story.reads(1..5).sees(&[("a", 1)], &[]);
        story.acquires("a", 10..15, 1_000).granted(1);
        story.assert_found(Linearizable, "before any client had requested it");
    }

    #[test]
    fn responses_that_are_consistent_in_pairs_but_not_together_are_found() {
        // Two reads show fence 2 as held, so the lock cannot have been free for a read between them.
        let mut story = Story::default();
        story.waits("b", 0..1_200, 100, 5_000).granted(2);
        story.acquires("a", 1..5, 1_000).granted(1);
        story.reads(990..1_010).sees(&[("b", 2)], &[]);
        story.reads(1_020..1_025).sees(&[("b", 2)], &[]);
        story.assert_clean();
        story.reads(1_012..1_015).sees(&[], &[]);
        story.assert_found(Linearizable, "fence 2");
    }

    #[test]
    fn a_read_may_see_any_state_that_was_there_during_its_call() {
        let mut story = Story::default();
        story.acquires("a", 1..5, 1_000).granted(1);
        story.reads(6..100).sees(&[("a", 1)], &[]);
        story.reads(7..100).sees(&[], &[]);
        story.reads(8..100).sees(&[("b", 2)], &[]);
        story.releases("a", 20..90).released(1);
        story.acquires("b", 30..80, 1_000).granted(2);
        story.assert_clean();
    }

    #[test]
    fn a_call_without_a_response_may_take_effect_much_later() {
        let mut story = Story::default();
        story.acquires("a", 1..5, 100).unknown();
        story.reads(200..205).sees(&[], &[]);
        story.reads(300..305).sees(&[("a", 1)], &[]);
        story.releases("a", 310..320).unknown();
        story.reads(330..335).sees(&[("a", 1)], &[]);
        story.reads(340..345).sees(&[], &[]);
        story.assert_clean();
    }
}

#[cfg(test)]
mod against_trying_everything {
    use proptest::prelude::*;

    use super::check;
    use crate::checks::story::Story;
    use crate::holds::{Fact, Lock, Observed, Others};
    use crate::lease::Clock;

    /// Whether any timing of the transitions explains all facts.
    fn is_possible(lock: &Lock<'_>, moments: &[u64], moves: &mut Vec<u64>) -> bool {
        let next = moves.len();
        if next == 2 * lock.holds.len() {
            return lock.facts.iter().all(|fact| is_met(fact, moves));
        }
        // The last transitions may never happen.
        if lock.facts.iter().all(|fact| is_met(fact, moves)) {
            return true;
        }
        let hold = &lock.holds[next / 2];
        let earliest = if next.is_multiple_of(2) { hold.asked } else { hold.sure_until.at };
        let earliest = earliest.max(moves.last().copied().unwrap_or(0));
        moments.iter().filter(|moment| **moment >= earliest).any(|moment| {
            moves.push(*moment);
            let found = is_possible(lock, moments, moves);
            moves.pop();
            found
        })
    }

    /// Whether the lock was in the fact's state at some moment of its call.
    fn is_met(fact: &Fact<'_>, moves: &[u64]) -> bool {
        let first = moves.iter().filter(|moment| **moment < fact.by.invoked).count();
        let last = moves.iter().filter(|moment| **moment <= fact.by.completed).count();
        (first..=last).any(|state| match fact.what {
            Observed::Held(place) => state == 2 * place + 1,
            Observed::Free => state.is_multiple_of(2),
            Observed::NotHeld(place) => state != 2 * place + 1,
            Observed::Ended(place) => state > 2 * place + 1,
        })
    }

    #[derive(Clone, Debug)]
    struct Read {
        from: u64,
        span: u64,
        what: u8,
    }

    fn reads() -> impl Strategy<Value = Vec<Read>> {
        let read = (0..40_u64, 0..15_u64, 0..9_u8).prop_map(|(from, span, what)| Read { from, span, what });
        prop::collection::vec(read, 1..7)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]
        #[test]
        fn the_linearizability_check_matches_an_exhaustive_search(reads in reads()) {
            let mut story = Story::default();
            for Read { from, span, what } in reads {
                let during = from..from + span;
                match what {
                    0..3 => story.reads(during).sees(&[("x", u64::from(what) + 1)], &[]),
                    3..5 => story.reads(during).sees(&[], &[]),
                    5 | 6 => story.waits("a", during, 110, 100).granted(2),
                    7 => story.releases("a", during).released(2),
                    _ => story.renews("a", during).refused("not_holder"),
                }
            }
            let history = story.history();
            let lock = Lock::new(history.operations.iter().collect(), &Others::default(), Clock::new(0));
            let calls = history.operations.iter().flat_map(|call| [call.invoked, call.completed]);
            let mut moments: Vec<u64> =
                calls.chain(lock.holds.iter().map(|hold| hold.sure_until.at)).collect();
            moments.sort_unstable();
            moments.dedup();
            let expected = is_possible(&lock, &moments, &mut Vec::new());
            prop_assert_eq!(check(&lock).is_empty(), expected);
        }
    }
}
