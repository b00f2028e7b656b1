//! Reads of a whole database.

use std::collections::BTreeSet;

use crate::keys::draft::{Draft, Found};
use crate::transactions::key::{Key, hash};
use crate::values::text::LockName;

/// A scan considers only this many locks, the first by name: they have no index by cursor, so each page visits them all.
pub const LOCKS_SCANNED_MAX: usize = 10_000;
/// Cursors are below this number.
const CURSOR_END: u64 = 1 << 48;

/// Some keys of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScanPage {
    /// The keys. None of them is [`Found::Absent`].
    pub keys: Vec<(Key, Found)>,
    /// The cursor of the next page; 0 after the last.
    pub next: u64,
}

impl Draft {
    /// About `count` keys from a cursor on, which is 0 at first and valid at every node. A whole scan returns each key
    /// that exists throughout exactly once. Locks that are in use count as keys of database 0.
    pub fn scan(&mut self, db: u8, cursor: u64, count: usize) -> ScanPage {
        self.reads_all = true;
        if cursor >= CURSOR_END {
            return ScanPage::default();
        }
        let (from, count) = (Key::bound(db, cursor), count.max(1));
        let stored = || self.base().entries.range(from.clone()..).map(|(key, _)| key);
        let written = || self.overlay.written.range(from.clone()..).map(|(key, _)| key);
        let locks: Vec<_> =
            self.locks_in_use(db).map(|name| (hash(name.as_str().as_bytes()), name)).collect();
        let in_db = |key: &&Key| key.db() == db;
        let first = stored().take(count.saturating_add(1)).chain(written()).filter(in_db).map(Key::position);
        let of_locks = locks.iter().map(|(position, _)| *position).filter(|position| *position >= cursor);
        let positions: BTreeSet<_> = first.chain(of_locks).collect();
        // Equal positions may leave fewer than were asked for, although more keys follow.
        let beyond = stored().skip(count).take_while(in_db).map(Key::position).find(|at| *at > cursor);
        let end = positions.into_iter().nth(count).into_iter().chain(beyond).min().unwrap_or(CURSOR_END);
        let in_page = |key: &&Key| key.db() == db && key.position() < end;
        let mut keys: BTreeSet<_> =
            stored().take_while(in_page).chain(written().take_while(in_page)).cloned().collect();
        let locks = locks.iter().filter(|(position, _)| (cursor..end).contains(position));
        keys.extend(locks.map(|(_, name)| Key::of_lock(name)));
        let deadlines = keys.iter().filter_map(|key| self.base().entries.get(key)?.deadline());
        self.first_deadline = deadlines.chain(self.first_deadline).min();
        let found = keys.into_iter().map(|key| (key.clone(), self.find(&key)));
        ScanPage {
            keys: found.filter(|(_, found)| *found != Found::Absent).collect(),
            next: end % CURSOR_END,
        }
    }

    /// The number of keys in a database, as a scan would find them.
    pub fn count(&mut self, db: u8) -> u64 {
        self.reads_all = true;
        self.first_deadline = self.first_deadline.into_iter().chain(self.source.next_due).min();
        let stored = self.source.lens.get(usize::from(db)).map_or(0, |len| *len as usize);
        let written = || self.overlay.written.iter().filter(|(key, _)| key.db() == db);
        let replaced = written().filter(|(key, _)| self.base().entries.contains_key(*key)).count();
        let locks = self.locks_in_use(db).filter(|name| self.entry(&Key::of_lock(name)).is_none()).count();
        (stored - replaced + written().filter(|(_, entry)| entry.is_some()).count() + locks) as u64
    }

    fn locks_in_use(&self, db: u8) -> impl Iterator<Item = &LockName> {
        let base = self.base();
        let locks = base.locks.iter().take(if db == 0 { LOCKS_SCANNED_MAX } else { 0 });
        locks.filter(move |(_, lock)| base.is_in_use(lock)).map(|(name, _)| name)
    }
}
