//! Counts holds, waits and sessions by owner, by the owner's first word and by the lock's prefix.

use std::ops::AddAssign;

use holdfast_api::Lock;
use holdfast_core::{covers_owner, host_of};
use serde::Serialize;

use crate::commands::locks::groups::{Groups, Tally, next_prefix};

/// A cleanup needs every owner, and a leak can have one for each short-lived pod.
const GROUPS_MAX: usize = 100_000;

const NONE: Counts = Counts { holds: 0, waits: 0, sessions: 0 };

#[derive(Default)]
pub(super) struct Summary {
    /// The prefix of all locks that are added.
    pub(super) parent: String,
    /// The only owner to count.
    pub(super) owner: Option<String>,
    pub(super) total: Counts,
    /// The waits beyond the listed part of their queue, whose owners are unknown.
    pub(super) unlisted_waits: u64,
    pub(super) owners: Groups<OwnerTally, GROUPS_MAX>,
    pub(super) owner_words: Groups<Counts, GROUPS_MAX>,
    pub(super) prefixes: Groups<Counts, GROUPS_MAX>,
}

impl Summary {
    /// Waiting Redis clients are left out, because they are not in the lock table.
    pub(super) fn add_lock(&mut self, lock: &Lock) {
        let holds = lock.holders.iter().map(|holder| (&holder.owner, Counts { holds: 1, ..NONE }));
        let waits = lock.queue.iter().map(|waiter| (&waiter.owner, Counts { waits: 1, ..NONE }));
        let mut of_lock = NONE;
        for (owner, counts) in holds.chain(waits) {
            if self.add_to_owner(owner, counts).is_some() {
                of_lock += counts;
            }
        }
        let unlisted = lock.queue_length.saturating_sub(lock.queue.len() as u64);
        self.unlisted_waits += unlisted;
        if self.owner.is_none() {
            of_lock.waits += unlisted;
        }
        if of_lock != NONE {
            self.total += of_lock;
            *self.prefixes.entry(prefix_of(&lock.name, &self.parent)) += of_lock;
        }
    }

    pub(super) fn add_session(&mut self, owner: &str, id: String) {
        if let Some(tally) = self.add_to_owner(owner, Counts { sessions: 1, ..NONE }) {
            tally.session_ids.push(id);
            self.total.sessions += 1;
        }
    }

    /// A session has no name that a prefix could match.
    pub(super) fn includes_sessions(&self) -> bool {
        self.parent.is_empty()
    }

    pub(super) fn is_truncated(&self) -> bool {
        self.owners.is_truncated || self.owner_words.is_truncated || self.prefixes.is_truncated
    }

    /// Returns `None` if the owner is not selected.
    fn add_to_owner(&mut self, label: &str, counts: Counts) -> Option<&mut OwnerTally> {
        let group = match &self.owner {
            None => host_of(label),
            // Reporting the host would make a cleanup revoke more than was selected.
            Some(selected) => covers_owner(selected, label).then_some(label)?,
        };
        *self.owner_words.entry(first_word(label)) += counts;
        let tally = self.owners.entry(group);
        tally.counts += counts;
        Some(tally)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Counts {
    pub(super) holds: u64,
    pub(super) waits: u64,
    pub(super) sessions: u64,
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.holds += other.holds;
        self.waits += other.waits;
        self.sessions += other.sessions;
    }
}

impl Tally for Counts {
    fn total(&self) -> u64 {
        self.holds + self.waits + self.sessions
    }
}

#[derive(Default, Serialize)]
pub(super) struct OwnerTally {
    #[serde(flatten)]
    pub(super) counts: Counts,
    session_ids: Vec<String>,
}

impl Tally for OwnerTally {
    fn total(&self) -> u64 {
        self.counts.total()
    }
}

/// A name without a separator, such as `order4711`, is grouped by its first word.
fn prefix_of<'a>(name: &'a str, parent: &str) -> &'a str {
    next_prefix(name, parent).unwrap_or_else(|| {
        name.strip_prefix(parent).map_or(name, |rest| &name[..parent.len() + first_word(rest).len()])
    })
}

/// The first character, and the letters that follow it.
fn first_word(text: &str) -> &str {
    let end = text.char_indices().skip(1).find(|(_, character)| !character.is_alphabetic());
    end.map_or(text, |(at, _)| &text[..at])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_are_grouped_by_their_next_separator_or_else_by_their_first_word() {
        assert_eq!(
            ["s3/a/b", "order17", "über1", "42"].map(|name| prefix_of(name, "")),
            ["s3/", "order", "über", "4"]
        );
        assert_eq!(["a/b:1", "a/job7", "a/"].map(|name| prefix_of(name, "a/")), ["a/b:", "a/job", "a/"]);
    }

    #[test]
    fn unlisted_waiters_count_for_their_prefix_but_for_no_owner() {
        let queue = ["web:1", "web:2"].map(|owner| json!({"owner": owner, "waiting_ms": 1}));
        let lock = json!({"name": "db", "state": "free", "holders": [], "queue": queue, "queue_length": 9, "seq": 1});
        let lock: Lock = serde_json::from_value(lock).unwrap();
        for (selected, waits, owner) in [(None, 9, ("web", 2)), (Some("web:2".into()), 1, ("web:2", 1))] {
            let mut summary = Summary { owner: selected, ..Summary::default() };
            summary.add_lock(&lock);
            assert_eq!((summary.total.waits, summary.unlisted_waits), (waits, 7));
            assert_eq!(summary.prefixes.largest().next(), Some(("db", &Counts { waits, ..NONE })));
            assert!(summary.owners.largest().map(|(name, tally)| (name, tally.total())).eq([owner]));
        }
    }
}
