//! Indexes of all waiters.

use std::collections::BTreeMap;

use crate::comparison::{Difference, compare_fields};
use crate::locks::hold::Hold;
use crate::locks::many::MultiLockIndex;
use crate::locks::waiter::{WaitKind, Waiter};
use crate::values::ids::{AttemptKey, SessionId, Ticket};
use crate::values::owner::Owner;
use crate::values::text::LockName;

/// The unit of deadlock detection. While one attempt of a party waits, the party is assumed to keep its holds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Party {
    /// All attempts with this label.
    Owner(Owner),
    /// All attempts in this session, regardless of their labels.
    Session(SessionId),
}

impl Party {
    /// None for an anonymous attempt without a session.
    pub(crate) fn of(owner: &Owner, session: Option<SessionId>) -> Option<Self> {
        let label = || (owner.as_str() != Owner::ANONYMOUS).then(|| Self::Owner(owner.clone()));
        session.map(Self::Session).or_else(label)
    }

    pub(crate) fn of_hold(hold: &Hold) -> Option<Self> {
        Self::of(&hold.owner, hold.lease.session())
    }

    /// The party that a wait blocks. A campaign blocks none.
    pub(crate) fn blocked_by(kind: WaitKind, owner: &Owner, session: Option<SessionId>) -> Option<Self> {
        match kind {
            WaitKind::Lock => Self::of(owner, session),
            WaitKind::Campaign => None,
        }
    }

    fn of_waiter(waiter: &Waiter) -> Option<Self> {
        Self::blocked_by(waiter.waiting.kind, &waiter.owner, waiter.requested.session())
    }
}

/// The waiters of all queues. Derived: not part of a snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Waits {
    by_key: BTreeMap<AttemptKey, Ticket>,
    by_party: BTreeMap<(Party, Ticket), LockName>,
    /// The waiters that need several locks.
    for_many: BTreeMap<(LockName, Ticket), AttemptKey>,
}

impl Waits {
    pub(crate) fn insert(&mut self, lock: &LockName, waiter: &Waiter, many: &MultiLockIndex) {
        self.by_key.insert(waiter.key, waiter.ticket);
        if let Some(party) = Party::of_waiter(waiter) {
            self.by_party.insert((party, waiter.ticket), lock.clone());
        }
        if many.of(&waiter.key).is_some() {
            self.for_many.insert((lock.clone(), waiter.ticket), waiter.key);
        }
    }

    /// Returns whether the waiter was indexed.
    pub(crate) fn remove(&mut self, lock: &LockName, waiter: &Waiter) -> bool {
        if let Some(party) = Party::of_waiter(waiter) {
            self.by_party.remove(&(party, waiter.ticket));
        }
        if !self.for_many.is_empty() {
            self.for_many.remove(&(lock.clone(), waiter.ticket));
        }
        self.by_key.remove(&waiter.key).is_some()
    }

    /// Turns an indexed waiter into a campaign.
    pub(crate) fn mark_campaign(&mut self, waiter: &mut Waiter) {
        if let Some(party) = Party::of_waiter(waiter) {
            self.by_party.remove(&(party, waiter.ticket));
        }
        waiter.waiting.kind = WaitKind::Campaign;
    }

    /// The ticket that an attempt waits with.
    pub(crate) fn ticket(&self, key: &AttemptKey) -> Option<Ticket> {
        self.by_key.get(key).copied()
    }

    pub(crate) fn is_waiting(&self, party: &Party) -> bool {
        self.locks_awaited_by(party).next().is_some()
    }

    /// The locks that a party is waiting for, in ticket order.
    pub(crate) fn locks_awaited_by(&self, party: &Party) -> impl Iterator<Item = (Ticket, &LockName)> {
        let (first, last) = ((party.clone(), Ticket(0)), (party.clone(), Ticket(u64::MAX)));
        self.by_party.range(first..=last).map(|((_, ticket), lock)| (*ticket, lock))
    }

    /// The waiters ahead of `ticket` that need other locks as well.
    pub(crate) fn for_many_before(
        &self,
        lock: &LockName,
        ticket: Ticket,
    ) -> impl Iterator<Item = AttemptKey> {
        let (first, end) = ((lock.clone(), Ticket(0)), (lock.clone(), ticket));
        self.for_many.range(first..end).map(|(_, key)| *key)
    }

    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        compare_fields! { self, rebuilt;
            equal: by_key, by_party, for_many;
        }
    }
}
