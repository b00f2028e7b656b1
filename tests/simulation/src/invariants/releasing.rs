//! Tracks holds that were released early and stay until their minimum hold is over.

use std::collections::BTreeSet;

use holdfast_core::{AttemptKey, Cause, CommandOutput, EventKind, Op};

use crate::coverage::saw;
use crate::journal::Entry;

/// The pending releases after an entry.
#[derive(Debug, Default)]
pub(super) struct Releasing(BTreeSet<AttemptKey>);

impl Releasing {
    pub(super) fn has(&self, key: &AttemptKey) -> bool {
        self.0.contains(key)
    }

    /// The entry's early releases, each with whether its run is completed.
    pub(super) fn begin(&mut self, entry: &Entry) -> Vec<(AttemptKey, bool)> {
        let mut new = Vec::new();
        for (op, outcome) in entry.ops.iter().zip(&entry.outcomes) {
            let (Op::Release { key, .. } | Op::ReleaseDone { key, .. }) = op else { continue };
            if !matches!(outcome, Ok(CommandOutput::ReleasedWithOptions { effective_in_ms: 1.., .. })) {
                continue;
            }
            if self.0.insert(*key) {
                new.push((*key, matches!(op, Op::ReleaseDone { .. })));
            } else {
                saw("an early release was repeated");
            }
        }
        new
    }

    /// Forgets the holds that the entry ends.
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
