//! Code that only a planted bug runs.

use imbl::OrdMap;
use triomphe::Arc;

use crate::events::cause::Cause;
use crate::events::history::EventHistory;
use crate::locks::boxed_extras::BoxedExtras;
use crate::locks::hold::Hold;
use crate::locks::lock::Lock;
use crate::locks::origins::SoleOrigin;
use crate::locks::tombstone::Tombstone;
use crate::locks::waiter::Waiter;
use crate::planted::{Bug, if_planted, planted};
use crate::table::LockTable;
use crate::time::lease::{Lease, LeaseRequest, LeaseSpan};
use crate::time::units::Ttl;
use crate::values::ids::{AttemptKey, SessionId};
use crate::values::lock_list::Place;
use crate::values::owner::Owner;
use crate::values::share::{Permits, Share};
use crate::values::slots::Slots;
use crate::values::text::LockName;

/// These bugs get past the check of a snapshot's slots, so that the simulation has to find them.
pub(crate) const BUGS_THAT_LOSE_SLOTS: [Bug; 3] =
    [Bug::SlotsLostInSnapshot, Bug::PermitsLostInSnapshot, Bug::ExistingHoldsGetNoSlots];

/// Drops a part of the restored locks' state, if such a bug is planted.
pub(crate) fn lose_lock_state(locks: &mut OrdMap<LockName, Arc<Lock>>) {
    if crate::planted::POSSIBLE {
        *locks = locks.iter().map(|(name, lock)| (name.clone(), Arc::new(lock.with_losses()))).collect();
    }
}

/// Faulty variants of the rules.
impl LockTable {
    /// The highest fence among the current holds.
    pub(crate) fn highest_held(&self) -> u64 {
        let holders = self.locks.values().flat_map(|lock| lock.holders.iter());
        holders.map(|hold| hold.fence.0).max().unwrap_or(0)
    }

    /// A granted waiter also stays in the queue. Only exclusive ones do, so that granting terminates.
    pub(crate) fn keep_queued(&mut self, name: &LockName, waiter: &Waiter) {
        if waiter.waiting.until > self.now && waiter.share == Share::Exclusive {
            self.enqueue(name, waiter.clone());
        }
    }

    /// The waiter that is served in place of the first; none unless such a bug is planted.
    pub(crate) fn waiter_out_of_turn<'a>(&'a self, lock: &'a Lock) -> Option<&'a Waiter> {
        if_planted!(QueueServedLastFirst, return self.present_waiters(lock).last());
        if_planted!(
            SmallRequestsServedFirst,
            return self.present_waiters(lock).find(|next| lock.has_room_for(next.share))
        );
        None
    }

    /// Ends these waits of an attempt at many, and reports it as granted.
    pub(crate) fn drop_places(&mut self, places: &[Place]) -> bool {
        for place in places {
            let waiter = self.take_place(place);
            self.many.remove_place(&place.key);
            self.end_wait(&place.lock, waiter, Cause::WaitTimeout);
        }
        true
    }

    /// Expires all holds of the lock.
    pub(crate) fn expire_all(&mut self, name: &LockName) {
        while let Some(hold) = self.lock_mut(name).and_then(|lock| lock.holders.remove(|_| true)) {
            self.end_hold(name, hold, Cause::Expired);
        }
    }

    /// All holds of a session but the first get a lease of their own.
    pub(crate) fn detach_all_but_first_hold(&mut self, id: SessionId) {
        let ttl = self.span(Lease::Session(id)).ttl;
        for (ticket, name) in self.sessions.contents(id).holds.clone().into_iter().skip(1) {
            let span = LeaseSpan::begin(self.now, ttl);
            let lock = self.lock_mut(&name);
            let hold = lock.and_then(|lock| lock.holders.iter_mut().find(|hold| hold.ticket == ticket));
            if let Some(hold) = hold {
                hold.lease = span.into();
                self.set_deadline(Some(span.deadline), ticket, &name);
                self.sessions.remove(Some(id), ticket);
            }
        }
    }

    /// Ends a session's holds and grants their locks before its waits end. Returns the number of holds.
    pub(crate) fn end_holds_first(&mut self, id: SessionId, cause: Cause) -> u64 {
        let holds = self.sessions.contents(id).holds.clone();
        let released = holds.len() as u64;
        for (ticket, name) in holds {
            let hold =
                self.lock_mut(&name).and_then(|lock| lock.holders.remove(|hold| hold.ticket == ticket));
            if let Some(hold) = hold {
                self.end_hold(&name, hold, cause);
                self.grant_next(&name);
            }
        }
        released
    }

    /// Renews a session because one of its waiters repeated its call.
    pub(crate) fn extend_session_of(&mut self, requested: LeaseRequest) {
        let now = self.now;
        let Some(id) = requested.session() else { return };
        let Some(session) = self.sessions.get_mut(id) else { return };
        let former = session.span;
        session.span = former.renewed(now, None);
        let deadline = session.span.deadline;
        self.timers.clear_session(former.deadline, id);
        self.timers.set_session(deadline, id);
    }

    /// Another fence for the same hold.
    pub(crate) fn grant_anew(&mut self, lock: &LockName, key: &AttemptKey) {
        let fence = self.next_fence();
        let hold = self.lock_mut(lock).and_then(|lock| lock.hold_mut(key));
        if let (Some(fence), Some(hold)) = (fence, hold) {
            hold.fence = fence;
        }
    }

    /// Gives a free lock back to an attempt that ended with this cause.
    pub(crate) fn revive(&mut self, lock: &LockName, key: &AttemptKey, cause: Cause) {
        let is_free = self.locks.get(lock).is_none_or(|lock| lock.is_unused());
        let tombstone = self.tombstones.get(key, self.now).filter(|tombstone| tombstone.cause == cause);
        let Some(fence) = tombstone.and_then(Tombstone::fence).filter(|_| is_free) else { return };
        let hold = Hold {
            ticket: self.next_ticket(),
            key: *key,
            owner: Owner::default(),
            fence,
            lease: Lease::begin(LeaseRequest::Ttl(Ttl::default()), self.now),
            requested_ttl: Ttl::default(),
            granted_at: self.now,
            delivered_to: SoleOrigin::NONE,
            share: Share::Exclusive,
            extras: BoxedExtras::default(),
        };
        self.begin_hold(lock, hold, false, None);
    }
}

impl EventHistory {
    /// Drops or repeats the last event.
    pub(crate) fn with_losses(mut self) -> Self {
        if planted(Bug::EventLostInSnapshot) {
            self.kept.pop_back();
        }
        if planted(Bug::EventRepeatedAfterSnapshot)
            && let Some(last) = self.kept.last().cloned()
        {
            self.kept.push_back(last);
        }
        self
    }

    /// Skips the rest of an entry that a watcher has seen in part.
    pub(crate) fn after_entry_at(&self, from: usize) -> usize {
        let Some(delivered_to) = from.checked_sub(1).and_then(|at| self.kept.get(at)) else { return from };
        from + self.kept.skip(from).iter().take_while(|event| event.at == delivered_to.at).count()
    }
}

impl Lock {
    /// Drops a part of the lock's state.
    fn with_losses(&self) -> Self {
        let mut lock = self.clone();
        if planted(Bug::WaiterLostInSnapshot) {
            lock.extras.change(|extras| extras.queue = None);
        }
        if planted(Bug::LimitLostInSnapshot) {
            lock.extras.change(|extras| extras.limit = None);
        }
        if let Some(kept) = lock.extras.get_mut().and_then(|extras| extras.cooldown.as_mut()) {
            kept.delayed_until = kept.delayed_until.filter(|_| !planted(Bug::DelayLostInSnapshot));
            kept.done = kept.done.take().filter(|_| !planted(Bug::DoneLostInSnapshot));
        }
        if planted(Bug::SlotsLostInSnapshot) {
            lock.holders.iter_mut().for_each(|hold| hold.extras.change(|extras| extras.slots = Slots::NONE));
        }
        if planted(Bug::PermitsLostInSnapshot) {
            lock.holders.iter_mut().for_each(Hold::lose_permits);
        }
        lock
    }

    /// Whether an attempt is admitted although its share does not fit.
    pub(crate) fn is_wrongly_admitted(&self, share: Share) -> bool {
        let all_are = |wanted: Share| self.holders.iter().all(|hold| hold.share == wanted);
        match share {
            Share::Exclusive => {
                planted(Bug::WritersShare) && all_are(Share::Exclusive)
                    || planted(Bug::WriterBesideReaders) && all_are(Share::Shared)
            }
            Share::Shared => false,
            Share::Permits(permits) => {
                planted(Bug::PermitsCountedByHolders)
                    && self.holders.len() as u64 + u64::from(permits.taken())
                        <= u64::from(self.extras.limit.unwrap_or(0))
            }
        }
    }
}

impl Hold {
    /// Reduces the hold to one permit.
    fn lose_permits(&mut self) {
        if let Share::Permits(permits) = self.share
            && let Ok(one) = Permits::new(permits.limit().into(), 1)
        {
            self.share = Share::Permits(one);
        }
    }

    /// Whether an attempt is mistaken for the holder with the same owner. In the simulation, a key's first two bytes
    /// identify the owner.
    pub(crate) fn is_mistaken_for(&self, key: &AttemptKey) -> bool {
        planted(Bug::ReleaseMatchedByOwner) && self.key.0[..2] == key.0[..2]
    }
}
