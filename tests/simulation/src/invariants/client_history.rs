//! Runs the checks of `holdfast check` on the clients' history.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_core::{HolderSummary, Rejection, Share, Slots};
use holdfast_history::format::{Complete, Entry, Header, Invoke, Mark};
use holdfast_history::{Code, History, Holder, Mode, Outcome, Refusal, Request, Success};

use super::Violation;
use crate::executor::Nanos;
use crate::history::{Action, CallRecord, CallResult, is_part, label, name};

/// The history uses true time. The nodes' clocks drift from it by at most 2.5 %.
const CLOCK_ERROR_PPM: u32 = 26_000;

pub(crate) fn check(lines: &[CallRecord], doubled: &[Nanos]) -> Vec<Violation> {
    let history = match History::new(header(), entries(lines, doubled)) {
        Ok(history) => history,
        Err(error) => return vec![Violation::new("the history is well formed", error.to_string())],
    };
    let verdict = holdfast_history::check(&history);
    verdict.violations.iter().map(convert).collect()
}

fn convert(found: &holdfast_history::Violation) -> Violation {
    let times = found.operations.iter().flat_map(|operation| [operation.invoked, operation.completed]);
    let at = times.filter(|at| *at != Nanos::MAX).max();
    Violation { at, ..Violation::new(found.check.promise(), found.what.clone()) }
}

fn header() -> Header {
    Header { clock_error_ppm: CLOCK_ERROR_PPM, ..Header::of_one_clock("simulated") }
}

/// Converts the call records to the checker's history entries, sorted by time.
fn entries(lines: &[CallRecord], doubled: &[Nanos]) -> Vec<Entry> {
    let mut entries = vec![(0, Entry::Fault(Mark { at_ns: 0, text: "faults".into() }))];
    let hand_overs = lines.iter().filter(|line| line.action == Action::HandOver);
    let handed_over: BTreeSet<u64> = hand_overs.map(|line| line.lock).collect();
    // The history format cannot represent the forced removal of a waiter.
    let told = lines.iter().filter(|line| line.action != Action::ForceLeave);
    for (id, line) in (1..).zip(told) {
        let is_doubled = doubled.iter().any(|at| (line.invoked..=line.returned).contains(at));
        entries.push((line.invoked, Entry::Invoke(invoke(id, line, is_doubled))));
        if line.returned < Nanos::MAX {
            let mut outcome = match is_kept_unseen(line, lines) {
                true => Outcome::unknown("the hold may have been ended by force".into()),
                false => outcome(line, is_doubled),
            };
            if let Outcome::Ok(Success::Seen { queue, .. }) = &mut outcome
                && handed_over.contains(&line.lock)
            {
                queue.clear(); // A hand-over bypasses the queue order.
            }
            let complete = Complete { id, at_ns: line.returned, outcome };
            entries.push((line.returned, Entry::Complete(complete)));
        }
    }
    entries.sort_by_key(|(at, _)| *at);
    entries.into_iter().map(|(_, entry)| entry).collect()
}

/// Whether this record is a session renewal or end for a hold that an operator may already have force-released.
/// The call's success then proves nothing about the hold.
fn is_kept_unseen(line: &CallRecord, lines: &[CallRecord]) -> bool {
    let ((Action::RenewSession, CallResult::Granted(fence, ..))
    | (Action::EndSession, CallResult::Released(Some(fence)))) = (&line.action, &line.result)
    else {
        return false;
    };
    let is_force =
        |other: &CallRecord| other.action == Action::ForceRelease(*fence) && other.invoked <= line.returned;
    lines.iter().any(is_force)
}

fn invoke(id: u64, line: &CallRecord, is_doubled: bool) -> Invoke {
    let (process, node) = (format!("c{}", line.client).into(), format!("node-{}", line.node).into());
    Invoke { id, process, at_ns: line.invoked, node, request: request(line, is_doubled) }
}

/// The history format knows only holds. Calls on sessions and hand-overs become renewals and releases.
fn request(line: &CallRecord, is_doubled: bool) -> Request {
    let (lock, attempt): (Arc<str>, Arc<str>) =
        (name(line.lock).as_str().into(), label(&line.attempt).into());
    match line.action {
        Action::Acquire { wait_ms } => {
            let (owner, ttl_ms) = (line.owner.as_str().into(), line.ttl_ms);
            let (mode, limit, permits) = spec(line.share);
            Request::Acquire {
                lock,
                attempt,
                owner,
                ttl_ms,
                wait_ms,
                mode,
                limit,
                permits,
                options: Default::default(),
            }
        }
        Action::Renew | Action::Proclaim | Action::RenewSession => {
            Request::Renew { lock, attempt, ttl_ms: None }
        }
        // A rejection of these counts as a rejected renewal, unless a duplicate succeeds later.
        Action::HandOver | Action::EndSession
            if matches!(line.result, CallResult::Refused(_)) && !is_doubled =>
        {
            Request::Renew { lock, attempt, ttl_ms: None }
        }
        Action::Release | Action::HandOver | Action::EndSession => Request::Release { lock, attempt },
        Action::ForceRelease(fence) => Request::Force { lock, fence },
        Action::Read | Action::ForceLeave => Request::Read { lock },
        Action::SetLimit(limit) => Request::Limit { lock, limit },
    }
}

/// Mode, limit and permits.
fn spec(share: Share) -> (Mode, Option<u32>, Option<u32>) {
    match share {
        Share::Exclusive => (Mode::Exclusive, None, None),
        Share::Shared => (Mode::Shared, None, None),
        Share::Permits(permits) => (Mode::Exclusive, Some(permits.limit()), Some(permits.taken())),
    }
}

fn outcome(line: &CallRecord, is_doubled: bool) -> Outcome {
    let may_be_done_later = match line.action {
        Action::SetLimit(_) | Action::ForceRelease(_) => true, // The duplicate may succeed, whatever the original's outcome.
        Action::HandOver | Action::EndSession => matches!(line.result, CallResult::Refused(_)),
        // A late duplicate queues the attempt again. A node tracks its own retries, but not network duplicates.
        Action::Acquire { wait_ms: 1.. } => {
            matches!(line.result, CallResult::WaitTimeout | CallResult::Refused(_))
        }
        _ => false,
    };
    if is_doubled && may_be_done_later {
        return Outcome::unknown("a copy may be on its way".into());
    }
    match &line.result {
        CallResult::Granted(fence, expires_in_ms, slots) => {
            // A maximum hold can shorten a lease.
            let is_cut = line.options.max_hold_ms().is_some();
            let is_anew = line.session.is_none() && line.action != Action::Proclaim && !is_cut;
            let ttl_ms = if is_anew { line.ttl_ms } else { *expires_in_ms };
            Outcome::Ok(Success::Granted {
                fence: *fence,
                ttl_ms,
                expires_in_ms: *expires_in_ms,
                slots: slots.iter().collect(),
            })
        }
        CallResult::Released(fence) => Outcome::Ok(Success::Released { fence: *fence }),
        CallResult::Seen(holders, queue) => Outcome::Ok(Success::Seen {
            holders: holders
                .iter()
                .map(|(summary, share, slots)| holder_seen(summary, *share, slots))
                .collect(),
            queue: queue.iter().map(|owner| owner.as_str().into()).collect(),
        }),
        CallResult::LimitSet | CallResult::Forced => done(line),
        // The history format treats an early release as a delayed one.
        CallResult::Releasing(_) => Outcome::unknown("the minimum hold is not over".into()),
        // A released hold may remain until its minimum hold ends.
        CallResult::Refused(Rejection::LeaseReleased) if line.options.min_hold_ms() > 0 => {
            code(Code::InvalidArgument)
        }
        CallResult::Refused(Rejection::Of { lock, why }) if *lock == name(line.lock) => refused(why),
        // A rejected multi-lock attempt proves nothing about any one of its locks.
        CallResult::Refused(_) if is_part(&line.attempt) => code(Code::InvalidArgument),
        CallResult::Refused(rejection) => refused(rejection),
        CallResult::WaitTimeout => code(Code::WaitTimeout),
        // A duplicate may succeed after the original was reported as not done.
        CallResult::NotDone if is_doubled => Outcome::unknown("a copy may be on its way".into()),
        CallResult::NotDone => code(Code::NoLeader),
        CallResult::Unknown => Outcome::unknown(String::new()),
    }
}

fn holder(summary: &HolderSummary) -> Holder {
    let HolderSummary { owner, fence, expires_in_ms } = summary;
    let (owner, mode) = (owner.as_str().into(), Mode::Exclusive);
    Holder { owner, fence: fence.0, expires_in_ms: *expires_in_ms, mode, permits: None, slots: Vec::new() }
}

fn holder_seen(summary: &HolderSummary, share: Share, slots: &Slots) -> Holder {
    let (mode, _, permits) = spec(share);
    Holder { mode, permits, slots: slots.iter().collect(), ..holder(summary) }
}

fn done(line: &CallRecord) -> Outcome {
    match line.action {
        Action::SetLimit(limit) => Outcome::Ok(Success::Limited { limit }),
        Action::ForceRelease(fence) => Outcome::Ok(Success::Forced { fence }),
        _ => Outcome::unknown("only a limit can be set, and a hold be ended".into()),
    }
}

fn code(code: Code) -> Outcome {
    Outcome::Refused(code.into())
}

fn refused(rejection: &Rejection) -> Outcome {
    match rejection {
        Rejection::Held { holder: summary, .. } | Rejection::Delayed { holder: summary, .. } => {
            Outcome::Refused(Refusal { holder: summary.as_ref().map(holder), ..Code::Held.into() })
        }
        // These rejections reveal nothing about who holds the lock.
        Rejection::AlreadyDone { .. } | Rejection::QuotaFull { .. } => code(Code::InvalidArgument),
        Rejection::LeaseExpired => code(Code::LeaseExpired),
        Rejection::LeaseReleased | Rejection::HandedOver => code(Code::LeaseReleased),
        Rejection::LeaseForced => code(Code::LeaseForced),
        Rejection::NotHolder => code(Code::NotHolder),
        Rejection::TokenConflict => code(Code::TokenConflict),
        Rejection::QueueFull => code(Code::QueueFull),
        Rejection::LimitConflict { limit } => {
            Outcome::Refused(Refusal { limit: *limit, ..Code::LimitConflict.into() })
        }
        Rejection::NoLimit => code(Code::NoLimit),
        Rejection::Deadlock { .. } => code(Code::Deadlock),
        Rejection::NoSuchCandidate => code(Code::NoSuchCandidate),
        Rejection::SessionExpired => code(Code::SessionExpired),
        Rejection::FencesExhausted
        | Rejection::ForeignStorage
        | Rejection::Of { .. }
        | Rejection::SessionNotFound
        | Rejection::SessionNotYours
        | Rejection::SessionFull
        | Rejection::RevisionConflict { .. }
        | Rejection::PrefixesChanged { .. }
        | Rejection::WrongCluster { .. }
        | Rejection::NoSuchWaiter => Outcome::unknown(rejection.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use holdfast_core::{AttemptKey, Owner, Permits};

    use super::*;
    use crate::executor::MS;

    fn granted(attempt: u8, share: Share, fence: u64, at_ms: u64) -> CallRecord {
        CallRecord {
            client: u64::from(attempt),
            node: 1,
            lock: 0,
            attempt: AttemptKey([attempt; 16]),
            owner: Owner::default(),
            session: None,
            share,
            action: Action::Acquire { wait_ms: 0 },
            ttl_ms: 1_000,
            options: holdfast_core::HoldOptions::default(),
            invoked: at_ms * MS,
            returned: (at_ms + 1) * MS,
            result: CallResult::Granted(fence, 1_000, Slots::NONE),
        }
    }

    #[test]
    fn two_concurrent_exclusive_grants_are_found() {
        let told = |attempt, at_ms| granted(attempt, Share::Exclusive, attempt.into(), at_ms);
        assert_eq!(check(&[told(1, 10), told(2, 1_300)], &[]), []);
        assert!(!check(&[told(1, 10), told(2, 500)], &[]).is_empty());
    }

    /// A released lock stays held until its minimum hold ends, and the holder is not notified of that end.
    #[test]
    fn a_delayed_release_is_no_violation() {
        let options = holdfast_core::HoldOptions::new(0, 600, None, None).unwrap();
        let held = CallRecord { options, ..granted(1, Share::Exclusive, 7, 10) };
        let at = |at_ms: u64, action, result| CallRecord {
            action,
            result,
            invoked: at_ms * MS,
            returned: (at_ms + 1) * MS,
            ..held.clone()
        };
        let summary =
            HolderSummary { owner: Owner::default(), fence: holdfast_core::Fence(7), expires_in_ms: 500 };
        let lines = |result| {
            let released = at(20, Action::Release, result);
            let refused = at(30, Action::Renew, CallResult::Refused(Rejection::LeaseReleased));
            let seen = CallResult::Seen(vec![(summary.clone(), Share::Exclusive, Slots::NONE)], vec![]);
            let read = at(100, Action::Read, seen);
            [held.clone(), released, refused, read, granted(2, Share::Exclusive, 8, 620)]
        };
        assert_eq!(check(&lines(CallResult::Releasing(Some(7))), &[]), []);
        assert!(!check(&lines(CallResult::Released(Some(7))), &[]).is_empty());
    }

    #[test]
    fn shared_holds_pass_and_one_permit_too_many_is_found() {
        let reads = |attempt, at_ms| granted(attempt, Share::Shared, attempt.into(), at_ms);
        assert_eq!(check(&[reads(1, 10), reads(2, 500)], &[]), []);
        let three = Share::Permits(Permits::new(5, 3).unwrap());
        let takes = |attempt, at_ms| granted(attempt, three, attempt.into(), at_ms);
        assert!(check(&[takes(1, 10), takes(2, 500)], &[])[0].what.contains("6 permits of 5"));
    }

    #[test]
    fn a_duplicate_of_a_rejected_limit_change_may_take_effect() {
        let takes = |attempt: u8, limit, at_ms| {
            granted(attempt, Share::Permits(Permits::new(limit, 3).unwrap()), attempt.into(), at_ms)
        };
        let refused = CallRecord {
            action: Action::SetLimit(6),
            result: CallResult::Refused(Rejection::NoLimit),
            ..granted(3, Share::Exclusive, 0, 5)
        };
        let lines = [refused, takes(1, 3, 10), takes(2, 6, 500)];
        assert_eq!(check(&lines, &[5 * MS]), []);
        assert!(!check(&lines, &[]).is_empty());
    }

    #[test]
    fn an_acquire_that_was_refused_may_be_queued_by_a_copy_of_the_call() {
        let owner = Owner::new("refused").unwrap();
        let attempt = AttemptKey(std::array::from_fn(|at| u8::from(at == 1))); // A single-lock attempt.
        let call = CallRecord { attempt, owner: owner.clone(), ..granted(1, Share::Exclusive, 0, 20) };
        let conflict = CallResult::Refused(Rejection::LimitConflict { limit: Some(3) });
        for result in [conflict, CallResult::Refused(Rejection::QueueFull), CallResult::WaitTimeout] {
            let action = Action::Acquire { wait_ms: 1 };
            let refused = CallRecord { action, result, ..call.clone() };
            let result = CallResult::Seen(vec![], vec![owner.clone()]);
            let read = CallRecord { action: Action::Read, result, ..granted(2, Share::Exclusive, 0, 100) };
            let lines = [refused, read];
            assert_eq!(check(&lines, &[20 * MS]), []);
            assert!(!check(&lines, &[]).is_empty());
        }
    }

    /// The candidate joined the queue after the original request and before its duplicate.
    #[test]
    fn a_hand_over_that_was_refused_may_be_made_by_a_copy_of_the_call() {
        let at = |at_ms: u64, action, result| CallRecord {
            action,
            result,
            invoked: at_ms * MS,
            returned: (at_ms + 1) * MS,
            ..granted(1, Share::Exclusive, 7, 0)
        };
        let refused = at(20, Action::HandOver, CallResult::Refused(Rejection::NoSuchCandidate));
        let lines = [granted(1, Share::Exclusive, 7, 10), refused, granted(2, Share::Exclusive, 8, 500)];
        assert_eq!(check(&lines, &[20 * MS]), []);
        assert!(!check(&lines, &[]).is_empty());
    }

    /// The end of a session is recorded as a release of each known hold.
    #[test]
    fn the_end_of_a_session_does_not_contradict_a_force_that_came_before_it() {
        let attempt = AttemptKey(std::array::from_fn(|at| u8::from(at == 1))); // A single-lock attempt.
        let held = CallRecord { attempt, ..granted(1, Share::Exclusive, 7, 10) };
        let at = |at_ms: u64, action, result| CallRecord {
            action,
            result,
            invoked: at_ms * MS,
            returned: (at_ms + 1) * MS,
            attempt,
            ..granted(1, Share::Exclusive, 7, 0)
        };
        let forced = at(20, Action::ForceRelease(7), CallResult::Forced);
        let ended = at(30, Action::EndSession, CallResult::Released(Some(7)));
        let refused = at(40, Action::Release, CallResult::Refused(Rejection::LeaseForced));
        let lines = [held.clone(), forced, ended.clone(), refused.clone()];
        assert_eq!(check(&lines, &[]), []);
        assert!(!check(&[held, ended, refused], &[]).is_empty());
    }
}
