//! A new cluster from the state of another one: after a restore from a backup, or the loss of the quorum.
//!
//! The old cluster may have run on. So fences, tickets (also the ids of sessions) and event numbers continue far
//! above anything it can have reached. The first jump happens here, identically on every member. The second covers
//! the time until the new cluster starts: its first leader reports that in [`Op::AdvanceFences`], before any grant.
//!
//! A cluster's first fence is at least [`FENCES_PER_MS`] times its start time in Unix milliseconds. No cluster grants
//! that fast, so a later cluster has higher fences, whatever state it was seeded with. An implausible clock is ignored.

use triomphe::Arc;

use crate::commands::op::{Batch, Op};
use crate::events::event::Intervention;
use crate::locks::lock::Lock;
use crate::locks::origins::{Origins, SoleOrigin};
use crate::locks::presence::Nodes;
use crate::planted::{Bug, planted};
use crate::table::LockTable;
use crate::time::lease::LeaseSpan;
use crate::values::ids::{ClusterId, Fence, NodeId, StorageId};
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;

/// The minimum jump of tickets and event numbers, and of fences if the clock is implausible.
pub const JUMP: u64 = 1 << 32;
/// An upper bound on the number of grants per millisecond.
pub const FENCES_PER_MS: u64 = 256;
/// A clock that shows a time outside of the years 2020 to 2200 is wrong.
const PLAUSIBLE_UNIX_MS: std::ops::Range<u64> = 1_577_836_800_000..7_258_118_400_000;
/// The largest jump for elapsed time, whatever the clock says: 34 years.
const JUMP_FOR_TIME_MAX: u64 = 1 << 48;

/// What a reseed does with the holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holds {
    /// The holds keep their tokens, and their TTLs restart.
    Kept,
    /// The holds are revoked.
    Ended(Intervention),
}

/// The parameters of a reseed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reseed {
    /// The id of the new cluster.
    pub cluster: ClusterId,
    /// The wall clock time of the old state, in milliseconds since 1970.
    pub since_unix_ms: u64,
    /// The last fence known to be committed; none if all are. Holds with a higher fence get a new one, because the old
    /// cluster may have granted the same fence to another holder.
    pub last_known_fence: Option<Fence>,
    /// Whether existing holds are kept or revoked.
    pub holds: Holds,
}

/// The fence counter is too close to its maximum to be raised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot raise the fence counter by {JUMP}: it is at {0}, too close to the maximum of {max}", max = Fence::MAX)]
pub struct FencesUsedUp(pub Fence);

/// The first fence of a cluster that starts at this time; none for an implausible time.
fn first_fence(unix_ms: u64) -> Option<u64> {
    PLAUSIBLE_UNIX_MS.contains(&unix_ms).then(|| unix_ms * FENCES_PER_MS)
}

impl LockTable {
    /// The initial state of a cluster: its identity, its first members with their data directories, and its first fence.
    pub fn bootstrap(
        cluster: ClusterId,
        members: impl IntoIterator<Item = (NodeId, StorageId)>,
        unix_ms: u64,
    ) -> Self {
        let mut table = Self::default();
        table.cluster.id = Some(cluster);
        table.counters.fence = first_fence(unix_ms).filter(|_| !planted(Bug::FencesBeginAtOne)).unwrap_or(0);
        // The cluster has not started, and has no predecessor whose running time it must skip.
        table.cluster.fence_advance_since_ms = Some(u64::MAX);
        for (node, storage) in members {
            table.cluster.nodes.register(node, storage);
        }
        table
    }

    /// Starts a [bootstrapped](Self::bootstrap) cluster at a version that all its first members support.
    #[must_use]
    pub fn at_version(mut self, version: ClusterVersion) -> Self {
        self.cluster.version = version;
        self
    }

    /// Turns this table into the initial state of a new cluster.
    ///
    /// Holds, waits, sessions and keys are kept, and their TTLs restart. Waiters are absent until their clients retry. Watchers
    /// see a gap.
    ///
    /// # Errors
    /// Fails without changing anything if the fence counter is too close to its maximum.
    pub fn reseed(&mut self, reseed: &Reseed) -> Result<(), FencesUsedUp> {
        if self.counters.fence > Fence::MAX.0 - 2 * JUMP {
            return Err(FencesUsedUp(Fence(self.counters.fence)));
        }
        let last_known = reseed.last_known_fence.unwrap_or(Fence(self.counters.fence));
        self.jump(reseed.since_unix_ms);
        self.cluster.id = Some(reseed.cluster);
        self.cluster.nodes = Nodes::default();
        let names: Vec<LockName> = self.locks.keys().cloned().collect();
        names.iter().for_each(|name| self.restart_leases(name, last_known));
        self.restart_sessions();
        self.restart_keys(last_known);
        if let Holds::Ended(by) = &reseed.holds {
            names.iter().for_each(|name| self.end_holds_of(name, by));
            self.end_redis_locks(by);
        }
        self.grant_after_node_down();
        Ok(())
    }

    /// The wall clock time of the state that the cluster was seeded with, in milliseconds since 1970; none once it
    /// has started.
    pub fn fence_advance_since_ms(&self) -> Option<u64> {
        self.cluster.fence_advance_since_ms
    }

    /// Raises the counters a second time, by the elapsed time on the first leader's wall clock.
    pub(crate) fn advance_fences(&mut self, batch: &Batch) {
        let unix_ms = batch.ops.iter().find_map(|op| match op {
            Op::AdvanceFences { unix_ms } => Some(*unix_ms),
            _ => None,
        });
        let Some((since, now)) = self.cluster.fence_advance_since_ms.zip(unix_ms) else { return };
        self.cluster.fence_advance_since_ms = None;
        let by = now.saturating_sub(since).saturating_mul(FENCES_PER_MS).min(JUMP_FOR_TIME_MAX);
        if !planted(Bug::RestoredClusterSkipsClock) {
            self.counters.fence = self.counters.fence.saturating_add(by).min(Fence::MAX.0);
        }
        self.shift_numbers(by);
    }

    /// Raises the counters for a reseed. The fence counter moves to the initial fence for the time `since`.
    fn jump(&mut self, since: u64) {
        match first_fence(since).filter(|first| *first > self.counters.fence) {
            Some(first) => {
                self.counters.fence = first;
                self.cluster.fence_advance_since_ms = Some(since);
            }
            // The clock is behind the fences or implausible, so jump by a fixed distance.
            None => {
                self.counters.fence += JUMP;
                self.cluster.fence_advance_since_ms.get_or_insert(since);
            }
        }
        self.shift_numbers(JUMP);
    }

    fn shift_numbers(&mut self, by: u64) {
        self.counters.ticket += by;
        self.counters.seq += by;
        self.history.shift(by);
    }

    fn restart_leases(&mut self, name: &LockName, last_known: Fence) {
        let Self { locks, indexes, counters, now, .. } = self;
        let timers = &mut indexes.timers;
        let last_fence = &mut counters.fence;
        let lock = Arc::make_mut(locks.get_mut(name).expect("the lock exists"));
        for hold in lock.holders.iter_mut() {
            hold.delivered_to = SoleOrigin::NONE;
            if let Some(unclaimed) = hold.unclaimed_mut() {
                unclaimed.origins = Origins::none();
            }
            if hold.fence > last_known && *last_fence < Fence::MAX.0 {
                *last_fence += 1;
                let former = std::mem::replace(&mut hold.fence, Fence(*last_fence));
                let cooldown = lock.extras.get_mut().and_then(|extras| extras.cooldown.as_mut());
                let done = cooldown.and_then(|cooldown| cooldown.done.as_mut());
                done.filter(|done| done.fence == former).into_iter().for_each(|done| done.fence = hold.fence);
            }
            let former = hold.own_deadline();
            if let Some(own) = hold.lease.own().filter(|_| !hold.is_releasing()) {
                hold.lease = hold.within_max(LeaseSpan::begin(*now, own.ttl)).into();
            }
            former.into_iter().for_each(|at| timers.clear(at, hold.ticket));
            hold.own_deadline().into_iter().for_each(|at| timers.set(at, hold.ticket, name));
        }
        lock.waiters_mut().for_each(|waiter| waiter.origins = Origins::none());
    }

    fn restart_sessions(&mut self) {
        let ids: Vec<_> = self.sessions.live().keys().copied().collect();
        for id in ids {
            let span = &mut self.sessions.get_mut(id).expect("the session exists").span;
            let former = std::mem::replace(span, LeaseSpan::begin(self.now, span.ttl));
            let deadline = span.deadline;
            self.indexes.timers.clear_session(former.deadline, id);
            self.indexes.timers.set_session(deadline, id);
        }
    }

    /// Revokes Redis locks, except those that may be counters. Resetting a counter would do more harm than
    /// leaving a lock for an operator to release.
    fn end_redis_locks(&mut self, by: &Intervention) {
        // Data copied from Redis can look like a lock. Preserve its record, so that a hand-back does not delete it from Redis.
        let originals = self.cluster.originals.clone();
        for redis_lock in self.redis_locks().from("") {
            if self.keys.entries.get(redis_lock.key).is_some_and(|entry| entry.may_be_counter()) {
                continue;
            }
            self.force_release(&redis_lock.lock(), redis_lock.fence, by).expect("the hold exists");
            let events = std::mem::take(&mut self.entry.events);
            self.history.extend(&events);
            self.keys.changes.clear();
        }
        self.cluster.originals = originals;
    }

    fn end_holds_of(&mut self, name: &LockName, by: &Intervention) {
        let fences = |lock: &Arc<Lock>| lock.holders.iter().map(|hold| hold.fence).collect::<Vec<_>>();
        let holders = self.locks.get(name).map(fences);
        for fence in holders.unwrap_or_default() {
            self.force_release(name, fence, by).expect("the hold exists");
        }
        let events = std::mem::take(&mut self.entry.events);
        self.history.extend(&events);
    }
}

#[cfg(test)]
mod tests;
