//! Answers agree with the journal: acknowledged calls were applied, calls reported as not done were not, and a repeated
//! call has one effect.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::{AttemptKey, Cause, EventKind, Op, Outcome};

use super::Violation;
use super::attempts::{Asked, wanted};
use crate::coverage::saw;
use crate::executor::Nanos;
use crate::history::{Action, CallRecord, CallResult, name};
use crate::journal::Journal;

const NAME: &str = "what was told agrees with what was applied";

/// What was applied for one attempt.
#[derive(Debug, Default)]
struct Applied {
    /// The kinds of operations applied to the attempt.
    kinds: BTreeSet<Kind>,
    /// Fences of its grants that were not taken back.
    fences: BTreeSet<u64>,
    /// How many of them were abandoned: after each, the token may acquire again.
    abandoned: usize,
}

/// `doubled` has the times of duplicated calls between nodes. A duplicate may succeed after the original was reported
/// as not done.
pub(crate) fn check(journal: &Journal, lines: &[CallRecord], doubled: &[Nanos]) -> Vec<Violation> {
    let applied = applied(journal);
    let nothing = Applied::default();
    let mut violations = Vec::new();
    for (key, applied) in &applied {
        if applied.fences.len() > 1 + applied.abandoned {
            violations.push(Violation::new(NAME, format!("{key:?} was granted twice: {:?}", applied.fences)));
        }
    }
    for ((key, kind), lines) in by_call(lines) {
        let applied = applied.get(&key).unwrap_or(&nothing);
        let is_there = applied.kinds.contains(&kind);
        let is_doubled =
            |line: &&CallRecord| doubled.iter().any(|at| (line.invoked..=line.returned).contains(at));
        if is_there && lines.iter().all(|line| line.result == CallResult::NotDone && !is_doubled(line)) {
            let what = format!("{kind:?} of {key:?} was done, although its client was told that it was not");
            violations.push(Violation::new(NAME, what));
        }
        for line in lines {
            match line.result {
                CallResult::Granted(fence, ..) if !applied.fences.contains(&fence) => {
                    let what = format!("fence {fence} was told to {key:?} and is not in the log: {line:?}");
                    violations.push(Violation::new(NAME, what).at(line.returned));
                }
                CallResult::Released(_) | CallResult::Releasing(_) if !is_there => {
                    violations
                        .push(Violation::new(NAME, format!("a release is lost: {line:?}")).at(line.returned));
                }
                CallResult::Unknown if is_there => saw("an unknown outcome that had been applied"),
                CallResult::Unknown => saw("an unknown outcome that had not been applied"),
                _ => {}
            }
        }
    }
    let is_lost = |line: &&CallRecord| line.result == CallResult::LimitSet && !is_limit_set(journal, line);
    let lost = lines.iter().filter(is_lost);
    violations.extend(
        lost.map(|line| Violation::new(NAME, format!("a limit is lost: {line:?}")).at(line.returned)),
    );
    violations
}

fn is_limit_set(journal: &Journal, line: &CallRecord) -> bool {
    let is_it = |(op, outcome): (&Op, &Outcome)| match op {
        Op::SetLimit { lock, limit } => {
            outcome.is_ok() && *lock == name(line.lock) && line.action == Action::SetLimit(limit.get())
        }
        _ => false,
    };
    journal.entries.values().any(|entry| entry.ops.iter().zip(&entry.outcomes).any(is_it))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Acquire,
    Renew,
    Release,
    Proclaim,
    HandOver,
    RenewSession,
    EndSession,
}

fn by_call(lines: &[CallRecord]) -> BTreeMap<(AttemptKey, Kind), Vec<&CallRecord>> {
    let mut calls: BTreeMap<_, Vec<&CallRecord>> = BTreeMap::new();
    for line in lines {
        let kind = match line.action {
            Action::Acquire { .. } => Kind::Acquire,
            Action::Renew => Kind::Renew,
            Action::Release => Kind::Release,
            Action::Proclaim => Kind::Proclaim,
            Action::HandOver => Kind::HandOver,
            Action::RenewSession => Kind::RenewSession,
            Action::EndSession => Kind::EndSession,
            Action::Read | Action::SetLimit(_) | Action::ForceRelease(_) | Action::ForceLeave => continue,
        };
        calls.entry((line.attempt, kind)).or_default().push(line);
    }
    calls
}

fn applied(journal: &Journal) -> BTreeMap<AttemptKey, Applied> {
    let asked = Asked::of(journal);
    let mut applied: BTreeMap<AttemptKey, Applied> = BTreeMap::new();
    for entry in journal.entries.values() {
        for op in &entry.ops {
            for (key, kind) in concerned(op, &asked) {
                applied.entry(key).or_default().kinds.insert(kind);
            }
        }
        for event in &entry.events {
            match event.what {
                EventKind::Acquired { fence, .. } => {
                    applied.entry(event.key).or_default().fences.insert(fence.0);
                }
                EventKind::Ended { fence, cause: Cause::Unclaimed, .. } => {
                    applied.entry(event.key).or_default().fences.remove(&fence.0);
                }
                EventKind::Ended { cause: Cause::Abandoned, .. } => {
                    applied.entry(event.key).or_default().abandoned += 1;
                }
                EventKind::Ended { .. }
                | EventKind::Queued
                | EventKind::Left(_)
                | EventKind::Changed { .. } => {}
            }
        }
    }
    applied
}

/// The single-lock attempts that an operation affects, and how.
fn concerned(op: &Op, asked: &Asked<'_>) -> Vec<(AttemptKey, Kind)> {
    let all = |keys: Vec<AttemptKey>, kind| keys.into_iter().map(|key| (key, kind)).collect();
    match op {
        Op::Acquire(_)
        | Op::AcquireShare(..)
        | Op::AcquireInSession(..)
        | Op::AcquireWithOptions(_)
        | Op::Campaign(_)
        | Op::AcquireRun(..)
        | Op::AcquireMany(_) => {
            all(wanted(op).map(|wanted| wanted.key).collect(), Kind::Acquire)
        }
        Op::Renew { key, .. } => vec![(*key, Kind::Renew)],
        Op::Release { key, .. } | Op::ReleaseDone { key, .. } => vec![(*key, Kind::Release)],
        Op::Proclaim { key, .. } => vec![(*key, Kind::Proclaim)],
        Op::HandOver { key, .. } => vec![(*key, Kind::HandOver)],
        Op::RenewMany { key, named, .. } => all(asked.parts(key, named.as_ref()), Kind::Renew),
        Op::ReleaseMany { key, named } => all(asked.parts(key, named.as_ref()), Kind::Release),
        Op::EndSession(session) => all(asked.kept_by(session.id), Kind::EndSession),
        Op::OpenSession { .. }
        // A session renewal is recorded only for the holds that the client knew of, not as a call of its own.
        | Op::RenewSession(_)
        | Op::Abandon { .. }
        | Op::Unclaim { .. }
        | Op::NodeHeartbeat { .. }
        | Op::Register { .. }
        | Op::InitClusterId { .. }
        | Op::SetLimit { .. }
        | Op::ForceRelease { .. }
        | Op::ForceLeave { .. }
        | Op::RecordWallClock { .. }
        | Op::AdvanceFences { .. }
        | Op::SetAccess { .. }
        | Op::ForceEndSession { .. }
        | Op::CountRefusals(_)
        | Op::SetPrefixes { .. }
        | Op::AsCaller { .. }
        | Op::Transact(_) | Op::TransactWithQuota { .. } | Op::SetEpoch { .. }
        | Op::ChangeUpstream(_)
        | Op::NoteTraffic(_)
        | Op::NoteReach(_)
        | Op::ClearRun { .. }
        | Op::Unreserve(_)
        | Op::RaiseVersion { .. } => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use holdfast_core::{CommandOutput, Limit, Owner, Share};

    use super::super::sample::{acquire, acquired, ended, journal, key, release};
    use super::*;

    fn line(number: u8, action: Action, result: CallResult) -> CallRecord {
        CallRecord {
            client: 1,
            node: 1,
            lock: 0,
            attempt: key(number),
            owner: Owner::default(),
            session: None,
            share: Share::Exclusive,
            action,
            ttl_ms: 1_000,
            options: holdfast_core::HoldOptions::default(),
            invoked: 1,
            returned: 2,
            result,
        }
    }

    const ACQUIRE: Action = Action::Acquire { wait_ms: 0 };

    fn one_grant() -> Journal {
        journal(vec![(
            0,
            vec![(acquire(1, 1, 1_000, 0), Ok(CommandOutput::Done))],
            vec![acquired(1, 5, false)],
        )])
    }

    #[test]
    fn a_grant_that_is_in_no_log_is_found() {
        assert_eq!(
            check(
                &one_grant(),
                &[line(1, ACQUIRE, CallResult::Granted(5, 1_000, holdfast_core::Slots::NONE))],
                &[]
            ),
            []
        );
        let found = check(
            &one_grant(),
            &[line(1, ACQUIRE, CallResult::Granted(6, 1_000, holdfast_core::Slots::NONE))],
            &[],
        );
        assert!(found[0].what.contains("is not in the log"), "{found:?}");
    }

    #[test]
    fn an_applied_command_reported_as_not_done_is_found() {
        let unknown = [line(1, ACQUIRE, CallResult::NotDone), line(1, ACQUIRE, CallResult::Unknown)];
        assert_eq!(check(&one_grant(), &unknown, &[]), []);
        let found = check(&one_grant(), &[line(1, ACQUIRE, CallResult::NotDone)], &[]);
        assert!(found[0].what.contains("was told that it was not"), "{found:?}");
    }

    #[test]
    fn a_lost_release_is_found() {
        let found = check(&one_grant(), &[line(1, Action::Release, CallResult::Released(Some(5)))], &[]);
        assert!(found[0].what.contains("a release is lost"), "{found:?}");
        let mut journal = one_grant();
        journal.entries.get_mut(&1).unwrap().ops.push(release(1));
        assert_eq!(check(&journal, &[line(1, Action::Release, CallResult::Released(Some(5)))], &[]), []);
    }

    #[test]
    fn a_limit_that_was_set_and_is_in_no_log_is_found() {
        let set = |limit| line(0, Action::SetLimit(limit), CallResult::LimitSet);
        let (lock, limit) = (name(0), Limit::new(3).unwrap());
        let journal =
            journal(vec![(0, vec![(Op::SetLimit { lock, limit }, Ok(CommandOutput::Done))], vec![])]);
        assert_eq!(check(&journal, &[set(3)], &[]), []);
        assert!(check(&journal, &[set(4)], &[])[0].what.contains("a limit is lost"));
    }

    #[test]
    fn a_second_grant_of_one_attempt_is_found_unless_the_first_was_taken_back() {
        let again = |cause| {
            journal(vec![
                (0, vec![], vec![acquired(1, 5, true)]),
                (1, vec![], vec![ended(1, 5, cause), acquired(1, 6, true)]),
            ])
        };
        assert_eq!(check(&again(Cause::Unclaimed), &[], &[]), []);
        assert!(check(&again(Cause::Released), &[], &[])[0].what.contains("granted twice"));
    }
}
