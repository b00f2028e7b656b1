//! A forced end affects only the named hold or the named owner's waits, and is final.

use std::collections::BTreeSet;

use holdfast_core::{Cause, CommandOutput, Event, EventKind, LockName, Op, Outcome};

use super::Violation;
use super::attempts::Asked;
use crate::coverage::saw;
use crate::history::{Action, CallRecord, CallResult, name};
use crate::journal::{Entry, Journal};

const NAME: &str = "what an operator ends is over, and nothing else";

pub(crate) fn check(journal: &Journal, lines: &[CallRecord]) -> Vec<Violation> {
    let mut model = Model { asked: Asked::of(journal), ..Model::default() };
    for entry in journal.entries.values() {
        model.check_responses(entry);
        for event in &entry.events {
            model.take(entry, event);
        }
        model.check_forces(entry);
    }
    let is_lost = |line: &&CallRecord| match line.action {
        Action::ForceRelease(fence) => {
            line.result == CallResult::Forced && !model.over.contains(&(name(line.lock), fence))
        }
        _ => false,
    };
    let lost = lines.iter().filter(is_lost);
    model.violations.extend(
        lost.map(|line| Violation::new(NAME, format!("a force is lost: {line:?}")).at(line.returned)),
    );
    model.violations
}

#[derive(Default)]
struct Model<'a> {
    asked: Asked<'a>,
    /// Holds that were ended by force.
    over: BTreeSet<(LockName, u64)>,
    violations: Vec<Violation>,
}

impl Model<'_> {
    fn found(&mut self, entry: &Entry, what: String) {
        self.violations.push(Violation::in_entry(NAME, entry, what));
    }

    /// No response confirms a hold that an earlier entry ended by force.
    fn check_responses(&mut self, entry: &Entry) {
        for (op, outcome) in entry.ops.iter().zip(&entry.outcomes) {
            let granted: Vec<(&LockName, u64)> = match (op, outcome) {
                (_, Ok(CommandOutput::GrantedMany(grant))) => {
                    grant.fences.iter().map(|(lock, fence)| (lock, fence.0)).collect()
                }
                (Op::Renew { lock, .. } | Op::Proclaim { lock, .. }, Ok(CommandOutput::Granted(grant))) => {
                    vec![(lock, grant.fence.0)]
                }
                (
                    Op::Acquire(acquire) | Op::AcquireShare(acquire, _) | Op::AcquireInSession(acquire, ..),
                    Ok(CommandOutput::Granted(grant)),
                ) => {
                    vec![(&acquire.lock, grant.fence.0)]
                }
                (
                    Op::AcquireWithOptions(on) | Op::Campaign(on) | Op::AcquireRun(on, _),
                    Ok(CommandOutput::Granted(grant)),
                ) => {
                    vec![(&on.acquire.lock, grant.fence.0)]
                }
                _ => continue,
            };
            for (lock, fence) in granted {
                if self.over.contains(&(lock.clone(), fence)) {
                    let lock = lock.as_str();
                    self.found(
                        entry,
                        format!("fence {fence} of {lock} was ended by force, and is told: {op:?}"),
                    );
                }
            }
        }
    }

    fn take(&mut self, entry: &Entry, event: &Event) {
        let lock = event.lock.as_str();
        let is_forced = event.cause() == Some(Cause::Forced);
        if is_forced != event.by.is_some() {
            self.found(entry, format!("{:?} of {lock} says that it was done by {:?}", event.what, event.by));
        }
        if let Some(fence) = event.fence()
            && self.over.contains(&(event.lock.clone(), fence.0))
        {
            self.found(entry, format!("fence {fence} of {lock} was ended by force: {:?}", event.what));
        }
        if !is_forced {
            return;
        }
        if !self.is_named(entry, event) {
            self.found(entry, format!("nobody has named what is ended by force: {event:?}"));
        }
        match event.what {
            EventKind::Ended { fence, .. } => {
                saw("a hold ended by force");
                self.over.insert((event.lock.clone(), fence.0));
            }
            _ => saw("a wait ended by force"),
        }
    }

    /// Removing one part of a multi-lock wait cancels the whole wait.
    fn is_named(&self, entry: &Entry, event: &Event) -> bool {
        let whole = self.asked.whole_of(&event.key);
        let is_it = |op: &Op, event: &Event| match (op, &event.what) {
            (Op::ForceRelease { lock, fence, .. }, EventKind::Ended { fence: ended, .. }) => {
                *lock == event.lock && fence == ended
            }
            (Op::ForceLeave { lock, owner, .. }, EventKind::Left(_)) => {
                *lock == event.lock && *owner == event.owner
            }
            _ => false,
        };
        let same = entry.events.iter().filter(|other| {
            let is_part = whole.is_some() && self.asked.whole_of(&other.key) == whole;
            other.key == event.key || is_part && matches!(event.what, EventKind::Left(_))
        });
        let mut same = same.filter(|other| other.cause() == Some(Cause::Forced));
        same.any(|other| entry.ops.iter().any(|op| is_it(op, other)))
    }

    /// After a successful force, the targeted hold or waits must be gone.
    fn check_forces(&mut self, entry: &Entry) {
        for (op, outcome) in entry.ops.iter().zip(&entry.outcomes) {
            match (op, outcome) {
                (Op::ForceRelease { lock, fence, .. }, Ok(_))
                    if !self.over.contains(&(lock.clone(), fence.0)) =>
                {
                    let lock = lock.as_str();
                    self.found(entry, format!("fence {fence} of {lock} is said to be ended, and is not"));
                }
                (Op::ForceRelease { .. }, Err(_)) => saw("a force that came too late was refused"),
                (Op::ForceLeave { lock, owner, .. }, Ok(CommandOutput::Left { count })) => {
                    let is_it = |event: &&Event| {
                        event.what == EventKind::Left(Cause::Forced)
                            && (&event.lock, &event.owner) == (lock, owner)
                    };
                    let left = entry.events.iter().filter(is_it).count() as u64;
                    if left != *count && forces_of_owners(&entry.ops, &entry.outcomes) < 2 {
                        let lock = lock.as_str();
                        self.found(entry, format!("{count} are said to leave {lock}, and {left} do"));
                    }
                }
                _ => {}
            }
        }
    }
}

/// Several forced ends within one entry cannot be told apart.
fn forces_of_owners(ops: &[Op], outcomes: &[Outcome]) -> usize {
    let done = ops.iter().zip(outcomes).filter(|(_, outcome)| outcome.is_ok());
    done.filter(|(op, _)| matches!(op, Op::ForceLeave { .. })).count()
}

#[cfg(test)]
mod tests {
    use holdfast_core::{CommandOutput, Fence, Intervention, Owner, Reason};

    use super::super::sample::{
        Asked, Row, acquire, acquired, done_by, ended, journal, left, proclaim, queued,
    };
    use super::*;

    fn by() -> Intervention {
        Intervention { by: Owner::new("olga").unwrap(), reason: Reason::new("in the way").unwrap() }
    }

    fn force(fence: u64) -> Asked {
        let lock = LockName::new("db").unwrap();
        (
            Op::ForceRelease { lock, fence: Fence(fence), by: by() },
            Ok(CommandOutput::Released { fence: Some(Fence(fence)) }),
        )
    }

    fn take_out(owner: &str, count: u64) -> Asked {
        let lock = LockName::new("db").unwrap();
        (
            Op::ForceLeave { lock, owner: Owner::new(owner).unwrap(), by: by() },
            Ok(CommandOutput::Left { count }),
        )
    }

    fn found(rows: Vec<Row>) -> String {
        let begun = (
            0,
            vec![(acquire(1, 1, 1_000, 0), Ok(CommandOutput::Done))],
            vec![acquired(1, 1, false), queued(2)],
        );
        let journal = journal(std::iter::once(begun).chain(rows).collect());
        check(&journal, &[]).into_iter().map(|violation| violation.what).collect()
    }

    fn end() -> Event {
        done_by(by(), ended(1, 1, Cause::Forced))
    }

    fn leaving() -> Event {
        done_by(by(), left(2, Cause::Forced))
    }

    #[test]
    fn a_force_ends_the_named_hold_or_wait() {
        assert_eq!(found(vec![(5, vec![force(1)], vec![end()]), (6, vec![force(1)], vec![])]), "");
        assert_eq!(found(vec![(5, vec![take_out(Owner::ANONYMOUS, 1)], vec![leaving()])]), "");
    }

    #[test]
    fn an_unrequested_force_and_a_force_without_effect_are_found() {
        assert!(found(vec![(5, vec![force(7)], vec![end()])]).contains("nobody has named"));
        assert!(found(vec![(5, vec![force(1)], vec![])]).contains("is said to be ended"));
        assert!(found(vec![(5, vec![take_out("x", 1)], vec![leaving()])]).contains("nobody has named"));
        assert!(
            found(vec![(5, vec![take_out(Owner::ANONYMOUS, 2)], vec![leaving()])]).contains("2 are said")
        );
        assert!(found(vec![(5, vec![force(1)], vec![ended(1, 1, Cause::Forced)])]).contains("done by None"));
    }

    #[test]
    fn a_hold_that_continues_after_a_force_release_is_found() {
        let forced = (5, vec![force(1)], vec![end()]);
        assert!(
            found(vec![forced.clone(), (6, vec![proclaim(1, "a", "a")], vec![])]).contains("and is told")
        );
        assert!(
            found(vec![forced, (9, vec![], vec![ended(1, 1, Cause::Expired)])])
                .contains("was ended by force")
        );
    }
}
