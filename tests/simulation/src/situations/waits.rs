//! Rare situations of queues, delays, periods and minimum holds.

use std::collections::BTreeMap;

use holdfast_core::{Cause, CommandOutput, EventKind, Op, Rejection};

use crate::coverage::saw;
use crate::invariants::attempts::{Asked, wanted};
use crate::invariants::shares::Shares;
use crate::journal::Journal;

pub(super) fn note(journal: &Journal) {
    note_outcomes(journal);
    note_delays(journal);
    note_skipped_waiters(journal);
}

fn note_outcomes(journal: &Journal) {
    let mut queued_at = BTreeMap::new();
    for (op, outcome) in journal.entries.values().flat_map(|entry| entry.ops.iter().zip(&entry.outcomes)) {
        match outcome {
            Err(Rejection::Delayed { .. }) => saw("an attempt was refused during a delay"),
            Err(Rejection::AlreadyDone { .. }) => saw("a run was done already"),
            Ok(CommandOutput::ReleasedWithOptions { effective_in_ms: 1.., .. }) => {
                saw("a minimum hold outlasted its release")
            }
            Ok(CommandOutput::Queued { .. }) => {
                for attempt in wanted(op) {
                    let node = attempt.origin.node;
                    if queued_at.insert(attempt.key, node).is_some_and(|former| former != node) {
                        saw("a waiter came back through another node");
                    }
                }
            }
            _ => {}
        }
    }
}

fn note_delays(journal: &Journal) {
    let asked = Asked::of(journal);
    let mut delayed_until = BTreeMap::new();
    for (_, event) in journal.events() {
        match event.what {
            EventKind::Ended { cause: Cause::Expired | Cause::SessionExpired | Cause::Forced, .. } => {
                delayed_until.insert(&event.lock, event.at.after(asked.options_of(&event.key).delay_ms()));
            }
            EventKind::Queued if delayed_until.get(&event.lock).is_some_and(|until| event.at < *until) => {
                saw("a delay blocked the waiters of a free lock");
            }
            _ => {}
        }
    }
}

fn note_skipped_waiters(journal: &Journal) {
    let mut shares = Shares::default();
    for entry in journal.entries.values() {
        let hands_over = entry.ops.iter().any(|op| matches!(op, Op::HandOver { .. }));
        shares.begin(entry);
        for event in &entry.events {
            let is_grant = matches!(event.what, EventKind::Acquired { from_queue: true, .. });
            let first = shares.of(&event.lock).and_then(|users| users.waiting.first());
            if is_grant && !hands_over && first.is_some_and(|(key, _)| *key != event.key) {
                saw("a gone waiter was skipped");
            }
            shares.take(event);
        }
        drop(shares.end(entry));
    }
}
