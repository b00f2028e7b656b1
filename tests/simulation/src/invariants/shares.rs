//! Derives each lock's holders, waiters and possible limits from the journal.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::{AttemptKey, Cause, Event, EventKind, LockName, Op, Share};

use super::attempts::{Requested, wanted};
use crate::journal::Entry;

/// The holders and waiters of one lock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Users {
    pub(crate) holders: Vec<(AttemptKey, u64, Share)>,
    /// In order of arrival.
    pub(crate) waiting: Vec<(AttemptKey, Share)>,
    /// The possible limits. Empty for a lock without permits.
    limits: BTreeSet<Option<u32>>,
}

/// A new attempt that specified a limit other than the lock's possible limits.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Conflict {
    pub(crate) key: AttemptKey,
    pub(crate) named: Option<u32>,
}

/// All locks.
#[derive(Debug, Default)]
pub(crate) struct Shares<'a> {
    locks: BTreeMap<&'a LockName, Users>,
    asked: BTreeMap<AttemptKey, Share>,
    /// Each lock's users before the current entry, and the possible limits within it.
    before: BTreeMap<&'a LockName, Users>,
}

impl Users {
    /// Whether the share fits beside the holders under every possible limit.
    pub(crate) fn has_room_for(&self, share: Share) -> bool {
        self.fits(share, self.permits_min())
    }

    /// Whether the share fits beside the holders under the highest possible limit.
    pub(crate) fn may_have_room_for(&self, share: Share) -> bool {
        self.fits(share, self.permits_max())
    }

    fn fits(&self, share: Share, limit: u64) -> bool {
        match share {
            Share::Exclusive => self.holders.is_empty(),
            Share::Shared => self.holders.iter().all(|(.., held)| *held == Share::Shared),
            Share::Permits(permits) => {
                let is_counted = |held: &Share| matches!(held, Share::Permits(_));
                self.holders.iter().all(|(.., held)| is_counted(held))
                    && self.permits_out() + u64::from(permits.taken()) <= limit
            }
        }
    }

    pub(crate) fn permits_out(&self) -> u64 {
        self.holders.iter().map(|(.., held)| u64::from(held.permits())).sum()
    }

    fn permits_min(&self) -> u64 {
        self.limits.iter().map(|limit| u64::from(limit.unwrap_or(0))).min().unwrap_or(0)
    }

    pub(crate) fn permits_max(&self) -> u64 {
        self.limits.iter().map(|limit| u64::from(limit.unwrap_or(0))).max().unwrap_or(0)
    }

    fn keys(&self) -> impl Iterator<Item = AttemptKey> {
        let holders = self.holders.iter().map(|(key, ..)| *key);
        holders.chain(self.waiting.iter().map(|(key, _)| *key))
    }
}

impl<'a> Shares<'a> {
    pub(crate) fn of(&self, lock: &LockName) -> Option<&Users> {
        self.locks.get(lock)
    }

    pub(crate) fn locks(&self) -> impl Iterator<Item = (&'a LockName, &Users)> {
        self.locks.iter().map(|(lock, users)| (*lock, users))
    }

    pub(crate) fn share_of(&self, key: &AttemptKey) -> Share {
        self.asked.get(key).copied().unwrap_or_default()
    }

    /// Begins an entry. Until the entry ends, any limit that it requests or sets may apply.
    pub(crate) fn begin(&mut self, entry: &'a Entry) {
        self.before.clear();
        for (op, outcome) in entry.ops.iter().zip(&entry.outcomes) {
            for Requested { lock, key, share, .. } in wanted(op) {
                self.note_spec(lock, key, share);
            }
            if let (Op::SetLimit { lock, limit }, Ok(_)) = (op, outcome) {
                self.touch(lock).limits.insert(Some(limit.get()));
            }
        }
        for event in &entry.events {
            self.touch(&event.lock);
        }
    }

    fn note_spec(&mut self, lock: &'a LockName, key: AttemptKey, share: Share) {
        let share = *self.asked.entry(key).or_insert(share);
        self.touch(lock).limits.insert(share.limit());
    }

    fn touch(&mut self, lock: &'a LockName) -> &mut Users {
        let users = self.locks.entry(lock).or_default();
        self.before.entry(lock).or_insert_with(|| users.clone());
        users
    }

    /// Applies the next event. Returns false if it ends a hold that does not exist.
    pub(crate) fn take(&mut self, event: &'a Event) -> bool {
        let share = self.share_of(&event.key);
        let users = self.locks.entry(&event.lock).or_default();
        match event.what {
            EventKind::Queued => users.waiting.push((event.key, share)),
            EventKind::Left(_) => users.waiting.retain(|(key, _)| *key != event.key),
            EventKind::Changed { .. } => {}
            EventKind::Acquired { fence, .. } => {
                users.waiting.retain(|(key, _)| *key != event.key);
                users.holders.push((event.key, fence.0, share));
            }
            EventKind::Ended { fence, cause, .. } => {
                let there = users.holders.len();
                users.holders.retain(|(key, held, _)| (*key, *held) != (event.key, fence.0));
                if cause == Cause::Unclaimed {
                    users.waiting.push((event.key, share));
                }
                return users.holders.len() < there;
            }
        }
        true
    }

    /// Ends an entry: updates the limits, and returns the attempts that were accepted with a conflicting one.
    pub(crate) fn end(&mut self, entry: &'a Entry) -> Vec<(&'a LockName, Conflict)> {
        let mut conflicts = Vec::new();
        for (lock, before) in std::mem::take(&mut self.before) {
            let set = limits_set(entry, lock);
            let users = self.locks.entry(lock).or_default();
            if users.keys().next().is_none() {
                self.locks.remove(lock);
                continue;
            }
            let is_steady = |key: &AttemptKey| !entry.events.iter().any(|event| has_gone(event, key));
            let is_used_all_along = before.keys().any(|key| is_steady(&key));
            if !is_used_all_along {
                continue; // Any limit that the entry requested or set may apply.
            }
            users.limits = set.last().map_or_else(|| before.limits.clone(), |last| [*last].into());
            let allowed: BTreeSet<_> = before.limits.iter().copied().chain(set).collect();
            // When a multi-lock waiter is granted, only its first event has `from_queue` set.
            let waited = |event: &Event| {
                before.waiting.iter().any(|(key, _)| *key == event.key)
                    || entry.events.iter().any(|other| is_taken_back(other, &event.key))
            };
            let result = entry.events.iter().filter(|event| event.lock == *lock && has_come(event));
            let result = result.filter(|event| !waited(event));
            for key in result.map(|event| event.key) {
                let named = self.asked.get(&key).copied().unwrap_or_default().limit();
                if !allowed.contains(&named) {
                    conflicts.push((lock, Conflict { key, named }));
                }
            }
        }
        conflicts
    }
}

fn limits_set(entry: &Entry, lock: &LockName) -> Vec<Option<u32>> {
    let ops = entry.ops.iter().zip(&entry.outcomes).filter(|(_, outcome)| outcome.is_ok());
    let set = ops.filter_map(|(op, _)| match op {
        Op::SetLimit { lock: name, limit } if name == lock => Some(Some(limit.get())),
        _ => None,
    });
    set.collect()
}

fn has_come(event: &Event) -> bool {
    matches!(event.what, EventKind::Queued | EventKind::Acquired { from_queue: false, .. })
}

/// A grant that is taken back returns its attempt to the queue.
fn is_taken_back(event: &Event, key: &AttemptKey) -> bool {
    event.key == *key && matches!(event.what, EventKind::Ended { cause: Cause::Unclaimed, .. })
}

fn has_gone(event: &Event, key: &AttemptKey) -> bool {
    event.key == *key && matches!(event.what, EventKind::Left(_) | EventKind::Ended { .. })
}
