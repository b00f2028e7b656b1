//! Disconnected waiters delay the waiters behind them by at most two seconds in total.
//!
//! The check starts after the faults, once a leader is stable.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::{AttemptKey, Cause, Event, EventKind, NodeId, Op, Origin};

use super::Violation;
use super::attempts::{Asked, wanted};
use crate::executor::{MS, Nanos};
use crate::history::name;
use crate::journal::{Entry, Journal};
use crate::run::Probe;

const NAME: &str = "gone waiters cost two seconds at most";
/// From the end of the faults until a leader is elected and has caught up.
const SETTLING: Nanos = 2_000 * MS;
/// The promised bound, with an allowance for a commit and clock drift.
const COST_MAX: Nanos = 2_400 * MS;
/// A leader appends an entry at least this often while a lease runs.
const SILENCE_MAX: Nanos = 650 * MS;

pub(crate) fn check(journal: &Journal, probes: &[Probe]) -> Vec<Violation> {
    let mut violations = Vec::new();
    let asked = &Asked::of(journal);
    let mut locks: Vec<_> = probes.iter().map(|probe| (probe.lock, probe.asked, probe.granted)).collect();
    locks.sort_unstable_by_key(|(lock, _, granted)| (*lock, granted.unwrap_or(Nanos::MAX)));
    locks.dedup_by_key(|(lock, ..)| *lock);
    for (lock, since, granted) in locks {
        let served = granted.unwrap_or(since + crate::run::HEALING);
        let cost = longest_cost(journal, asked, lock, since, served);
        if cost > COST_MAX {
            let what = format!("lock-{lock} was given to those who have gone for {} ms", cost / MS);
            violations.push(Violation::new(NAME, what).at(served));
        }
    }
    violations.extend(journal.events().filter_map(|(entry, event)| {
        let cost = cost_of_unclaimed(journal, asked, entry, event).filter(|cost| *cost > COST_MAX)?;
        let what = format!(
            "{} was left to {:?}, who had gone, for {} ms",
            event.lock.as_str(),
            event.key,
            cost / MS
        );
        Some(Violation::new(NAME, what).at(entry.first_at))
    }));
    violations
}

/// How long a grant lasted, under a stable leader, if the waiter's node was down when it was made. Returns `None` for
/// all other grants.
fn cost_of_unclaimed(journal: &Journal, asked: &Asked<'_>, granted: &Entry, event: &Event) -> Option<Nanos> {
    let EventKind::Acquired { from_queue: true, .. } = event.what else { return None };
    let origin = event.origin?;
    let is_down = |(node, from, until): &(u64, Nanos, Nanos)| {
        *node == origin.node && (*from..*until).contains(&granted.first_at)
    };
    journal.downs.iter().find(|down| is_down(down))?;
    // The waiter's client may have reconnected through another node in the same entry.
    if granted.ops.iter().any(|op| is_about(op, &event.key, asked)) {
        return None;
    }
    let (mut last, mut excused) = (granted.first_at, 0);
    for entry in journal.entries.range(granted.index + 1..).map(|(_, entry)| entry) {
        // The client may also reconnect in a later entry, or the leader may change.
        if entry.term != granted.term || entry.ops.iter().any(|op| is_about(op, &event.key, asked)) {
            return None;
        }
        excused += entry.first_at.saturating_sub(last).saturating_sub(SILENCE_MAX);
        last = entry.first_at;
        let is_end = |other: &Event| other.key == event.key && matches!(other.what, EventKind::Ended { .. });
        if entry.events.iter().any(is_end) {
            return Some((entry.first_at - granted.first_at).saturating_sub(excused));
        }
    }
    None
}

fn is_about(op: &Op, attempt: &AttemptKey, asked: &Asked<'_>) -> bool {
    match op {
        Op::Renew { key, .. }
        | Op::Release { key, .. }
        | Op::ReleaseDone { key, .. }
        | Op::Proclaim { key, .. }
        | Op::HandOver { key, .. } => key == attempt,
        Op::RenewMany { key, named, .. } | Op::ReleaseMany { key, named } => {
            asked.parts(key, named.as_ref()).contains(attempt)
        }
        op => wanted(op).any(|wanted| wanted.key == *attempt),
    }
}

/// The longest time for which grants to absent waiters blocked a present one, under a stable leader.
fn longest_cost(journal: &Journal, asked: &Asked<'_>, lock: u64, healed: Nanos, until: Nanos) -> Nanos {
    let (lock, boots) = (name(lock), last_boots(journal));
    let is_gone = |origin: Origin| boots.get(&origin.node).is_some_and(|last| origin.boot < *last);
    let within = |since: Nanos, at: Nanos| at.min(until).saturating_sub(since.max(healed + SETTLING));
    // Only the last term counts. An earlier leader may have confirmed a grant, which then lasts for its whole lease.
    let last_term = journal.entries.values().next_back().map(|entry| entry.term);
    let (mut longest, mut cost_since) = (0, None);
    // The fences of absent holders, and of all other holders.
    let (mut gone, mut others) = (BTreeSet::new(), BTreeSet::new());
    // Waiters for several locks. A free lock may be reserved for one of them.
    let mut waiting_for_many = BTreeSet::new();
    for (entry, event) in journal.events().filter(|(_, event)| event.lock == lock) {
        if asked.whole_of(&event.key).is_some() {
            match event.what {
                EventKind::Queued | EventKind::Ended { cause: Cause::Unclaimed, .. } => {
                    waiting_for_many.insert(event.key)
                }
                _ => waiting_for_many.remove(&event.key),
            };
        }
        match event.what {
            // While faults are active, the node may have failed after its waiter was granted the lock.
            EventKind::Acquired { from_queue: true, fence, .. }
                if entry.first_at > healed
                    && Some(entry.term) == last_term
                    && event.origin.is_some_and(is_gone)
                    && !asks_again(journal, asked, entry, event) =>
            {
                gone.insert(fence);
                cost_since.get_or_insert(entry.first_at);
            }
            EventKind::Acquired { fence, .. } => {
                others.insert(fence);
                let since = cost_since.take().unwrap_or(entry.first_at);
                longest = longest.max(within(since, entry.first_at));
            }
            EventKind::Ended { fence, .. } => {
                gone.remove(&fence);
                others.remove(&fence);
            }
            EventKind::Queued | EventKind::Left(_) | EventKind::Changed { .. } => {}
        }
        if let Some(since) = cost_since {
            longest = longest.max(within(since, entry.first_at));
        }
        if gone.is_empty() && !(others.is_empty() && waiting_for_many.is_empty()) {
            cost_since = None;
        }
    }
    longest
}

/// Whether the granted attempt's client sent a request for it in the granting entry or a later one.
fn asks_again(journal: &Journal, asked: &Asked<'_>, granted: &Entry, event: &Event) -> bool {
    let since = journal.entries.range(granted.index..).map(|(_, entry)| entry);
    since.flat_map(|entry| &entry.ops).any(|op| is_about(op, &event.key, asked))
}

/// The last boot of each node that appears in the log.
fn last_boots(journal: &Journal) -> BTreeMap<NodeId, u32> {
    let mut boots: BTreeMap<NodeId, u32> = BTreeMap::new();
    for op in journal.entries.values().flat_map(|entry| &entry.ops) {
        let spoke = match op {
            Op::NodeHeartbeat { node, boot } => Some((*node, *boot)),
            op => wanted(op).next().map(|wanted| (wanted.origin.node, wanted.origin.boot)),
        };
        if let Some((node, boot)) = spoke {
            let last = boots.entry(node).or_default();
            *last = boot.max(*last);
        }
    }
    boots
}

#[cfg(test)]
mod tests {
    use holdfast_core::{Cause, CommandOutput};

    use super::super::sample::{acquired, ended, journal};
    use super::*;

    /// Two disconnected waiters, followed by a present one.
    fn rows(served_ms: u64) -> Journal {
        let at = |ms| 2_000 + ms;
        let heartbeat = Op::NodeHeartbeat { node: 1, boot: 2 };
        let mut journal = journal(vec![
            (at(0), vec![(heartbeat, Ok(CommandOutput::Done))], vec![]),
            (at(100), vec![], vec![acquired(2, 2, true)]),
            (at(700), vec![], vec![ended(2, 2, Cause::Unclaimed), acquired(3, 3, true)]),
            (at(1_300), vec![], vec![ended(3, 3, Cause::Unclaimed)]),
            (at(served_ms), vec![], vec![acquired(4, 4, true)]),
        ]);
        for entry in journal.entries.values_mut() {
            entry.events.iter_mut().for_each(|event| event.lock = name(0));
        }
        journal.entries.get_mut(&5).unwrap().events[0].origin =
            Some(super::super::sample::origin_of_start(2));
        journal
    }

    #[test]
    fn a_grant_left_to_a_disconnected_waiter_is_found() {
        let ticks = (1..8).map(|n| (n * 400, vec![], vec![]));
        let rows = |ended_ms| {
            let mut rows = vec![(10, vec![], vec![acquired(1, 1, true)])];
            rows.extend(ticks.clone());
            rows.push((ended_ms, vec![], vec![ended(1, 1, Cause::Expired)]));
            let mut journal = journal(rows);
            journal.downs.push((1, 5 * MS, 900_000 * MS));
            journal
        };
        assert!(check(&rows(2_900), &[])[0].what.contains("for 2890 ms"));
        let mut up = rows(2_900);
        up.downs.clear();
        assert_eq!(check(&up, &[]), []);
    }

    #[test]
    fn an_excessive_total_delay_from_disconnected_waiters_is_found() {
        let probe = |ms: u64| Probe { lock: 0, asked: 0, granted: Some((2_000 + ms) * MS) };
        assert_eq!(check(&rows(2_100), &[probe(2_100)]), []);
        assert!(check(&rows(2_600), &[probe(2_600)])[0].what.contains("for 2500 ms"));
        // The first waiter has returned, so its hold does not count.
        let mut back = rows(2_600);
        let renewal = Op::Renew { lock: name(0), key: super::super::sample::key(2), ttl: None };
        back.entries.get_mut(&2).unwrap().ops.push(renewal);
        assert_eq!(check(&back, &[probe(2_600)]), []);
    }

    #[test]
    fn a_disconnected_reader_adds_no_delay_while_another_reader_holds_the_lock() {
        let probe = Probe { lock: 0, asked: 0, granted: Some(7_000 * MS) };
        let mut journal = rows(5_000);
        // A present reader holds the lock throughout, and a writer waits.
        let mut reader = acquired(9, 1, true);
        (reader.lock, reader.origin) = (name(0), Some(super::super::sample::origin_of_start(2)));
        journal.entries.get_mut(&1).unwrap().events.push(reader);
        assert_eq!(check(&journal, &[probe]), []);
    }
}
