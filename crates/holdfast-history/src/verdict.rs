//! The result of the checks.

use std::sync::Arc;

use serde::Serialize;

use crate::history::{History, Operation};
use crate::outages::Outage;

/// A guarantee that the checker verifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    /// Clients that may believe they hold a lock are compatible.
    OneHolder,
    /// Fences increase monotonically across all locks.
    FenceOrder,
    /// A retried request takes effect only once.
    OneEffect,
    /// A lock is only granted after all conflicting leases have expired or been released.
    NoEarlyGrant,
    /// No lease lasts longer than promised.
    NoLateExpiry,
    /// Nothing that was acknowledged is lost within its lease.
    NothingLost,
    /// A hold that has ended never reappears.
    NoRevival,
    /// A client that was told that its wait ended is no longer queued.
    NoStaleWaiter,
    /// Delays, minimum holds and maximum holds last as long as requested.
    HoldOptions,
    /// A hold keeps its slots, and shares none of them.
    Slots,
    /// First come, first served.
    QueueOrder,
    /// For each lock, a single order of operations explains every response.
    Linearizable,
}

impl Check {
    /// All checks, in reporting order.
    pub const ALL: [Self; 12] = [
        Self::OneHolder,
        Self::FenceOrder,
        Self::OneEffect,
        Self::NoEarlyGrant,
        Self::NoLateExpiry,
        Self::NothingLost,
        Self::NoRevival,
        Self::NoStaleWaiter,
        Self::HoldOptions,
        Self::Slots,
        Self::QueueOrder,
        Self::Linearizable,
    ];

    /// The name used in JSON output.
    pub fn name(self) -> &'static str {
        match self {
            Self::OneHolder => "one_holder",
            Self::FenceOrder => "fence_order",
            Self::OneEffect => "one_effect",
            Self::NoEarlyGrant => "no_early_grant",
            Self::NoLateExpiry => "no_late_expiry",
            Self::NothingLost => "nothing_lost",
            Self::NoRevival => "no_revival",
            Self::NoStaleWaiter => "no_stale_waiter",
            Self::HoldOptions => "hold_options",
            Self::Slots => "slots",
            Self::QueueOrder => "queue_order",
            Self::Linearizable => "linearizable",
        }
    }

    /// A human-readable description of the guarantee.
    pub fn promise(self) -> &'static str {
        match self {
            Self::OneHolder => "clients that may believe they hold a lock are compatible",
            Self::FenceOrder => "an acquire that starts after another has completed gets a higher fence",
            Self::OneEffect => "a retried request takes effect only once",
            Self::NoEarlyGrant => "no lock is granted during a conflicting lease",
            Self::NoLateExpiry => "a lease expires at most 1 s after its TTL while a leader is available",
            Self::NothingLost => "an acknowledged hold lasts for its whole lease",
            Self::NoRevival => "a hold that has ended does not come back",
            Self::NoStaleWaiter => "a waiter whose wait has ended is no longer queued",
            Self::HoldOptions => "delays, minimum holds and maximum holds last as long as requested",
            Self::Slots => "a hold keeps its slots, and shares none of them",
            Self::QueueOrder => "waiters are served in the order of the queue",
            Self::Linearizable => "a single order of operations explains every response",
        }
    }
}

/// A few operations that contradict each other.
#[derive(Clone, Debug)]
pub struct Violation {
    /// The check that failed.
    pub check: Check,
    /// The lock.
    pub lock: Arc<str>,
    /// What is wrong, in a sentence.
    pub what: String,
    /// The operations, in order of time.
    pub operations: Vec<Operation>,
}

impl Violation {
    pub(crate) fn new(check: Check, what: String, operations: &[&Operation]) -> Self {
        let mut operations: Vec<Operation> =
            operations.iter().map(|operation| (*operation).clone()).collect();
        operations.sort_by_key(|operation| (operation.invoked, operation.completed));
        operations.dedup();
        let lock = operations[0].request.lock().clone();
        Self { check, lock, what, operations }
    }
}

/// A check that was skipped, fully or in part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SkippedCheck {
    /// The check.
    pub check: Check,
    /// What is missing in the history.
    pub why: String,
}

/// The statistics of a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Calls.
    pub operations: usize,
    /// Requests with an unknown outcome.
    pub unknown: usize,
    /// Calls that were refused.
    pub refused: usize,
    /// Distinct grants that clients received.
    pub grants: usize,
    /// Redis locks that were acquired.
    pub takes: usize,
    /// Successful reads.
    pub reads: usize,
    /// Locks.
    pub locks: usize,
    /// Clients.
    pub processes: usize,
}

/// The result of all checks.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    /// The statistics.
    pub counts: Counts,
    /// The violations, sorted by check.
    pub violations: Vec<Violation>,
    /// Healthy periods in which the cluster served no request. They are not violations.
    pub outages: Vec<Outage>,
    /// Why the history cannot show an outage, or `None` if it can.
    pub outages_not_checked: Option<&'static str>,
    /// The guarantees that could not be checked.
    pub not_made: Vec<SkippedCheck>,
}

impl Verdict {
    /// Whether there is no violation.
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty()
    }

    /// Whether any client acquired a native or a Redis lock. If none did, a clean history proves nothing.
    pub fn has_grants(&self) -> bool {
        self.counts.grants + self.counts.takes > 0
    }

    /// The violations found by one check.
    pub fn of(&self, check: Check) -> impl Iterator<Item = &Violation> {
        self.violations.iter().filter(move |violation| violation.check == check)
    }
}

impl Serialize for Violation {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeStruct;
        let mut object = serializer.serialize_struct("Violation", 5)?;
        object.serialize_field("check", self.check.name())?;
        object.serialize_field("promise", self.check.promise())?;
        object.serialize_field("lock", &self.lock)?;
        object.serialize_field("what", &self.what)?;
        object.serialize_field("operations", &self.operations)?;
        object.end()
    }
}

impl Counts {
    pub(crate) fn of(history: &History) -> Self {
        use crate::outcome::{Outcome, Success};
        use crate::request::Request;
        use std::collections::HashSet;
        let mut counts = Self { operations: history.operations.len(), ..Self::default() };
        let (mut fences, mut locks, mut processes) = (HashSet::new(), HashSet::new(), HashSet::new());
        for operation in &history.operations {
            locks.insert(operation.request.lock());
            processes.insert(&operation.process);
            match &operation.outcome {
                Outcome::Ok(Success::Granted { fence, .. }) => {
                    fences.insert(*fence);
                }
                Outcome::Ok(Success::Seen { .. }) => counts.reads += 1,
                Outcome::Ok(Success::Done) => {
                    counts.takes += usize::from(matches!(operation.request, Request::Take { .. }))
                }
                Outcome::Ok(Success::Released { .. } | Success::Limited { .. } | Success::Forced { .. }) => {}
                Outcome::Refused(_) => counts.refused += 1,
                Outcome::Unknown { .. } => counts.unknown += 1,
            }
        }
        counts.grants = fences.len();
        counts.locks = locks.len();
        counts.processes = processes.len();
        counts
    }
}
