//! The result of the checks.

use std::sync::Arc;

use serde::Serialize;

use crate::history::{History, Operation};
use crate::outages::Outage;

/// One promise of the service that histories are checked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    /// Clients that may believe they hold a lock are compatible.
    OneHolder,
    /// Fences go up with time, over all locks.
    FenceOrder,
    /// A repeated call has one effect.
    OneEffect,
    /// Nobody is granted a lock before the leases in the way are over, unless they were released.
    NoEarlyGrant,
    /// No lease lasts longer than promised.
    NoLateExpiry,
    /// Nothing that was acknowledged is lost within its lease.
    NothingLost,
    /// What has ended stays ended.
    NoRevival,
    /// Whoever was told that the wait is over has left the queue.
    NoStaleWaiter,
    /// Delays, minimum holds and maximum holds last as long as requested.
    HoldOptions,
    /// A hold keeps its slots, and shares none of them.
    Slots,
    /// First come, first served.
    QueueOrder,
    /// For each lock there is one order of all that happened that explains every answer.
    Linearizable,
}

impl Check {
    /// All of them, in the order in which they are made.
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

    /// For programs; as in JSON.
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

    /// What must hold, for people.
    pub fn promise(self) -> &'static str {
        match self {
            Self::OneHolder => "clients that may believe they hold a lock are compatible",
            Self::FenceOrder => "a grant that is requested after another was answered has the higher fence",
            Self::OneEffect => "a repeated call has one effect",
            Self::NoEarlyGrant => "no lock is granted during a conflicting lease",
            Self::NoLateExpiry => "a lease ends at most 1 s after its TTL while a leader serves",
            Self::NothingLost => "an acknowledged hold is there for its whole lease",
            Self::NoRevival => "a hold that has ended does not come back",
            Self::NoStaleWaiter => "a waiter whose wait has ended is in no queue",
            Self::HoldOptions => "delays, minimum holds and maximum holds last as long as asked",
            Self::Slots => "a hold keeps its slots, and shares none of them",
            Self::QueueOrder => "waiters are served in the order of the queue",
            Self::Linearizable => "one order of all that happened explains every answer",
        }
    }
}

/// A few operations that contradict each other.
#[derive(Clone, Debug)]
pub struct Violation {
    /// What is broken.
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
    /// Calls whose outcome nobody knows.
    pub unknown: usize,
    /// Calls that were refused.
    pub refused: usize,
    /// Different grants that somebody was told of.
    pub grants: usize,
    /// Successful takes through the Redis port.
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
    /// What is wrong, by check.
    pub violations: Vec<Violation>,
    /// Healthy periods in which the cluster served no request. They are not violations.
    pub outages: Vec<Outage>,
    /// What could not be checked.
    pub not_made: Vec<SkippedCheck>,
}

impl Verdict {
    /// Whether there is no violation.
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty()
    }

    /// Violations of one promise.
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
        use crate::outcome::{Answer, Outcome};
        use crate::request::Request;
        use std::collections::HashSet;
        let mut counts = Self { operations: history.operations.len(), ..Self::default() };
        let (mut fences, mut locks, mut processes) = (HashSet::new(), HashSet::new(), HashSet::new());
        for operation in &history.operations {
            locks.insert(operation.request.lock());
            processes.insert(&operation.process);
            match &operation.outcome {
                Outcome::Ok(Answer::Granted { fence, .. }) => {
                    fences.insert(*fence);
                }
                Outcome::Ok(Answer::Seen { .. }) => counts.reads += 1,
                Outcome::Ok(Answer::Done) => {
                    counts.takes += usize::from(matches!(operation.request, Request::Take { .. }))
                }
                Outcome::Ok(Answer::Released { .. } | Answer::Limited { .. } | Answer::Forced { .. }) => {}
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
