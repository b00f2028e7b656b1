//! Grants a lock to its waiters in FIFO order.
//!
//! Absent waiters are skipped. The first present waiter blocks those behind it even if their shares would
//! fit, so readers cannot starve a writer.
//!
//! A grant from the queue starts out unclaimed, because its node may have died since the last heartbeat. The
//! hold remembers the wait, so the attempt can return to its position if the leader takes the grant back.

use crate::events::cause::Cause;
use crate::locks::hold::{Hold, HoldExtras, Unclaimed};
use crate::locks::origins::SoleOrigin;
use crate::locks::waiter::Waiter;
use crate::table::LockTable;
use crate::time::lease::Lease;
use crate::values::ids::Fence;
use crate::values::text::LockName;

impl LockTable {
    /// Grants a lock to its first present waiters while they fit, and drops the record of an unused lock.
    ///
    /// A grant of several locks changes other queues, which are served next. Each grant shortens a queue, so this
    /// ends.
    pub(crate) fn grant_next(&mut self, name: &LockName) {
        self.grant_waiters(name);
        while let Some(name) = self.entry.grant_pending.pop_front() {
            self.grant_waiters(&name);
        }
    }

    /// Serves all queues with room after a node became present.
    pub(crate) fn grant_after_node_up(&mut self) {
        let stalled = std::mem::take(&mut self.indexes.free_with_waiters);
        self.indexes.head_blocked.extend(stalled);
        self.grant_after_node_down();
    }

    /// Serves all queues with room after a node became absent.
    pub(crate) fn grant_after_node_down(&mut self) {
        for lock in std::mem::take(&mut self.indexes.head_blocked) {
            self.grant_next(&lock);
        }
    }

    fn grant_waiters(&mut self, name: &LockName) {
        while let Some(waiter) = self.next_in_turn(name) {
            let next = waiter.ticket;
            let many = self.many.of(&waiter.key).cloned();
            let holds = many.as_ref().map_or(1, |many| many.parts.len());
            if !self.callers.may_hold(&waiter.owner, holds) {
                let waiter = self.take_waiter(name, next);
                self.end_wait(name, waiter, Cause::QuotaFull);
                continue;
            }
            if let Some(many) = many {
                if !self.grant_many_from_queue(&many) {
                    break;
                }
                continue;
            }
            let waiter = self.take_waiter(name, next);
            if !self.grant_from_queue(name, waiter) {
                break;
            }
        }
        self.reindex(name);
    }

    /// The first present waiter, if its share fits here and at its other locks.
    fn next_in_turn(&self, name: &LockName) -> Option<&Waiter> {
        let lock = self.locks.get(name).filter(|lock| !lock.is_full())?;
        let next = self.present_waiters(lock).next()?;
        let fits_here = lock.has_room_for(next.share) && !self.is_blocked_by_key(name);
        (fits_here && self.is_in_turn_elsewhere(&next.key)).then_some(next)
    }

    /// Grants the lock to a waiter. Returns false and requeues the waiter if the fences are exhausted.
    pub(crate) fn grant_from_queue(&mut self, name: &LockName, waiter: Waiter) -> bool {
        let Some(fence) = self.next_fence() else {
            self.enqueue(name, waiter);
            return false;
        };
        self.grant_waiter(name, waiter, fence, true);
        true
    }

    /// Turns a waiter into a hold. `needs_claim` marks the grant that the attempt's node has to claim.
    pub(crate) fn grant_waiter(&mut self, name: &LockName, waiter: Waiter, fence: Fence, needs_claim: bool) {
        let lease = Lease::begin(waiter.requested, self.now);
        let hold = Hold {
            ticket: waiter.ticket,
            key: waiter.key,
            owner: waiter.owner,
            fence,
            lease,
            requested_ttl: self.span(lease).ttl,
            granted_at: self.now,
            share: waiter.share,
            delivered_to: SoleOrigin::NONE,
            extras: HoldExtras {
                unclaimed: needs_claim
                    .then_some(Unclaimed { waiting: waiter.waiting, origins: waiter.origins }),
                metadata: waiter.metadata,
                options: Hold::options_state(waiter.options.as_deref().copied()),
                ..HoldExtras::default()
            }
            .into(),
        };
        let waited_ms = self.now.since(waiter.waiting.since);
        self.begin_hold(&self.stored_name(name), hold, needs_claim, Some(waited_ms));
    }
}
