//! Changes of the access policy, and commands of authenticated callers.

use crate::commands::op::Op;
use crate::commands::outcome::{CommandOutput, Outcome, Rejection};
use crate::table::LockTable;
use crate::values::access::{AccessPolicy, AccessText};
use crate::values::caller::{Caller, Quota, QuotaKind};
use crate::values::ids::AttemptKey;

impl LockTable {
    /// Replaces the access policy by compare-and-set. The command is idempotent.
    pub(crate) fn set_access(&mut self, replaces: u64, text: &AccessText) -> Outcome {
        let wanted = AccessPolicy { revision: replaces.saturating_add(1), text: text.clone() };
        if self.cluster.access.revision != replaces && self.cluster.access != wanted {
            return Err(Rejection::RevisionConflict { current: self.cluster.access.revision });
        }
        self.cluster.access = wanted;
        Ok(CommandOutput::Done)
    }

    /// The rejection for a waiter that has just left the queue with [`crate::Cause::QuotaFull`].
    pub fn quota_rejection(&self, key: &AttemptKey) -> Rejection {
        let last = self.history.kept().iter().chain(&self.entry.events).rfind(|event| event.key == *key);
        let caller = last.and_then(|event| event.owner.caller()).unwrap_or_default();
        let used = self.usage(caller).holds;
        let limit = self.callers.hold_limits.get(caller).copied().unwrap_or(used);
        Rejection::QuotaFull { which: QuotaKind::Holds, limit, used }
    }

    /// Runs a command under the caller's name and quota.
    pub(crate) fn run_as(&mut self, caller: &Caller, op: &Op) -> Outcome {
        match caller.quota.holds {
            Some(limit) => self.callers.hold_limits.insert(caller.name.clone(), limit),
            None => self.callers.hold_limits.remove(&caller.name),
        };
        let mut op = op.clone();
        if let Some(owner) = op.owner_mut() {
            *owner = owner.with_caller(&caller.name);
        }
        self.callers.quota = caller.quota;
        let outcome = self.run(&op);
        self.callers.quota = Quota::default();
        outcome
    }
}
