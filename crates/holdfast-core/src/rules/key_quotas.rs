//! Whether a caller's quotas allow a transaction.

use crate::commands::outcome::Rejection;
use crate::keys::overlay::Overlay;
use crate::table::LockTable;
use crate::transactions::entry::Entry;
use crate::transactions::key::Key;
use crate::transactions::limits::RELEASE_BYTES_MAX;
use crate::values::caller::QuotaKind;
use crate::values::ids::Fence;
use crate::values::owner::Owner;

impl LockTable {
    /// Checks that the Redis locks and bytes added by these writes fit the caller's quotas.
    pub(crate) fn admit(
        &self,
        owner: &Owner,
        writes: &Overlay,
        key_bytes_max: Option<u64>,
    ) -> Result<(), Rejection> {
        if writes.next_redis_lock.fence.0 - 1 > Fence::MAX.0 {
            return Err(Rejection::FencesExhausted);
        }
        let Some(caller) = owner.caller() else { return Ok(()) };
        let is_own_redis_lock = |entry: &Entry| {
            entry.redis_lock.as_ref().is_some_and(|redis_lock| redis_lock.owner.caller() == Some(caller))
        };
        let more_redis_locks = self.growth(writes, |_, entry| is_own_redis_lock(entry).into());
        if more_redis_locks > 0 {
            self.callers.check(owner, QuotaKind::Holds, more_redis_locks as usize)?;
        }
        key_bytes_max.map_or(Ok(()), |limit| self.check_key_bytes(caller, writes, limit))
    }

    fn check_key_bytes(&self, caller: &str, writes: &Overlay, limit: u64) -> Result<(), Rejection> {
        let more = self
            .growth(writes, |key, entry| if entry.caller() == Some(caller) { entry.cost(key) } else { 0 });
        let used = self.usage(caller).key_bytes;
        if more == 0 || used + more <= limit.saturating_add(self.allowance(writes, limit)) {
            return Ok(());
        }
        Err(Rejection::QuotaFull { which: QuotaKind::KeyBytes, limit, used })
    }

    /// How many bytes a small release or renewal may exceed the quota by.
    ///
    /// A Redis lock can be deleted only once, so a deletion needs no bound. Other changes can be repeated, so they are limited.
    fn allowance(&self, writes: &Overlay, limit: u64) -> u64 {
        let takes_nothing = writes.next_redis_lock.fence.0 == self.counters.fence + 1;
        if !takes_nothing || writes.bytes > self.keys.bytes + RELEASE_BYTES_MAX {
            return 0;
        }
        let is_taken = |key: &Key| self.keys.entries.get(key).is_some_and(|entry| entry.redis_lock.is_some());
        let of_redis_locks = writes.written.iter().filter(|(key, _)| is_taken(key));
        let allowances = of_redis_locks
            .map(|(_, entry)| if entry.is_none() { u64::MAX } else { limit / 4 + RELEASE_BYTES_MAX });
        allowances.max().unwrap_or(0)
    }

    /// By how much the writes raise the sum of `measure` over all keys; 0 if they lower it.
    fn growth(&self, writes: &Overlay, measure: impl Fn(&Key, &Entry) -> u64) -> u64 {
        let before = writes.written.keys().filter_map(|key| Some(measure(key, self.keys.entries.get(key)?)));
        let after = writes.written.iter().filter_map(|(key, entry)| Some(measure(key, entry.as_ref()?)));
        after.sum::<u64>().saturating_sub(before.sum())
    }
}
