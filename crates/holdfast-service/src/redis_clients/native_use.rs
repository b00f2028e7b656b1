//! Finds out when the locks that Redis clients sleep on were last in native use, and whether they are free now.
//!
//! A lock is in native use while it is held over HTTP, delayed, or reserved for a waiter. The table shows that at each
//! poll. A use that begins and ends between two polls can still refuse a client, so events and refusals count too.
//!
//! See `docs/design/redis-waiters.md`.

use std::collections::{BTreeMap, VecDeque};

use holdfast_core::keys::{Draft, Found, Key};
use holdfast_core::{AttemptKey, Event, EventHistory};

/// The number of a poll of the table. The first is 1.
pub(crate) type Poll = u64;

/// A new sleeper is also woken for a use that ended this many polls before it arrived, because it may have been refused
/// at another node or on an earlier connection. python-redis-lock keeps its own signal for as long, about a second.
pub(super) const LOOK_BACK: Poll = 6;

/// The state of a lock at the latest poll.
#[derive(Clone, Copy, Default)]
struct State {
    /// The last poll that found evidence of native use, or 0.
    used_in: Poll,
    /// Whether a Redis client could acquire the lock.
    is_free: bool,
    /// How many polls in a row have found the lock free, with no native use since the poll before.
    idle_polls: Poll,
}

/// The locks to check in a poll, and for each whether native use has refused a client at this node since the last poll.
pub(crate) type Wanted = BTreeMap<Key, bool>;

/// The native use of the locks that have sleepers.
#[derive(Default)]
pub(crate) struct NativeUse {
    poll: Poll,
    locks: BTreeMap<Key, State>,
    /// The number of the last event before each recent poll, newest first.
    seqs: VecDeque<u64>,
}

impl NativeUse {
    /// Records the next poll. `keys` can be omitted if no lock is wanted.
    pub(crate) fn update(&mut self, wanted: Wanted, keys: Option<&Draft>, events: &EventHistory) {
        self.poll += 1;
        if self.seqs.is_empty() {
            self.seqs.push_front(0); // All events are new to the first poll.
        }
        let known = std::mem::take(&mut self.locks);
        if let Some(keys) = keys {
            let mut polls = 1;
            for (key, has_refused) in wanted {
                let (found, before) = (keys.find(&key), known.get(&key));
                let is_used = has_refused || found == Found::Locked;
                let used_in = if is_used { self.poll } else { before.map_or(0, |state| state.used_in) };
                if before.is_none() {
                    polls = self.seqs.len();
                }
                let idle_polls = before.map_or(0, |state| state.idle_polls);
                self.locks.insert(key, State { used_in, is_free: found == Found::Absent, idle_polls });
            }
            self.note_events(events, polls);
            for state in self.locks.values_mut() {
                let is_idle = state.is_free && state.used_in < self.poll;
                state.idle_polls = if is_idle { state.idle_polls + 1 } else { 0 };
            }
        }
        self.seqs.push_front(events.seq());
        self.seqs.truncate(LOOK_BACK as usize);
    }

    pub(super) fn poll(&self) -> Poll {
        self.poll
    }

    /// Whether the latest poll found evidence of native use.
    pub(super) fn is_used(&self, key: &Key) -> bool {
        self.locks.get(key).is_some_and(|state| state.used_in == self.poll)
    }

    pub(super) fn is_free(&self, key: &Key) -> bool {
        self.locks.get(key).is_some_and(|state| state.is_free)
    }

    /// Whether the lock was in native use after `poll`, is free now, and has been idle for at least `idle_polls`.
    pub(super) fn is_freed_after(&self, key: &Key, poll: Poll, idle_polls: Poll) -> bool {
        let state = self.locks.get(key);
        state.is_some_and(|state| state.is_free && state.used_in > poll && state.idle_polls >= idle_polls)
    }

    /// Notes the native events that the last `polls` polls have found.
    fn note_events(&mut self, events: &EventHistory, polls: usize) {
        let Some(&from) = self.seqs.iter().take(polls).next_back() else { return };
        for event in events.rest_after(from).filter(|event| is_native(event)) {
            if let Some(state) = self.locks.get_mut(&Key::of_lock(&event.lock)) {
                let polls_ago = self.seqs.partition_point(|seq| *seq >= event.seq) as Poll;
                state.used_in = state.used_in.max(self.poll - polls_ago);
            }
        }
    }
}

fn is_native(event: &Event) -> bool {
    event.fence().is_none_or(|fence| event.key != AttemptKey::of_redis_lock(fence))
}

#[cfg(test)]
mod tests;
