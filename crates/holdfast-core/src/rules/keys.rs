//! Applies transactions, expires keys, and records when Redis locks are acquired and released.
//!
//! A key and a lock with the same name exclude each other: the key can be created only while the lock is not in use, and the lock
//! can be granted only while the key does not exist.

use std::collections::BTreeMap;

use triomphe::Arc;

use crate::commands::outcome::{CommandOutput, Outcome};
use crate::events::cause::Cause;
use crate::events::event::EventKind;
use crate::keys::overlay::{Base, Overlay, Written};
use crate::keys::space::{KeyChange, KeyState, RedisLockView};
use crate::planted::if_planted;
use crate::table::LockTable;
use crate::time::epoch::Epoch;
use crate::transactions::effect::{Change, Effect, Expiry};
use crate::transactions::entry::{Entry, RedisLock};
use crate::transactions::key::Key;
use crate::transactions::transaction::{Author, CallId, Proposal, Step, Transaction, Verdict};
use crate::values::caller::CallerName;
use crate::values::ids::{AttemptKey, Fence};
use crate::values::owner::Owner;
use crate::values::share::Share;
use crate::values::slots::Slots;
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;

/// The writes of a transaction that can be committed.
pub(super) struct Staged<'a> {
    writes: Vec<(Key, Written, &'a Step)>,
    pub(super) overlay: Overlay,
}

impl LockTable {
    pub(crate) fn transact(&mut self, transaction: &Transaction, key_bytes_max: Option<u64>) -> Outcome {
        let Transaction { id, reserves, author, proposal } = transaction;
        self.keys.state.revision += 1;
        self.keys.state.epoch = self.key_epoch();
        self.keys.state.reservations.prune(self.now);
        if let Some(is_committed) = self.keys.state.decisions.get(id) {
            return Ok(self.verdict(id.call, is_committed));
        }
        let is_blocked = self.is_blocked(id.call, proposal);
        let may_commit = !is_blocked && self.is_current(proposal) && self.is_on_time(proposal);
        let staged = if may_commit { self.stage(author, proposal) } else { None };
        let Some(staged) = staged else {
            self.keys.state.decisions.insert(id, false);
            if is_blocked || *reserves {
                self.keys.state.reservations.reserve(id.call, proposal, self.now);
            }
            return Ok(self.verdict(id.call, false));
        };
        let admitted = self.admit(&author.owner, &staged.overlay, key_bytes_max);
        self.keys.state.decisions.insert(id, admitted.is_ok());
        self.keys.state.reservations.remove(id.call);
        admitted?;
        self.commit(author, proposal, &staged);
        Ok(self.verdict(id.call, true))
    }

    pub(crate) fn unreserve(&mut self, call: CallId) -> Outcome {
        self.keys.state.revision += 1;
        self.keys.state.reservations.remove(call);
        Ok(CommandOutput::Done)
    }

    /// Whether all keys that the proposal has read are unchanged, and are still served.
    pub fn is_current(&self, proposal: &Proposal) -> bool {
        if !self.serves_keys() {
            return false;
        }
        proposal.conditions.iter().all(|(key, condition)| {
            let version = self.keys.entries.get(key).map(|entry| entry.version);
            let is_as_locked = |was_locked| was_locked == self.key_base().lock_in_use(key).is_some();
            version == condition.version && condition.is_locked.is_none_or(is_as_locked)
        })
    }

    /// Whether an older call has reserved a key that the proposal writes.
    pub fn is_blocked(&self, call: CallId, proposal: &Proposal) -> bool {
        self.keys.state.reservations.block(call, proposal)
    }

    /// A deposed leader's clock may have run ahead. A script that has read it could remove leases that have not
    /// expired.
    fn is_on_time(&self, proposal: &Proposal) -> bool {
        let Some(clock) = proposal.clock else { return true };
        let epoch_unix_ms = self.key_epoch().map_or(0, |epoch| epoch.at(clock.now));
        clock.now <= self.now && clock.epoch_unix_ms == epoch_unix_ms
    }

    pub(crate) fn set_epoch(&mut self, unix_ms: u64) -> Outcome {
        let epoch = self.keys.state.epoch.unwrap_or(Epoch::fixed(unix_ms));
        self.keys.state.epoch = Some(epoch.corrected(self.now, unix_ms));
        Ok(CommandOutput::Done)
    }

    fn key_base(&self) -> Base<'_> {
        Base {
            entries: &self.keys.entries,
            locks: &self.locks,
            nodes: &self.cluster.nodes,
            prefixes: &self.cluster.prefixes.prefixes,
            now: self.now,
        }
    }

    fn verdict(&self, call: CallId, is_committed: bool) -> CommandOutput {
        let KeyState { revision, ref reservations, .. } = self.keys.state;
        if is_committed {
            return CommandOutput::Transacted(Verdict::Committed { revision });
        }
        CommandOutput::Transacted(Verdict::Conflict { revision, is_reserved: reservations.has(call) })
    }

    /// Computes the writes. Returns `None` if an effect is rejected, so that the node reruns the commands and
    /// gets the error.
    pub(super) fn stage<'a>(&mut self, author: &Author, proposal: &'a Proposal) -> Option<Staged<'a>> {
        let mut owner = author.owner.clone();
        self.indexes.owners.intern(&mut owner);
        let fence = Fence(self.counters.fence + 1);
        let caller = author.owner.caller().filter(|_| self.cluster.version >= ClusterVersion::KEY_QUOTAS);
        let mut overlay = Overlay {
            written: BTreeMap::new(),
            bytes: self.keys.bytes,
            bytes_max: proposal.bytes_max,
            version: self.keys.state.revision,
            now: self.now,
            caller: caller.and_then(|name| CallerName::new(name).ok()),
            next_redis_lock: RedisLock { fence, owner, granted_at: self.now, connection: author.connection },
        };
        let mut writes = Vec::new();
        for step in &proposal.steps {
            let report = |key: &Key, entry: &Written| writes.push((key.clone(), entry.clone(), step));
            overlay.apply(self.key_base(), step, report).ok()?;
        }
        Some(Staged { writes, overlay })
    }

    pub(super) fn commit(
        &mut self,
        author: &Author,
        proposal: &Proposal,
        Staged { writes, overlay }: &Staged<'_>,
    ) {
        self.counters.fence = overlay.next_redis_lock.fence.0 - 1;
        self.report_dropped_lists(writes, overlay);
        for (key, entry, step) in writes {
            self.mark_original_changed(key);
            let former = self.put_key(key, entry.clone());
            let redis_lock = former.as_ref().and_then(|former| former.redis_lock.as_ref());
            let fence = entry.as_ref().and_then(|entry| entry.fence());
            if let Some(redis_lock) = redis_lock.filter(|redis_lock| Some(redis_lock.fence) != fence) {
                self.end_redis_lock(key, redis_lock, cause_of_end(redis_lock, author, step));
            }
            if let Some(entry) =
                entry.as_ref().filter(|_| fence != redis_lock.map(|redis_lock| redis_lock.fence))
            {
                // A later step may set the TTL.
                let last = overlay.written[key].as_ref().filter(|last| last.fence() == fence);
                self.begin_redis_lock(key, last.unwrap_or(entry));
            }
        }
        for effect in proposal.effects() {
            if let Effect::Publish { channel, message } = effect {
                let change = KeyChange::Message { channel: channel.clone(), message: message.clone() };
                self.keys.changes.push((self.keys.state.revision, change));
            }
        }
        for (key, _) in overlay.written.iter().filter(|(_, entry)| entry.is_none()) {
            self.grant_lock_of(key);
        }
    }

    /// Reports each list that these writes remove in another way than by popping its last element.
    fn report_dropped_lists(&mut self, writes: &[(Key, Written, &Step)], overlay: &Overlay) {
        let is_list = |entry: Option<&Arc<Entry>>| entry.is_some_and(|entry| entry.is_list());
        for (key, entry, step) in writes {
            let is_removed =
                !is_list(entry.as_ref()) && !matches!(step.effect, Effect::Write(_, Change::ListPop(..)));
            if is_removed && is_list(self.keys.entries.get(key)) && !is_list(overlay.written[key].as_ref()) {
                self.keys.changes.push((self.keys.state.revision, KeyChange::ListDropped(key.clone())));
            }
        }
    }

    pub(crate) fn expire_first_key(&mut self) {
        if let Some(key) = self.keys.first_due().cloned() {
            self.remove_key(&key, Cause::Expired);
        }
    }

    pub(crate) fn expire_key_if_overdue(&mut self, key: &Key) {
        if self.keys.entries.get(key).and_then(|entry| entry.deadline()).is_some_and(|at| at <= self.now) {
            self.remove_key(key, Cause::Expired);
        }
    }

    /// Deletes the key that has this name and fence, for an operator. Returns whether there was one.
    pub(crate) fn force_redis_lock(&mut self, name: &LockName, fence: Fence) -> bool {
        let key = self
            .keys
            .redis_locks_named(name)
            .find(|redis_lock| redis_lock.fence == fence)
            .map(|redis_lock| redis_lock.key.clone());
        let Some(key) = key else { return false };
        self.mark_original_changed(&key);
        self.remove_key(&key, Cause::Forced);
        true
    }

    /// Restarts the TTLs for a new cluster, and replaces the fences above the last known one.
    pub(crate) fn restart_keys(&mut self, last_known: Fence) {
        let KeyState { revision, epoch, .. } = self.keys.state;
        self.keys.state = KeyState { revision, epoch, ..KeyState::default() };
        for (key, entry) in self.keys.entries.clone() {
            let mut entry = Arc::unwrap_or_clone(entry);
            if let Some(lease) = entry.lease {
                entry.set_expiry(Expiry::AfterMs(lease.ttl_ms.get()), self.now);
            }
            if let Some(redis_lock) =
                entry.redis_lock.as_mut().filter(|redis_lock| redis_lock.fence > last_known)
            {
                redis_lock.fence = self.next_fence().unwrap_or(redis_lock.fence);
            }
            self.keys.put(&key, Some(Arc::new(entry)));
        }
    }

    /// Whether a Redis key with the same name blocks this lock.
    pub(crate) fn is_blocked_by_key(&self, name: &LockName) -> bool {
        self.keys.of_lock(name).is_some()
    }

    pub(super) fn remove_key(&mut self, key: &Key, cause: Cause) {
        self.keys.state.revision += 1;
        let former = self.put_key(key, None);
        if former.as_ref().is_some_and(|former| former.is_list()) {
            self.keys.changes.push((self.keys.state.revision, KeyChange::ListDropped(key.clone())));
        }
        if let Some(redis_lock) = former.as_ref().and_then(|former| former.redis_lock.as_ref()) {
            self.end_redis_lock(key, redis_lock, cause);
        }
        self.grant_lock_of(key);
    }

    fn put_key(&mut self, key: &Key, entry: Written) -> Written {
        self.keys.changes.push((self.keys.state.revision, KeyChange::Key(key.clone())));
        if let Some(entry) = &entry {
            self.callers.count_by_name(entry.caller(), |usage| usage.key_bytes += entry.cost(key));
        }
        let former = self.keys.put(key, entry)?;
        self.callers.count_by_name(former.caller(), |usage| usage.key_bytes -= former.cost(key));
        Some(former)
    }

    /// After a key is removed, grants the lock with the same name to its waiters.
    fn grant_lock_of(&mut self, key: &Key) {
        if_planted!(KeyLeavesWaiters, return);
        let lock = key.lock_name().and_then(|name| self.locks.get_key_value(name));
        if let Some(name) = lock.map(|(name, _)| name.clone()) {
            self.grant_next(&name);
        }
    }

    fn begin_redis_lock(&mut self, key: &Key, entry: &Entry) {
        let name = key.display_name();
        let Some(redis_lock) = RedisLockView::of(name.as_str(), key, entry) else { return };
        let what = EventKind::Acquired {
            fence: redis_lock.fence,
            ttl: redis_lock.ttl,
            expires_in_ms: redis_lock.expires_in_ms(self.now),
            metadata: redis_lock.metadata(),
            from_queue: false,
            max_left_ms: None,
            waited_ms: None,
        };
        self.emit_of_redis_lock(&name, redis_lock.owner, redis_lock.fence, what);
    }

    fn end_redis_lock(&mut self, key: &Key, redis_lock: &RedisLock, cause: Cause) {
        let what = EventKind::Ended {
            fence: redis_lock.fence,
            cause,
            held_ms: self.now.since(redis_lock.granted_at),
        };
        self.emit_of_redis_lock(&key.display_name(), &redis_lock.owner, redis_lock.fence, what);
    }

    fn emit_of_redis_lock(&mut self, name: &LockName, owner: &Owner, fence: Fence, what: EventKind) {
        self.emit(
            name,
            (owner.clone(), AttemptKey::of_redis_lock(fence), Share::Exclusive, Slots::NONE),
            None,
            what,
        );
    }
}

/// A Redis lock counts as deleted if another connection removed or replaced it without reading it first.
fn cause_of_end(redis_lock: &RedisLock, author: &Author, step: &Step) -> Cause {
    let is_whole = !matches!(&step.effect, Effect::Write(_, change) if !change.is_whole());
    let is_deleted = is_whole && !step.has_looked && redis_lock.connection != author.connection;
    if is_deleted { Cause::Deleted } else { Cause::Released }
}
