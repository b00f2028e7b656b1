//! Counts the holds, waits and sessions of each caller, and checks them against quotas.

use std::collections::BTreeMap;

use imbl::OrdMap;

use crate::commands::outcome::Rejection;
use crate::comparison::{Difference, compare_fields};
use crate::values::caller::{CallerName, Quota, QuotaKind, Usage};
use crate::values::owner::Owner;

/// The accounts of all callers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Callers {
    /// The callers that have anything in the table. Derived.
    pub(crate) usages: BTreeMap<Box<str>, Usage>,
    /// The limit of holds in each caller's latest command. It applies to grants from the queue, which have no command.
    pub(crate) hold_limits: OrdMap<CallerName, u64>,
    /// The quota in the command that is being applied. Unlimited between commands.
    pub(crate) quota: Quota,
}

impl Callers {
    pub(crate) fn usage(&self, caller: &str) -> Usage {
        self.usages.get(caller).copied().unwrap_or_default()
    }

    /// Changes the usage of the owner's caller, if it has one.
    pub(crate) fn count(&mut self, owner: &Owner, change: impl FnOnce(&mut Usage)) {
        self.count_by_name(owner.caller(), change);
    }

    pub(crate) fn count_by_name(&mut self, caller: Option<&str>, change: impl FnOnce(&mut Usage)) {
        let Some(caller) = caller else { return };
        let usage = match self.usages.get_mut(caller) {
            Some(usage) => usage,
            None => self.usages.entry(caller.into()).or_default(),
        };
        change(usage);
        if *usage == Usage::default() {
            self.usages.remove(caller);
        }
    }

    /// Rejects the current command if `more` holds, waits or sessions would exceed its quota.
    pub(crate) fn check(&self, owner: &Owner, which: QuotaKind, more: usize) -> Result<(), Rejection> {
        let Some(usage) = owner.caller().map(|caller| self.usage(caller)) else { return Ok(()) };
        let (limit, used) = match which {
            QuotaKind::Holds => (self.quota.holds, usage.holds),
            QuotaKind::Waits => (self.quota.waits, usage.waits),
            QuotaKind::Sessions => (self.quota.sessions, usage.sessions),
            QuotaKind::KeyBytes => (None, usage.key_bytes),
        };
        match limit {
            Some(limit) if used + more as u64 > limit => Err(Rejection::QuotaFull { which, limit, used }),
            _ => Ok(()),
        }
    }

    /// Whether a waiter may be granted `more` holds.
    pub(crate) fn may_hold(&self, owner: &Owner, more: usize) -> bool {
        let Some(caller) = owner.caller() else { return true };
        self.hold_limits.get(caller).is_none_or(|limit| self.usage(caller).holds + more as u64 <= *limit)
    }

    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare_fields! { self, rebuilt;
            equal: usages, hold_limits, quota;
        }
    }
}
