//! Checks that need the lock table. After every entry and snapshot, each caller's usage counters must match the table,
//! and its holds must be within its quota. A lock must not stay free if a waiter could be granted it.

use std::collections::BTreeMap;

use holdfast_core::{Event, EventKind, LockTable, Op, Quota, Usage};
use holdfast_replica::raft::StateChange;

/// The one caller that has a quota.
pub(crate) const LIMITED_CALLER: &str = "limited";
pub(crate) const LIMITED_QUOTA: Quota = Quota { holds: Some(2), waits: Some(3), sessions: Some(2) };

/// Checks the tables while a run goes on, because the journal does not keep them.
#[derive(Debug, Default)]
pub(crate) struct UsageCheck {
    /// The limits of holds seen in commands. A simulated caller never changes its quota.
    limits: BTreeMap<String, u64>,
    checked_index: u64,
    /// The first violation.
    pub(crate) finding: Option<String>,
}

impl UsageCheck {
    pub(crate) fn observe(&mut self, index: u64, change: &StateChange<'_>, table: &LockTable) {
        if let StateChange::Entry { batch, .. } = change {
            if index <= self.checked_index {
                return;
            }
            self.checked_index = index;
            for op in batch.iter().flat_map(|batch| &batch.ops) {
                if let Op::AsCaller { caller, .. } = op {
                    self.limits.extend(caller.quota.holds.map(|limit| (caller.name.to_string(), limit)));
                }
            }
        }
        if self.finding.is_none() {
            self.finding = self.check(table).map(|what| format!("entry {index}: {what}"));
        }
    }

    fn check(&self, table: &LockTable) -> Option<String> {
        let locks = table.list("", None, usize::MAX, table.now()).locks;
        let sessions = table.list_sessions(None, usize::MAX, table.now()).sessions;
        let mut listed: BTreeMap<_, _> =
            table.usages().map(|(caller, _)| (Some(caller), Usage::default())).collect();
        for lock in &locks {
            lock.holders
                .iter()
                .for_each(|holder| listed.entry(holder.owner.caller()).or_default().holds += 1);
            lock.queue.iter().for_each(|waiter| listed.entry(waiter.owner.caller()).or_default().waits += 1);
        }
        sessions.iter().for_each(|session| listed.entry(session.owner.caller()).or_default().sessions += 1);
        // Views leave absent waiters out.
        let waiting: u64 = table.occupancy().map(|(_, _, waiters)| waiters).sum();
        let absent = waiting - listed.values().map(|usage| usage.waits).sum::<u64>();
        listed.into_iter().find_map(|(caller, listed)| {
            let (counted, limit) = (table.usage(caller?), self.limits.get(caller?));
            let is_correct = (counted.holds, counted.sessions) == (listed.holds, listed.sessions)
                && (listed.waits..=listed.waits + absent).contains(&counted.waits)
                && limit.is_none_or(|limit| listed.holds <= *limit);
            (!is_correct).then(|| {
                format!("{caller:?} has {listed:?}, is counted with {counted:?}, may hold {limit:?}")
            })
        })
    }
}

/// Finds a lock that these events freed and that is still free, although its first waiter needs no other lock.
pub(crate) fn unserved_waiter(events: &[Event], table: &LockTable) -> Option<String> {
    events.iter().filter(|event| matches!(event.what, EventKind::Ended { .. })).find_map(|event| {
        let (view, waiters) = (table.view(&event.lock, table.now()), table.waiter_options(&event.lock));
        let is_free = view.holders.is_empty() && view.delay_ms.is_none();
        let is_unserved = is_free && waiters.first()?.together_with.is_empty();
        is_unserved.then(|| format!("{} is free after event {}, and has a waiter", event.lock, event.seq))
    })
}
