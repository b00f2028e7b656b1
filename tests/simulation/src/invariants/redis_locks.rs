//! A Redis lock excludes any other Redis or native lock of that name. A key lasts for its TTL, in real time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use holdfast_core::{Cause, EventKind};

use super::Violation;
use crate::executor::{MS, Nanos};
use crate::journal::Journal;
use crate::key_history::{KeyAction, KeyRecord, KeyResult};

const ONE_HOLDER: &str = "a key and a lock of one name exclude each other";
const LASTS: &str = "a Redis lock keeps its token until it is released or expires";
pub(super) const SERVES_WAITERS: &str = "a waiter is granted when the hold or the key goes";

pub(crate) fn check(journal: &Journal, records: &[KeyRecord]) -> Vec<Violation> {
    let events = journal.events().map(|(_, event)| event);
    let forced =
        events.filter(|event| event.cause() == Some(Cause::Forced)).map(|event| event.owner.as_str());
    let mut violations = check_tokens(records, &forced.collect());
    violations.extend(check_grants(journal));
    violations
}

fn check_grants(journal: &Journal) -> Option<Violation> {
    let (mut holders, mut highest) = (BTreeMap::<_, BTreeMap<_, bool>>::new(), 0);
    for (entry, event) in journal.events() {
        let others = holders.entry(&event.lock).or_default();
        match &event.what {
            EventKind::Acquired { fence, metadata, .. } => {
                let is_redis_lock = metadata.as_json().contains("redis");
                if fence.0 <= highest
                    || others.values().any(|other_is_redis_lock| is_redis_lock || *other_is_redis_lock)
                {
                    let what =
                        format!("{} gets fence {fence} after {highest}, beside {others:?}", event.lock);
                    return Some(Violation::new(ONE_HOLDER, what).at(entry.first_at));
                }
                highest = fence.0;
                others.insert(*fence, is_redis_lock);
            }
            EventKind::Ended { fence, .. } => drop(others.remove(fence)),
            EventKind::Queued | EventKind::Left(_) | EventKind::Changed { .. } => {}
        }
    }
    None
}

/// Checks only the clients' history. `forced` lists the tokens whose Redis lock an operator released.
fn check_tokens(records: &[KeyRecord], forced: &BTreeSet<&str>) -> Vec<Violation> {
    let mut violations = Vec::new();
    for take in records.iter().filter(|record| record.result == KeyResult::Done(true)) {
        let KeyAction::Take { lock, token, .. } = &take.action else { continue };
        let (held, released) = held_for_sure(take, records);
        for record in records {
            let Some(has_token) = finds_token(record, *lock, token) else { continue };
            let is_inside = held.contains(&record.invoked) && held.contains(&record.returned);
            let is_lost = is_inside && !has_token && !forced.contains(token.as_str());
            if is_lost || has_token && record.invoked > released {
                let what = format!("{token} holds in {held:?} and is released at {released}, but {record:?}");
                violations.push(Violation::new(LASTS, what).at(record.returned));
            }
        }
    }
    violations
}

/// The interval in which the client certainly held its Redis lock, and when its release was acknowledged.
fn held_for_sure(take: &KeyRecord, records: &[KeyRecord]) -> (Range<Nanos>, Nanos) {
    let KeyAction::Take { token: taken, ttl_ms, .. } = &take.action else {
        unreachable!("the record acquires a Redis lock")
    };
    let (mut total_ms, mut releasing, mut released) = (*ttl_ms, Nanos::MAX, Nanos::MAX);
    for KeyRecord { action, invoked, returned, result } in records {
        let is_done = *result == KeyResult::Done(true);
        match action {
            KeyAction::Extend { token, ttl_ms, .. } if token == taken && is_done => total_ms += ttl_ms,
            KeyAction::Release { token, .. } if token == taken => {
                (releasing, released) = (*invoked, if is_done { *returned } else { Nanos::MAX });
            }
            _ => {}
        }
    }
    // A leader's clock runs up to 2.5 % fast, and counts whole milliseconds.
    let lasts = total_ms.saturating_sub(2) * MS / 100 * 97;
    (take.returned..releasing.min(take.invoked + lasts), released)
}

/// Whether a call found the token `taken` in the lock's key. `None` if the result does not reveal that.
fn finds_token(record: &KeyRecord, of_lock: u64, taken: &str) -> Option<bool> {
    match (&record.action, &record.result) {
        (KeyAction::Get { lock }, KeyResult::Token(token)) if *lock == of_lock => {
            Some(token.as_deref() == Some(taken))
        }
        (KeyAction::Take { lock, token, .. }, KeyResult::Done(true))
            if *lock == of_lock && token != taken =>
        {
            Some(false)
        }
        (KeyAction::Extend { token, .. }, KeyResult::Done(is_done)) if token == taken => Some(*is_done),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key_history::Deadline;

    fn findings(get_at_ms: u64, found: Option<&str>) -> usize {
        let record = |action, at_ms, result| KeyRecord {
            action,
            invoked: at_ms * MS,
            returned: (at_ms + 1) * MS,
            result,
        };
        let records = [
            record(
                KeyAction::Take { lock: 0, token: "a".into(), ttl_ms: 100, deadline: Deadline::Relative },
                0,
                KeyResult::Done(true),
            ),
            record(KeyAction::Release { lock: 0, token: "a".into() }, 50, KeyResult::Done(true)),
            record(KeyAction::Get { lock: 0 }, get_at_ms, KeyResult::Token(found.map(Into::into))),
        ];
        check_tokens(&records, &BTreeSet::new()).len()
    }

    #[test]
    fn a_redis_lock_that_disappears_early_or_expires_late_is_found() {
        assert_eq!([findings(10, Some("a")), findings(60, None)], [0, 0]);
        assert_eq!([findings(10, None), findings(60, Some("a"))], [1, 1]);
    }
}
