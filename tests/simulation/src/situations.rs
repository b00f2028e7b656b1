//! Finds rare situations in a journal, for the coverage counters.

mod related_attempts;
mod waits;
mod watching;

use std::collections::BTreeMap;

use holdfast_core::{AttemptKey, Cause, CommandOutput, Event, EventKind, LockName, Op, Share};

use super::coverage::saw;
use super::invariants::attempts::{Requested, wanted};
use super::invariants::shares::{Shares, Users};
use super::journal::{Entry, Journal};
use super::watchers::Watching;

/// A renewal this close to its lease's end, in milliseconds, counts as simultaneous with it.
const INSTANT_MS: u64 = 20;

/// Counts the situations of one run.
pub(crate) fn note(journal: &Journal, watchers: &[Watching]) {
    note_shares(journal);
    related_attempts::note(journal);
    waits::note(journal);
    watching::note(journal, watchers);
    let mut queued_in: BTreeMap<AttemptKey, u64> = BTreeMap::new();
    let mut deadlines: BTreeMap<AttemptKey, u64> = BTreeMap::new();
    for entry in journal.entries.values() {
        record_upgrade(entry);
        note_renewals(entry, &deadlines);
        for event in &entry.events {
            match &event.what {
                EventKind::Queued => drop(queued_in.insert(event.key, entry.term)),
                EventKind::Acquired { from_queue, ttl, .. } => {
                    deadlines.insert(event.key, entry.cluster_ms + ttl.ms());
                    if *from_queue && queued_in.get(&event.key).is_some_and(|term| *term < entry.term) {
                        saw("a grant from the queue after a failover");
                    }
                }
                EventKind::Ended { cause: Cause::Unclaimed, .. } => saw("a claim revoked"),
                EventKind::Ended { .. } | EventKind::Left(_) | EventKind::Changed { .. } => {}
            }
        }
        for (op, outcome) in entry.ops.iter().zip(&entry.outcomes) {
            let is_granted = matches!(outcome, Ok(CommandOutput::Granted(_) | CommandOutput::GrantedMany(_)));
            let is_old = |wanted: Requested<'_>| !entry.events.iter().any(|event| event.key == wanted.key);
            if is_granted && wanted(op).any(is_old) {
                saw("a retry answered from memory");
            }
        }
    }
}

fn record_upgrade(entry: &Entry) {
    if entry.ops.iter().any(|op| matches!(op, Op::RaiseVersion { .. })) {
        saw("the cluster was upgraded");
    }
}

fn note_renewals(entry: &Entry, deadlines: &BTreeMap<AttemptKey, u64>) {
    for op in &entry.ops {
        let Op::Renew { key, .. } = op else { continue };
        if deadlines.get(key).is_some_and(|deadline| deadline.abs_diff(entry.cluster_ms) <= INSTANT_MS) {
            saw("an expiry at the instant of a renewal");
        }
    }
}

/// Counts the situations of shared locks and semaphores.
fn note_shares(journal: &Journal) {
    let mut shares = Shares::default();
    for entry in journal.entries.values() {
        note_limits(entry, &shares);
        let held_up: BTreeMap<_, _> =
            shares.locks().filter_map(|(lock, users)| Some((lock, holds_others_up(users)?))).collect();
        shares.begin(entry);
        for event in &entry.events {
            note_event(event, &shares, &held_up);
            shares.take(event);
        }
        drop(shares.end(entry));
        let readers =
            |users: &Users| users.holders.iter().filter(|(.., share)| *share == Share::Shared).count();
        if !entry.events.is_empty() && shares.locks().any(|(_, users)| readers(users) > 1) {
            saw("several readers at once");
        }
    }
}

fn note_limits(entry: &Entry, shares: &Shares<'_>) {
    for (op, outcome) in entry.ops.iter().zip(&entry.outcomes) {
        if let (Op::SetLimit { lock, .. }, Ok(_)) = (op, outcome)
            && shares.of(lock).is_some_and(|users| !users.holders.is_empty() && !users.waiting.is_empty())
        {
            saw("a limit changed under load");
        }
    }
}

/// The first waiter, if its permits do not fit but those of a later waiter do.
fn holds_others_up(users: &Users) -> Option<AttemptKey> {
    let ((first, share), behind) = users.waiting.split_first()?;
    let is_large = share.permits() > 1 && !users.may_have_room_for(*share);
    let is_held_up = behind.iter().any(|(_, share)| share.permits() > 0 && users.has_room_for(*share));
    (is_large && is_held_up).then_some(*first)
}

fn note_event(event: &Event, shares: &Shares<'_>, held_up: &BTreeMap<&LockName, AttemptKey>) {
    match event.what {
        EventKind::Acquired { from_queue: true, .. } if held_up.get(&event.lock) == Some(&event.key) => {
            saw("a large request was served while small ones waited behind it");
        }
        EventKind::Queued if shares.share_of(&event.key) == Share::Shared => {
            let Some(users) = shares.of(&event.lock) else { return };
            let is_read = users.holders.first().is_some_and(|(.., share)| *share == Share::Shared);
            if is_read && users.waiting.iter().any(|(_, share)| *share == Share::Exclusive) {
                saw("a reader queued behind a writer that waited for readers");
            }
        }
        _ => {}
    }
}
