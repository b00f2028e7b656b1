//! Holds that were given back before their least hold was over: until then they stay, and are nobody's. Read off the
//! journal.

use std::collections::BTreeSet;

use holdfast_core::{Answer, AttemptKey, Cause, EventKind, Op};

use crate::journal::Entry;
use crate::sometimes::saw;

/// Of all that are there behind an entry.
#[derive(Debug, Default)]
pub(super) struct Releasing(BTreeSet<AttemptKey>);

impl Releasing {
    pub(super) fn has(&self, key: &AttemptKey) -> bool {
        self.0.contains(key)
    }

    /// What an entry gives back too early for it to end at once, and whether it is said that what it was taken for is done.
    pub(super) fn begin(&mut self, entry: &Entry) -> Vec<(AttemptKey, bool)> {
        let mut new = Vec::new();
        for (op, outcome) in entry.ops.iter().zip(&entry.outcomes) {
            let (Op::Release { key, .. } | Op::ReleaseDone { key, .. }) = op else { continue };
            if !matches!(outcome, Ok(Answer::ReleasedWithOptions { effective_in_ms: 1.., .. })) {
                continue;
            }
            if self.0.insert(*key) {
                new.push((*key, matches!(op, Op::ReleaseDone { .. })));
            } else {
                saw("an early release was said again");
            }
        }
        new
    }

    /// What ends within an entry is over behind it.
    pub(super) fn end(&mut self, entry: &Entry) {
        for event in &entry.events {
            match event.what {
                EventKind::Ended { cause: Cause::Unclaimed, .. } => {}
                EventKind::Ended { .. } => drop(self.0.remove(&event.key)),
                _ => {}
            }
        }
    }
}
