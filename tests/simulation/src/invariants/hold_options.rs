//! Hold options take effect: no grant during a delay, no second run within a period, and no release before the minimum
//! hold. `expiry_bound` checks the maximum hold.

use std::collections::BTreeMap;

use holdfast_core::{AttemptKey, Cause, Event, EventKind, LockName, Op, Rejection};

use super::Violation;
use super::attempts::Asked;
use super::releasing::Releasing;
use crate::coverage::saw;
use crate::journal::{Entry, Journal};

const NAME: &str = "delays, periods and minimum holds are kept";

/// The ends of delays, in cluster time.
#[derive(Debug, Default)]
pub(super) struct Delays(BTreeMap<LockName, u64>);

impl Delays {
    pub(super) fn is_running(&self, lock: &LockName, now_ms: u64) -> bool {
        self.0.get(lock).is_some_and(|until_ms| now_ms < *until_ms)
    }

    /// A lost hold starts the delay that it requested.
    pub(super) fn take(&mut self, entry: &Entry, event: &Event, asked: &Asked<'_>) {
        let EventKind::Ended { cause: Cause::Expired | Cause::SessionExpired | Cause::Forced, .. } =
            event.what
        else {
            return;
        };
        let until_ms = entry.cluster_ms + asked.options_of(&event.key).delay_ms();
        let known = self.0.entry(event.lock.clone()).or_default();
        *known = until_ms.max(*known);
    }
}

pub(crate) fn check(journal: &Journal) -> Vec<Violation> {
    let mut model = Model { asked: Asked::of(journal), ..Model::default() };
    for entry in journal.entries.values() {
        for event in &entry.events {
            model.take(entry, event);
        }
        for (key, is_done) in model.releasing.begin(entry) {
            if is_done {
                model.note_done(&key);
            }
        }
        model.releasing.end(entry);
        model.check_refusals(entry);
    }
    model.violations
}

#[derive(Default)]
struct Model<'a> {
    asked: Asked<'a>,
    delays: Delays,
    /// Where and when the last hold of each attempt began.
    begun: BTreeMap<AttemptKey, (LockName, u64)>,
    releasing: Releasing,
    /// The ends of the periods of runs that were completed.
    done: BTreeMap<LockName, u64>,
    violations: Vec<Violation>,
}

impl Model<'_> {
    fn found(&mut self, entry: &Entry, what: String) {
        self.violations.push(Violation::new(NAME, format!("entry {}: {what}", entry.index)));
    }

    fn take(&mut self, entry: &Entry, event: &Event) {
        let (lock, key, now_ms) = (event.lock.as_str(), event.key, entry.cluster_ms);
        match event.what {
            EventKind::Acquired { .. } => {
                if self.delays.is_running(&event.lock, now_ms) {
                    self.found(entry, format!("{lock} is granted to {key:?} during a delay"));
                }
                let is_run = self.asked.options_of(&key).period_ms().is_some();
                if is_run && self.done.get(&event.lock).is_some_and(|until_ms| now_ms < *until_ms) {
                    self.found(entry, format!("{key:?} gets {lock} for a run that was done already"));
                }
                self.begun.insert(key, (event.lock.clone(), now_ms));
            }
            EventKind::Ended { cause, .. } => {
                self.delays.take(entry, event, &self.asked);
                if completes(entry, event, cause) && !self.releasing.has(&key) {
                    self.note_done(&key);
                }
                let least_ms = self.asked.options_of(&key).min_hold_ms();
                // The hold is kept, because the entry's outcomes are checked afterwards.
                if let Some((_, begun_ms)) = self.begun.get(&key)
                    && cause == Cause::Released
                    && now_ms < begun_ms + least_ms
                {
                    let held_ms = now_ms - begun_ms;
                    self.found(entry, format!("{lock} is let go after {held_ms} ms, and not {least_ms}"));
                }
                if self.releasing.has(&key) {
                    saw("a minimum hold outlasted its release");
                    if !matches!(cause, Cause::Released | Cause::Forced) {
                        self.found(entry, format!("{key:?} gave {lock} back, and loses it: {cause:?}"));
                    }
                }
            }
            EventKind::Queued if self.delays.is_running(&event.lock, now_ms) => {
                saw("a delay blocked the waiters of a free lock");
            }
            EventKind::Queued | EventKind::Left(_) | EventKind::Changed { .. } => {}
        }
    }

    /// A completed run excludes others for one period from its start.
    fn note_done(&mut self, key: &AttemptKey) {
        let begun = self.begun.get(key).cloned();
        if let Some(((lock, begun_ms), period_ms)) = begun.zip(self.asked.options_of(key).period_ms()) {
            let until_ms = self.done.entry(lock).or_default();
            *until_ms = (begun_ms + period_ms).max(*until_ms);
        }
    }

    /// A refusal for a delay or a completed run must be justified.
    fn check_refusals(&mut self, entry: &Entry) {
        for (op, outcome) in entry.ops.iter().zip(&entry.outcomes) {
            let Op::AcquireWithOptions(on) = op else { continue };
            let lock = &on.acquire.lock;
            match outcome {
                Err(Rejection::Delayed { delay_ms, .. }) => {
                    saw("an attempt was refused during a delay");
                    if *delay_ms == 0 || !self.delays.is_running(lock, entry.cluster_ms + delay_ms - 1) {
                        self.found(entry, format!("there is no such delay at {}: {op:?}", lock.as_str()));
                    }
                }
                Err(Rejection::AlreadyDone { next_in_ms, .. }) => {
                    saw("a run was done already");
                    let until_ms = entry.cluster_ms + next_in_ms;
                    if self.done.get(lock).is_none_or(|done_ms| *done_ms < until_ms) {
                        self.found(entry, format!("there is no such run at {}: {op:?}", lock.as_str()));
                    }
                }
                _ => {}
            }
        }
    }
}

/// Whether a hold ends because its holder says that it is done.
fn completes(entry: &Entry, event: &Event, cause: Cause) -> bool {
    let says_so = |op: &Op| matches!(op, Op::ReleaseDone { key, .. } if *key == event.key);
    cause == Cause::Released && entry.ops.iter().any(says_so)
}

#[cfg(test)]
mod tests {
    use holdfast_core::{Answer, HoldOptions};

    use super::super::sample::{
        Asked, Row, acquire_with_options, acquired, ended, journal, release, release_done,
        release_done_early, release_early,
    };
    use super::*;

    /// The first attempt holds and the second asks, both with these options.
    fn found(delay_ms: u64, period_ms: Option<u64>, rows: Vec<Row>) -> String {
        found_on(HoldOptions::new(delay_ms, 0, None, period_ms).unwrap(), rows)
    }

    fn found_on(options: HoldOptions, rows: Vec<Row>) -> String {
        let asked: Vec<Asked> =
            [1, 2].map(|number| (acquire_with_options(number, options), Ok(Answer::Done))).into();
        let begun = (0, asked, vec![acquired(1, 1, false)]);
        let journal = journal(std::iter::once(begun).chain(rows).collect());
        check(&journal).into_iter().map(|violation| violation.what).collect()
    }

    fn granted(at_ms: u64) -> Row {
        (at_ms, vec![], vec![acquired(2, 2, true)])
    }

    #[test]
    fn a_grant_during_a_delay_is_found() {
        for cause in [Cause::Expired, Cause::SessionExpired, Cause::Forced] {
            let lost = (1_000, vec![], vec![ended(1, 1, cause)]);
            assert_eq!(found(500, None, vec![lost.clone(), granted(1_500)]), "");
            assert!(found(500, None, vec![lost, granted(1_499)]).contains("during a delay"), "{cause:?}");
        }
        let released = (1_000, vec![], vec![ended(1, 1, Cause::Released)]);
        assert_eq!(found(500, None, vec![released, granted(1_000)]), "");
    }

    #[test]
    fn a_run_that_is_made_again_within_its_period_is_found() {
        let done = (1_000, vec![release_done(1)], vec![ended(1, 1, Cause::Released)]);
        assert_eq!(found(0, Some(3_000), vec![done.clone(), granted(3_000)]), "");
        assert!(found(0, Some(3_000), vec![done, granted(2_999)]).contains("was done already"));
        let failed = (1_000, vec![], vec![ended(1, 1, Cause::Released)]);
        assert_eq!(found(0, Some(3_000), vec![failed, granted(1_000)]), "");
    }

    #[test]
    fn a_release_within_the_minimum_hold_is_found() {
        let found = |row: Row| found_on(HoldOptions::new(0, 500, None, None).unwrap(), vec![row]);
        let let_go =
            |at_ms| (at_ms, vec![(release(1), Ok(Answer::Done))], vec![ended(1, 1, Cause::Released)]);
        assert_eq!(found(let_go(500)), "");
        assert!(found(let_go(499)).contains("is let go after 499 ms, and not 500"));
        assert_eq!(found((499, vec![], vec![ended(1, 1, Cause::Expired)])), "");
    }

    #[test]
    fn a_releasing_hold_cannot_be_lost() {
        let found = |cause| {
            let early = (100, vec![release_early(1, 400)], vec![]);
            let over = (500, vec![], vec![ended(1, 1, cause)]);
            found_on(HoldOptions::new(0, 500, None, None).unwrap(), vec![early, over])
        };
        assert_eq!(found(Cause::Released), "");
        assert_eq!(found(Cause::Forced), "");
        assert!(found(Cause::Expired).contains("loses it: Expired"));
    }

    /// The first release decides whether the run is completed.
    #[test]
    fn a_run_whose_hold_goes_on_after_it_was_done_counts_as_done() {
        let rows = |early| {
            let over = vec![ended(1, 1, Cause::Released)];
            vec![(100, vec![early], vec![]), (500, vec![release_done_early(1, 1)], over), granted(2_999)]
        };
        let found = |early| found_on(HoldOptions::new(0, 500, None, Some(3_000)).unwrap(), rows(early));
        assert!(found(release_done_early(1, 400)).contains("was done already"));
        assert_eq!(found(release_early(1, 400)), "");
        // An operator ends the hold right behind it.
        let forced = (100, vec![release_done_early(1, 400)], vec![ended(1, 1, Cause::Forced)]);
        let rows = vec![forced, granted(2_999)];
        let found = found_on(HoldOptions::new(0, 500, None, Some(3_000)).unwrap(), rows);
        assert!(found.contains("was done already"), "{found}");
    }

    #[test]
    fn a_run_that_is_made_up_is_found() {
        let options = HoldOptions::new(0, 0, None, Some(3_000)).unwrap();
        let done = Rejection::AlreadyDone {
            owner: holdfast_core::Owner::default(),
            fence: holdfast_core::Fence(1),
            next_in_ms: 5,
            done_ms_ago: 5,
        };
        let refused = (10, vec![(acquire_with_options(3, options), Err(done))], vec![]);
        assert!(found(0, Some(3_000), vec![refused]).contains("no such run"));
    }
}
