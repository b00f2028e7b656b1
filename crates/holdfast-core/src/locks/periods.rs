//! The state that lets the period of a `once` job begin with its first call, and run in real time.
//!
//! It is kept beside the locks, so that other locks do not grow, and so that a record which outlasts its hold does not keep
//! the lock in use.

use std::collections::BTreeSet;
use std::fmt::Debug;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::comparison::{Difference, compare_fields};
use crate::locks::cooldown::Done;
use crate::locks::memory::run_record_bytes;
use crate::locks::tombstone::{PRUNED_PER_ENTRY, TOMBSTONE_TTL_MS};
use crate::time::units::ClusterTime;
use crate::values::ids::{Fence, Ticket};
use crate::values::owner::Owner;
use crate::values::text::LockName;

/// The call times of `once` attempts, and what their holds have left behind.
#[derive(Clone, Debug, Default)]
pub(crate) struct Periods {
    /// The holds and waiters that have a call time.
    pub(crate) attempts: OrdMap<Ticket, TimedAttempt>,
    /// The holds that have completed their run, and only wait for their minimum hold to pass.
    pub(crate) completed: OrdMap<Ticket, ()>,
    /// For each lock, the last hold that ended without completing its run.
    pub(crate) incomplete: RunRecords<IncompleteRun>,
    /// For each lock, a completed run that the lock itself forgets too early for a standby that is reconnecting.
    pub(crate) slow: RunRecords<Done>,
}

/// When a client's call began, on both clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CallTime {
    pub(crate) unix_ms: u64,
    /// The request's arrival minus its duration. No wall clock affects it.
    pub(crate) cluster: ClusterTime,
}

/// A hold or a waiter that has a call time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TimedAttempt {
    pub(crate) called: CallTime,
    /// Set at each grant.
    pub(crate) period: Option<Period>,
}

/// The period that a hold's run belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Period {
    pub(crate) ends_unix_ms: u64,
    pub(crate) granted_unix_ms: u64,
}

/// The period of a hold that ended without completing its run. It rejects no request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IncompleteRun {
    pub(crate) owner: Owner,
    pub(crate) fence: Fence,
    pub(crate) period_ms: u64,
    pub(crate) ends_unix_ms: u64,
    pub(crate) expires: ClusterTime,
}

/// A record of a run that expires by itself.
pub(crate) trait RunRecord: Clone + Debug + PartialEq {
    fn owner(&self) -> &Owner;

    fn expires(&self) -> ClusterTime;
}

impl RunRecord for IncompleteRun {
    fn owner(&self) -> &Owner {
        &self.owner
    }

    fn expires(&self) -> ClusterTime {
        self.expires
    }
}

impl RunRecord for Done {
    fn owner(&self) -> &Owner {
        &self.owner
    }

    fn expires(&self) -> ClusterTime {
        self.at.after(TOMBSTONE_TTL_MS)
    }
}

/// At most one record for each lock. Like tombstones, the records have no timers, and later entries prune them.
#[derive(Clone, Debug)]
pub(crate) struct RunRecords<R> {
    by_lock: OrdMap<LockName, R>,
    /// Derived: not part of a snapshot.
    expiries: BTreeSet<(ClusterTime, LockName)>,
    /// Derived: not part of a snapshot.
    bytes: u64,
}

impl<R> Default for RunRecords<R> {
    fn default() -> Self {
        Self { by_lock: OrdMap::default(), expiries: BTreeSet::new(), bytes: 0 }
    }
}

impl<R: RunRecord> RunRecords<R> {
    /// The lock's record, unless it has expired by `now`.
    pub(crate) fn get(&self, name: &LockName, now: ClusterTime) -> Option<&R> {
        self.by_lock.get(name).filter(|record| record.expires() > now)
    }

    pub(crate) fn insert(&mut self, name: LockName, record: R) {
        self.remove(&name);
        self.bytes += run_record_bytes(&name, record.owner());
        self.expiries.insert((record.expires(), name.clone()));
        self.by_lock.insert(name, record);
    }

    pub(crate) fn remove(&mut self, name: &LockName) {
        if let Some(record) = self.by_lock.remove(name) {
            self.bytes -= run_record_bytes(name, record.owner());
            self.expiries.remove(&(record.expires(), name.clone()));
        }
    }

    pub(crate) fn prune(&mut self, now: ClusterTime) {
        for _ in 0..PRUNED_PER_ENTRY {
            let Some((_, name)) = self.expiries.first().filter(|(at, _)| *at <= now).cloned() else { return };
            self.remove(&name);
        }
    }

    pub(crate) fn first_expiry(&self) -> Option<ClusterTime> {
        self.expiries.first().map(|(at, _)| *at)
    }

    pub(crate) fn map(&self) -> &OrdMap<LockName, R> {
        &self.by_lock
    }

    pub(crate) fn memory(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn restore(by_lock: OrdMap<LockName, R>) -> Self {
        let expiries = by_lock.iter().map(|(name, record)| (record.expires(), name.clone())).collect();
        let bytes = by_lock.iter().map(|(name, record)| run_record_bytes(name, record.owner())).sum();
        Self { by_lock, expiries, bytes }
    }

    fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare_fields! { self, rebuilt;
            equal: by_lock, expiries, bytes;
        }
    }
}

impl Periods {
    pub(crate) fn call_time(&self, ticket: Ticket) -> Option<CallTime> {
        self.attempts.get(&ticket).map(|attempt| attempt.called)
    }

    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare_fields! { self, rebuilt;
            equal: attempts, completed;
            nested: incomplete, slow;
        }
    }
}
