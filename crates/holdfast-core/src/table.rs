//! The replicated state, and its accessors. The functions that change it are in `rules`.

use std::collections::{BTreeSet, VecDeque};

use imbl::OrdMap;
use triomphe::Arc;

use crate::activity::recent::Activity;
use crate::callers::Callers;
use crate::commands::outcome::Grant;
use crate::events::event::Event;
use crate::events::history::EventHistory;
use crate::keys::space::KeySpace;
use crate::locks::cooldown::CooldownTimers;
use crate::locks::dismissals::Dismissals;
use crate::locks::hold::Hold;
use crate::locks::lock::Lock;
use crate::locks::many::MultiLockIndex;
use crate::locks::memory::RecordBytes;
use crate::locks::periods::Periods;
use crate::locks::pools::Pools;
use crate::locks::presence::Nodes;
use crate::locks::tombstone::Tombstones;
use crate::locks::wait_index::Waits;
use crate::locks::waiter::Waiter;
use crate::sessions::registry::Sessions;
use crate::time::lease::{Lease, LeaseRequest, LeaseSpan};
use crate::time::timers::Timers;
use crate::time::units::ClusterTime;
use crate::time::wall_clock::WallClock;
use crate::transactions::upstream::{Originals, UpstreamState};
use crate::values::access::AccessPolicy;
use crate::values::caller::Usage;
use crate::values::ids::{AttemptKey, ClusterId, Fence, NodeId, Origin, StorageId, Ticket};
use crate::values::lock_list::AttemptRef;
use crate::values::owner_pool::OwnerPool;
use crate::values::prefixes::OwnedPrefixes;
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;

/// The replicated state: locks, sessions, keys, tombstones and the latest events.
///
/// Use [`LockTable::snapshot`] for a cheap copy. A clone also copies the index of all deadlines.
#[derive(Clone, Debug, Default)]
pub struct LockTable {
    pub(crate) now: ClusterTime,
    pub(crate) cluster: ClusterState,
    pub(crate) counters: Counters,
    pub(crate) locks: OrdMap<LockName, Arc<Lock>>,
    /// Attempts at many locks.
    pub(crate) many: MultiLockIndex,
    pub(crate) tombstones: Tombstones,
    pub(crate) dismissals: Dismissals,
    pub(crate) periods: Periods,
    pub(crate) sessions: Sessions,
    pub(crate) keys: KeySpace,
    pub(crate) callers: Callers,
    pub(crate) history: EventHistory,
    pub(crate) activity: Activity,
    pub(crate) indexes: Indexes,
    pub(crate) entry: CurrentEntry,
}

/// What the table knows about its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterState {
    pub(crate) id: Option<ClusterId>,
    pub(crate) version: ClusterVersion,
    pub(crate) nodes: Nodes,
    pub(crate) access: AccessPolicy,
    pub(crate) prefixes: OwnedPrefixes,
    pub(crate) upstream: Arc<UpstreamState>,
    pub(crate) originals: Originals,
    pub(crate) wall_clock: WallClock,
    /// See [`LockTable::fence_advance_since_ms`].
    pub(crate) fence_advance_since_ms: Option<u64>,
}

/// The last fence, ticket and event number that were handed out; 0 before the first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counters {
    pub(crate) fence: u64,
    pub(crate) ticket: u64,
    pub(crate) seq: u64,
}

/// Indexes derived from the rest of the table. Snapshots omit them, and a restore rebuilds them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Indexes {
    pub(crate) timers: Timers,
    /// The attempts that wait, at any lock.
    pub(crate) waits: Waits,
    /// Free locks with waiters: all are absent, or the first needs other locks too.
    pub(crate) free_with_waiters: BTreeSet<LockName>,
    /// Locks with room whose first present waiter blocks the others. They are served again when a node becomes absent.
    ///
    /// An extra lock is harmless, but a missing one changes the order of grants. Reindex a lock whenever one of its
    /// waiters becomes present.
    pub(crate) head_blocked: BTreeSet<LockName>,
    /// How many holds have a deadline of their own.
    pub(crate) deadlines: usize,
    /// The ends of the cooldowns.
    pub(crate) cooldown: CooldownTimers,
    /// Locks that have only a cooldown.
    pub(crate) cooling_down: BTreeSet<LockName>,
    /// The slots in use.
    pub(crate) pools: Pools,
    pub(crate) owners: OwnerPool,
    /// For [`LockTable::memory`]. No rule reads it.
    pub(crate) bytes: RecordBytes,
}

/// The state of the log entry that is being applied. A snapshot leaves it out.
#[derive(Clone, Debug, Default)]
pub(crate) struct CurrentEntry {
    /// Locks whose queues must be served before the current command ends.
    pub(crate) grant_pending: VecDeque<LockName>,
    pub(crate) events: Vec<Event>,
    /// The requests that started or joined a wait. Kept until the next entry is applied.
    pub(crate) arrivals: Vec<Arrival>,
}

/// A call that started or joined a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// The attempt's key, at its first lock if it has several.
    pub key: AttemptKey,
    /// The call.
    pub origin: Origin,
    /// The number of events that the entry emitted before this request.
    pub events_before: usize,
}

impl LockTable {
    /// Cluster time of the last entry.
    pub fn now(&self) -> ClusterTime {
        self.now
    }

    /// When the leader has to append the next entry, even without a command.
    pub fn next_due(&self) -> Option<ClusterTime> {
        let lapse =
            if self.indexes.head_blocked.is_empty() { None } else { self.cluster.nodes.next_lapse(self.now) };
        self.indexes
            .timers
            .next_due()
            .into_iter()
            .chain(lapse)
            .chain(self.indexes.cooldown.next_due())
            .chain(self.keys.next_due())
            .min()
    }

    /// Whether cluster time must keep advancing because a lease, wait, session, delay, period or TTL is
    /// running.
    pub fn is_busy(&self) -> bool {
        self.indexes.timers.len() > 0
            || self.indexes.cooldown.next_due().is_some()
            || self.keys.next_due().is_some()
    }

    /// Whether the only running timers are periods of completed runs, which are long.
    pub fn has_only_period_timers(&self) -> bool {
        self.indexes.timers.len() == 0
            && self.indexes.cooldown.has_no_delay()
            && self.keys.next_due().is_none()
    }

    /// The calls that started or joined a wait in the last entry, in order.
    pub fn arrivals(&self) -> &[Arrival] {
        &self.entry.arrivals
    }

    /// The cluster id, assigned at bootstrap.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster.id
    }

    /// The version that the cluster is at.
    pub fn version(&self) -> ClusterVersion {
        self.cluster.version
    }

    /// The access policy.
    pub fn access(&self) -> &AccessPolicy {
        &self.cluster.access
    }

    /// The holds, waits and sessions of a caller.
    pub fn usage(&self, caller: &str) -> Usage {
        self.callers.usage(caller)
    }

    /// The usage of every caller that has any, by name.
    pub fn usages(&self) -> impl Iterator<Item = (&str, Usage)> {
        self.callers.usages.iter().map(|(caller, usage)| (&**caller, *usage))
    }

    /// The last events, as of now.
    pub fn event_history(&self) -> EventHistory {
        self.history.clone()
    }

    /// The data directory that a node has registered.
    pub fn storage_of(&self, node: NodeId) -> Option<StorageId> {
        self.cluster.nodes.storage(node)
    }

    /// How many nodes this cluster has had, including those that were removed.
    pub fn nodes_len(&self) -> usize {
        self.cluster.nodes.count()
    }

    /// The last fence that was handed out; 0 if none was.
    pub fn last_fence(&self) -> u64 {
        self.counters.fence
    }

    /// The number of the last event.
    pub fn seq(&self) -> u64 {
        self.counters.seq
    }

    /// The wall clock time of `at` in milliseconds since 1970, for display; none before a leader has reported one.
    pub fn wall_clock(&self, at: ClusterTime) -> Option<u64> {
        self.cluster.wall_clock.at(at)
    }

    /// A copy of the samples that [`Self::wall_clock`] uses.
    pub fn wall_clock_samples(&self) -> WallClock {
        self.cluster.wall_clock.clone()
    }

    /// Whether the lock is currently held with this fence.
    pub fn is_held_by(&self, lock: &LockName, fence: Fence) -> bool {
        self.locks.get(lock).is_some_and(|lock| lock.holders.iter().any(|hold| hold.fence == fence))
            || self.keys.redis_locks_named(lock).any(|redis_lock| redis_lock.fence == fence)
    }

    /// The requests that may still claim this grant from the queue. Empty once it is claimed.
    pub fn unclaimed_calls(&self, lock: &LockName, fence: Fence) -> impl Iterator<Item = Origin> {
        let hold = self.locks.get(lock).and_then(|lock| lock.holders.iter().find(|hold| hold.fence == fence));
        let unclaimed = hold.and_then(|hold| hold.extras.unclaimed.as_ref());
        unclaimed.into_iter().flat_map(|unclaimed| unclaimed.origins.iter())
    }

    /// The number of permits, while the lock is used as a semaphore.
    pub fn limit_of(&self, lock: &LockName) -> Option<u32> {
        self.locks.get(lock)?.extras.limit
    }

    pub(crate) fn lock_mut(&mut self, lock: &LockName) -> Option<&mut Lock> {
        self.locks.get_mut(lock).map(Arc::make_mut)
    }

    /// The attempt's entry in the queue of the lock, if it waits there.
    pub(crate) fn waiter(&self, name: &LockName, key: &AttemptKey) -> Option<&Waiter> {
        let ticket = self.indexes.waits.ticket(key)?;
        self.locks.get(name)?.waiter(ticket)
    }

    /// The present waiters of a lock, in order.
    pub(crate) fn present_waiters<'a>(&'a self, lock: &'a Lock) -> impl Iterator<Item = &'a Waiter> {
        // `filter` compiles to one call per waiter here, and queues are long.
        let mut waiters = lock.waiters();
        std::iter::from_fn(move || {
            loop {
                let waiter = waiters.next()?;
                if self.is_present(waiter) {
                    return Some(waiter);
                }
            }
        })
    }

    pub(crate) fn has_present_waiter(&self, lock: &Lock) -> bool {
        self.present_waiters(lock).next().is_some()
    }

    /// Whether one of the waiter's calls is at a present node.
    ///
    /// The waiters of a session that expires in this entry are absent.
    pub(crate) fn is_present(&self, waiter: &Waiter) -> bool {
        let mut origins = waiter.origins.iter();
        let is_present = origins.any(|origin| self.cluster.nodes.is_present(origin, self.now));
        is_present && !self.is_overdue(waiter.requested)
    }

    /// The table's own copy of a name, so that an index does not keep a second copy from a command.
    pub(crate) fn stored_name(&self, name: &LockName) -> LockName {
        self.locks.get_key_value(name).map_or(name, |(stored, _)| stored).clone()
    }

    pub(crate) fn lock_entry(&mut self, name: &LockName) -> &mut Lock {
        Arc::make_mut(self.locks.entry(name.clone()).or_default())
    }

    pub(crate) fn next_fence(&mut self) -> Option<Fence> {
        if self.counters.fence >= Fence::MAX.0 {
            return None;
        }
        self.counters.fence += 1;
        Some(Fence(self.counters.fence))
    }

    pub(crate) fn next_ticket(&mut self) -> Ticket {
        self.counters.ticket += 1;
        Ticket(self.counters.ticket)
    }

    pub(crate) fn hold(&self, attempt: &AttemptRef) -> Option<&Hold> {
        self.locks.get(&attempt.lock)?.hold(&attempt.key)
    }

    pub(crate) fn hold_mut(&mut self, attempt: &AttemptRef) -> &mut Hold {
        let hold = self.lock_mut(&attempt.lock).and_then(|lock| lock.hold_mut(&attempt.key));
        hold.expect("the caller has seen the hold")
    }

    pub(crate) fn waiter_mut(&mut self, attempt: &AttemptRef) -> &mut Waiter {
        let ticket = self.indexes.waits.ticket(&attempt.key);
        let lock = self.lock_mut(&attempt.lock);
        lock.and_then(|lock| lock.waiter_mut(ticket?)).expect("the caller has seen the waiter")
    }

    /// Whether the attempt's session has expired but has not been removed yet.
    pub(crate) fn is_overdue(&self, requested: LeaseRequest) -> bool {
        let session = requested.session().and_then(|session| self.sessions.get(session));
        session.is_some_and(|session| session.span.deadline <= self.now)
    }

    /// The span of a lease: its own, or that of its session.
    pub(crate) fn span(&self, lease: Lease) -> LeaseSpan {
        match lease {
            Lease::Own { ttl, deadline } => LeaseSpan { ttl, deadline },
            Lease::Session(session) => {
                self.sessions.get(session).expect("a session outlives its leases").span
            }
        }
    }

    pub(crate) fn grant_of(&self, hold: &Hold) -> Grant {
        hold.grant(self.span_of(hold), self.now)
    }

    /// The span of a hold's lease, cut off at its maximum hold.
    pub(crate) fn span_of(&self, hold: &Hold) -> LeaseSpan {
        hold.within_max(self.span(hold.lease))
    }
}
