//! An index of the attempts in a journal, whatever command made them.

use std::collections::BTreeMap;

use holdfast_core::{AttemptKey, AttemptRef, HoldOptions, LockList, LockName, Op, Origin, SessionId, Share};

use crate::journal::Journal;

/// One attempt at one lock, as an operation asks for it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Requested<'a> {
    pub(crate) lock: &'a LockName,
    pub(crate) key: AttemptKey,
    pub(crate) share: Share,
    pub(crate) origin: Origin,
}

/// The attempts that an operation makes or repeats.
pub(crate) fn wanted(op: &Op) -> impl Iterator<Item = Requested<'_>> {
    let (single, many) = match op {
        Op::Acquire(acquire) => (Some((acquire, Share::Exclusive)), None),
        Op::AcquireShare(acquire, share) | Op::AcquireInSession(acquire, share, _) => {
            (Some((acquire, *share)), None)
        }
        Op::AcquireWithOptions(on) | Op::Campaign(on) | Op::AcquireRun(on, _) => {
            (Some((&on.acquire, on.share)), None)
        }
        Op::AcquireMany(many) => (None, Some(many)),
        _ => (None, None),
    };
    let single = single.map(|(acquire, share)| Requested {
        lock: &acquire.lock,
        key: acquire.key,
        share,
        origin: acquire.origin,
    });
    let of_many = many.into_iter().flat_map(|many| {
        many.items.iter().map(|item| Requested {
            lock: &item.part.lock,
            key: item.part.key,
            share: item.share,
            origin: many.origin,
        })
    });
    single.into_iter().chain(of_many)
}

/// The sessions, options and parts of all attempts. They never change for a key.
#[derive(Debug, Default)]
pub(crate) struct Asked<'a> {
    sessions: BTreeMap<AttemptKey, SessionId>,
    options: BTreeMap<AttemptKey, HoldOptions>,
    /// The parts of each multi-lock attempt.
    parts: BTreeMap<AttemptKey, Vec<&'a AttemptRef>>,
    whole: BTreeMap<AttemptKey, AttemptKey>,
}

impl<'a> Asked<'a> {
    pub(crate) fn of(journal: &'a Journal) -> Self {
        let mut asked = Self::default();
        for op in journal.entries.values().flat_map(|entry| &entry.ops) {
            match op {
                Op::AcquireInSession(acquire, _, session) => {
                    asked.sessions.insert(acquire.key, session.id);
                }
                Op::AcquireWithOptions(on) | Op::Campaign(on) | Op::AcquireRun(on, _) => {
                    asked.options.insert(on.acquire.key, on.options);
                    asked.sessions.extend(on.session.map(|session| (on.acquire.key, session.id)));
                }
                Op::AcquireMany(many) if !asked.parts.contains_key(&many.key) => {
                    let parts: Vec<_> = many.items.iter().map(|item| &item.part).collect();
                    asked.whole.extend(parts.iter().map(|part| (part.key, many.key)));
                    asked.parts.insert(many.key, parts);
                }
                _ => {}
            }
        }
        asked
    }

    /// The session that an attempt was requested in, if any.
    pub(crate) fn session_of(&self, key: &AttemptKey) -> Option<SessionId> {
        self.sessions.get(key).copied()
    }

    /// The attempt's hold options.
    pub(crate) fn options_of(&self, key: &AttemptKey) -> HoldOptions {
        self.options.get(key).copied().unwrap_or_default()
    }

    /// The attempts that were requested in a session.
    pub(crate) fn kept_by(&self, session: SessionId) -> Vec<AttemptKey> {
        self.sessions.iter().filter(|(_, id)| **id == session).map(|(key, _)| *key).collect()
    }

    /// The multi-lock attempt that `part` belongs to.
    pub(crate) fn whole_of(&self, part: &AttemptKey) -> Option<AttemptKey> {
        self.whole.get(part).copied()
    }

    /// The single-lock parts of a multi-lock attempt.
    pub(crate) fn attempt_refs(&self, whole: &AttemptKey) -> &[&'a AttemptRef] {
        self.parts.get(whole).map_or(&[], Vec::as_slice)
    }

    /// The parts for the listed locks, or all parts if none are listed.
    pub(crate) fn parts(&self, whole: &AttemptKey, named: Option<&LockList<AttemptRef>>) -> Vec<AttemptKey> {
        match named {
            Some(named) => named.iter().map(|part| part.key).collect(),
            None => self.attempt_refs(whole).iter().map(|part| part.key).collect(),
        }
    }
}
