//! Finds a token's locks when the client does not list them.
//!
//! An attempt's key is a hash of the lock's name and the token, so the search hashes every name. An index by token would use
//! memory for every hold and slow down every acquire, for a request that few clients send.

use std::collections::BTreeMap;

use imbl::OrdMap;
use triomphe::Arc;

use crate::events::history::EventHistory;
use crate::locks::lock::Lock;
use crate::locks::tombstone::TOMBSTONE_TTL_MS;
use crate::table::LockTable;
use crate::time::units::ClusterTime;
use crate::values::ids::AttemptKey;
use crate::values::lock_list::AttemptRef;
use crate::values::text::LockName;

/// An immutable copy of the table for a search. It shares its memory with the table.
#[derive(Clone, Debug)]
pub struct TokenSearch {
    locks: OrdMap<LockName, Arc<Lock>>,
    history: EventHistory,
    now: ClusterTime,
}

/// The locks associated with one token. Each list is sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TokenAttempts {
    /// The locks that the token holds and has not released.
    pub holds: Vec<AttemptRef>,
    /// The locks that the token is waiting for.
    pub waits: Vec<AttemptRef>,
    /// The token's most recent locks, if it has no holds or waits, so that a late request or retry can learn how they ended.
    pub ended: Vec<AttemptRef>,
}

impl LockTable {
    /// Prepares a search in constant time.
    pub fn token_search(&self) -> TokenSearch {
        TokenSearch { locks: self.locks.clone(), history: self.history.clone(), now: self.now }
    }
}

impl TokenSearch {
    /// Searches in time proportional to the table. `key_at` gives the token's key at a lock.
    pub fn run(&self, key_at: impl Fn(&LockName) -> AttemptKey) -> TokenAttempts {
        let mut found = TokenAttempts::default();
        for (name, lock) in &self.locks {
            let key = key_at(name);
            let list = match lock.hold(&key) {
                Some(hold) if hold.is_releasing() => &mut found.ended,
                Some(_) => &mut found.holds,
                None if lock.waiters().any(|waiter| waiter.key == key) => &mut found.waits,
                None => continue,
            };
            list.push(AttemptRef { lock: name.clone(), key });
        }
        if !found.holds.is_empty() || !found.waits.is_empty() {
            found.ended.clear();
        } else if found.ended.is_empty() {
            found.ended = self.last_ended(key_at);
        }
        found
    }

    /// The token's most recently ended holds or waits, as long as their tombstones exist.
    fn last_ended(&self, key_at: impl Fn(&LockName) -> AttemptKey) -> Vec<AttemptRef> {
        let mut since = ClusterTime(self.now.0.saturating_sub(TOMBSTONE_TTL_MS));
        let mut ended = BTreeMap::new();
        for event in self.history.kept().iter().rev() {
            if event.at < since {
                break;
            }
            if event.cause().is_some() && event.key == key_at(&event.lock) {
                since = event.at;
                ended.insert(event.lock.clone(), event.key);
            }
        }
        ended.into_iter().map(|(lock, key)| AttemptRef { lock, key }).collect()
    }
}
