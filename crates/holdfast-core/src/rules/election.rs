//! Leader elections for applications. These are unrelated to Raft's own elections.
//!
//! An election is an exclusive lock: the holder is the leader, the waiters are the candidates, and the hold's metadata is
//! the leader's published value. Campaigning is an acquire that deadlock detection ignores, and resigning is a release.
//! This module adds the two operations that a lock lacks. `proclaim` changes the value, but not the fence or the lease.
//! `hand_over` passes the lock to a chosen candidate, regardless of its position in the queue, if it is eligible (see
//! `candidate`).
//!
//! A hand-over ends the old hold and grants the new one, with a higher fence, in a single command. There are never two
//! leaders, and no other waiter can get the lock in between. All checks must come before the first change, so that a
//! rejected hand-over leaves the leader in place.
//!
//! Both operations can be retried. Proclaiming the current value emits no event. The old hold's tombstone records the
//! successor, so repeating a hand-over to the same owner succeeds for as long as the tombstone lasts.

use crate::commands::outcome::{CommandOutput, Outcome, Rejection};
use crate::events::cause::Cause;
use crate::events::event::EventKind;
use crate::locks::hold::Hold;
use crate::locks::lock::Lock;
use crate::locks::memory::hold_bytes;
use crate::locks::waiter::Waiter;
use crate::planted::{Bug, planted};
use crate::table::LockTable;
use crate::values::ids::{AttemptKey, Fence, Ticket};
use crate::values::owner::Owner;
use crate::values::share::Share;
use crate::values::text::{LockName, Metadata};
use crate::values::version::ClusterVersion;

impl LockTable {
    /// Replaces the holder's metadata without renewing the lease.
    pub(crate) fn proclaim(&mut self, name: &LockName, key: &AttemptKey, metadata: &Metadata) -> Outcome {
        self.check_not_releasing(name, key)?;
        let Some(hold) = self.lock_mut(name).and_then(|lock| lock.hold_mut(key)) else {
            return Err(self.why_not_held(key));
        };
        // A proclamation proves that the client knows of the grant.
        hold.mark_delivered(None);
        let former_bytes = hold_bytes(name, hold);
        let is_news = hold.extras.metadata != *metadata;
        if is_news {
            hold.set_metadata(metadata.clone());
        }
        let hold = hold.clone();
        self.indexes.bytes.holds = self.indexes.bytes.holds - former_bytes + hold_bytes(name, &hold);
        if self.cluster.version >= ClusterVersion::PROCLAIM_CLAIMS_ALL_LOCKS {
            self.claim_with(key);
        }
        let grant = self.grant_of(&hold);
        if is_news {
            let what = EventKind::Changed { fence: grant.fence, metadata: metadata.clone() };
            self.emit_of_hold(name, &hold, None, what);
        }
        Ok(CommandOutput::Granted(grant))
    }

    /// Atomically transfers the lock to a candidate. Changes nothing if there is no eligible candidate.
    pub(crate) fn hand_over(&mut self, name: &LockName, key: &AttemptKey, to: &Owner) -> Outcome {
        self.check_not_releasing(name, key)?;
        let lock = self.locks.get(name);
        let Some((lock, hold)) = lock.and_then(|lock| Some((lock, lock.hold(key)?))) else {
            return self.repeat_hand_over(key, to);
        };
        self.check_owned(name)?;
        let fence = hold.fence;
        let candidate = self.candidate(lock, hold, to).ok_or(Rejection::NoSuchCandidate)?;
        if self.counters.fence >= Fence::MAX.0 {
            return Err(Rejection::FencesExhausted);
        }
        let candidate = self.take_waiter(name, candidate);
        if !planted(Bug::HandOverKeepsOldLeader) {
            let hold = self.lock_mut(name).and_then(|lock| lock.holders.remove(|hold| hold.key == *key));
            self.end_hold(name, hold.expect("the hold exists"), Cause::HandedOver);
            self.tombstones.set_successor(key, to);
        }
        self.grant_from_queue(name, candidate);
        self.grant_next(name);
        Ok(CommandOutput::Released { fence: Some(fence) })
    }

    /// The owner's first present waiter that needs only this lock. Both the hold and the waiter must be exclusive.
    fn candidate(&self, lock: &Lock, hold: &Hold, to: &Owner) -> Option<Ticket> {
        let leads = |share: Share| share == Share::Exclusive;
        let can_lead = |waiter: &Waiter| leads(waiter.share) && self.many.of(&waiter.key).is_none();
        let has_quota =
            |owner: &Owner| owner.caller() == hold.owner.caller() || self.callers.may_hold(owner, 1);
        let mut candidates = self.present_waiters(lock).filter(|_| leads(hold.share));
        candidates
            .find(|waiter| can_lead(waiter) && waiter.owner == *to && has_quota(&waiter.owner))
            .map(|waiter| waiter.ticket)
    }

    /// A repeated hand-over to the same owner succeeds again.
    fn repeat_hand_over(&self, key: &AttemptKey, to: &Owner) -> Outcome {
        match self.tombstones.get(key, self.now) {
            Some(tombstone) if tombstone.successor.as_deref() == Some(to) => {
                Ok(CommandOutput::Released { fence: tombstone.fence() })
            }
            _ => Err(self.why_not_held(key)),
        }
    }

    /// The rejection for an attempt that does not hold the lock.
    pub(crate) fn why_not_held(&self, key: &AttemptKey) -> Rejection {
        let ended = self.tombstones.get(key, self.now).filter(|tombstone| tombstone.fence().is_some());
        ended.map_or(Rejection::NotHolder, |tombstone| tombstone.rejection())
    }
}
