//! Classifies a draft's effects as an acquire, a release or a plain write.

use crate::keys::draft::{Checkpoint, Draft, FIRST_FENCE};
use crate::transactions::effect::{Change, Effect, Expiry};
use crate::transactions::key::Key;
use crate::transactions::limits::RELEASE_BYTES_MAX;
use crate::values::memory::{Growth, ORIGINAL_BYTES};

/// The length of the longest counter. Releasing a permit of a semaphore can add a digit to one.
const COUNTER_BYTES_MAX: u64 = 20;

impl Draft {
    /// Whether the draft has any effects.
    pub fn has_effects(&self) -> bool {
        !self.steps.is_empty()
    }

    /// The effects since the checkpoint, in order.
    pub fn effects_since(&self, Checkpoint { steps: len, .. }: Checkpoint) -> impl Iterator<Item = &Effect> {
        self.steps.iter().skip(len).map(|step| &step.effect)
    }

    /// The keys that the draft has taken and still holds.
    pub fn taken(&self) -> impl Iterator<Item = &Key> {
        let written = self.overlay.written.iter();
        written.filter_map(|(key, entry)| (entry.as_ref()?.fence()? >= FIRST_FENCE).then_some(key))
    }

    /// Whether the draft acquires a Redis lock or needs more space. Growth is ignored if it also deletes a key, as in a release.
    pub fn adds_state(&self) -> bool {
        let grows = self.overlay.bytes > self.source.bytes && !self.deletes_a_key();
        grows || self.overlay.next_redis_lock.fence > FIRST_FENCE
    }

    /// How the draft grows the table.
    ///
    /// Only a single command, script or transaction counts as a holder's, so that other writes cannot pass by sharing a
    /// pipeline with a renewal. After a rejection, the commands of a pipeline run one by one.
    pub fn growth(&self) -> Growth {
        if self.taken().any(|key| self.taker(key).is_none()) {
            return Growth::NewState;
        }
        match self.overlay.bytes.saturating_sub(self.source.bytes) {
            0 => Growth::None,
            _ if self.command > 1 => Growth::NewState,
            added if added > RELEASE_BYTES_MAX => Growth::NewState,
            added if added <= COUNTER_BYTES_MAX || self.deletes_a_redis_lock() => Growth::ForRelease,
            _ if self.changes_a_redis_lock() || self.deletes_a_key() => Growth::ForHolder,
            _ => Growth::NewState,
        }
    }

    /// Estimates the memory that the written keys would need in the table, if a take-over copied them from Redis.
    pub fn memory_of_import(&self) -> u64 {
        let written = self.overlay.written.iter();
        written.filter_map(|(key, entry)| Some(entry.as_ref()?.memory(key) + ORIGINAL_BYTES)).sum()
    }

    fn deletes_a_redis_lock(&self) -> bool {
        self.overlay.written.iter().any(|(key, entry)| entry.is_none() && self.taker(key).is_some())
    }

    fn deletes_a_key(&self) -> bool {
        self.overlay
            .written
            .iter()
            .any(|(key, entry)| entry.is_none() && self.source.entries.contains_key(key))
    }

    /// Whether the draft has acquired a Redis lock since the checkpoint and still holds it.
    pub fn has_taken_since(&self, checkpoint: Checkpoint) -> bool {
        let mut entries = self.overlay.written.values().flatten();
        self.overlay.next_redis_lock.fence > checkpoint.next_fence
            && entries.any(|entry| entry.fence() >= Some(checkpoint.next_fence))
    }

    /// Whether the effects since the checkpoint acquire or end a Redis lock, and so must be attributed to their client.
    pub fn needs_author_since(&self, checkpoint: Checkpoint) -> bool {
        if self
            .effects_since(checkpoint)
            .all(|effect| effect.key().is_some_and(|key| self.stays_counter(key)))
        {
            return false;
        }
        let ends_redis_lock = |effect: &Effect| match effect {
            Effect::Write(key, change) => change.is_whole() && self.taker(key).is_some(),
            Effect::Flush(_) => true,
            Effect::Publish { .. } => false,
        };
        self.overlay.next_redis_lock.fence > checkpoint.next_fence
            || self.effects_since(checkpoint).any(ends_redis_lock)
    }

    /// Detects a counter that a script updates with `GET` and `SET`. It is recorded as a Redis lock, but has no
    /// holder.
    fn stays_counter(&self, key: &Key) -> bool {
        let is_counter = self.entry(key).is_some_and(|entry| entry.may_be_counter());
        is_counter && self.source.entries.get(key).is_some_and(|entry| entry.may_be_counter())
    }

    /// Whether the effects since the checkpoint look like a release or a renewal, and acquire no lock.
    pub fn ends_or_extends_since(&self, checkpoint: Checkpoint) -> bool {
        !self.has_taken_since(checkpoint)
            && self.effects_since(checkpoint).any(|effect| self.ends_or_extends(effect))
    }

    /// Whether the draft modifies a committed Redis lock.
    pub fn changes_a_redis_lock(&self) -> bool {
        self.overlay.written.keys().any(|key| self.taker(key).is_some())
    }

    /// Whether the effects since the checkpoint may use the reserved space. They must modify an existing Redis lock, acquire no
    /// new lock, and add only a few bytes.
    pub fn is_small_release_since(&self, checkpoint: Checkpoint) -> bool {
        let mut written = self.effects_since(checkpoint).filter_map(Effect::key);
        let is_small = self.overlay.bytes <= checkpoint.bytes + RELEASE_BYTES_MAX;
        is_small && !self.has_taken_since(checkpoint) && written.any(|key| self.taker(key).is_some())
    }

    fn ends_or_extends(&self, effect: &Effect) -> bool {
        let Effect::Write(key, change) = effect else { return false };
        match change {
            Change::Set(_, Expiry::AfterMs(_) | Expiry::At { .. }) | Change::SortedSetAdd(..) => {
                self.taker(key).is_some()
            }
            Change::Set(..)
            | Change::SetCounter(_)
            | Change::HashSet(..)
            | Change::SetAdd(_)
            | Change::ListPush(..)
            | Change::CopyOf(_) => false,
            Change::Delete
            | Change::Expire(_)
            | Change::HashDelete(_)
            | Change::SetRemove(_)
            | Change::SortedSetRemove(_)
            | Change::SortedSetRemoveRange { .. }
            | Change::ListPop(..)
            | Change::ListRemove { .. }
            | Change::ListTrim { .. } => true,
        }
    }
}
