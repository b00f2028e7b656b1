//! Attempts at many locks: all of them or none.
//!
//! At each lock the attempt is an ordinary waiter or hold with its own key and lease. One record links them. Its
//! tickets are consecutive, so two such attempts have the same order in all queues and never wait for each other.
//!
//! The first lock has the timer of the wait, and its hold tracks the calls that may deliver the grant.

use crate::commands::outcome::{CommandOutput, ManyGrant, Outcome};
use crate::events::cause::Cause;
use crate::locks::hold::Hold;
use crate::locks::many::MultiLock;
use crate::locks::tombstone::Tombstone;
use crate::locks::waiter::Waiter;
use crate::table::LockTable;
use crate::values::ids::{AttemptKey, Fence};
use crate::values::lock_list::AttemptRef;

impl LockTable {
    /// Builds the result for an attempt that holds all these locks.
    pub(crate) fn granted_many(&self, parts: &[AttemptRef]) -> Outcome {
        let hold = |part| self.hold(part).expect("the attempt holds all its locks");
        let spans = parts.iter().map(|part| self.span_of(hold(part)));
        let with_slots = parts.iter().map(hold).filter(|hold| !hold.extras.slots.is_empty());
        Ok(CommandOutput::GrantedMany(ManyGrant {
            fences: parts.iter().map(|part| (part.lock.clone(), hold(part).fence)).collect(),
            ttl: spans.clone().map(|span| span.ttl).min().expect("the attempt has a lock"),
            expires_in_ms: spans.map(|span| span.left_ms(self.now)).min().unwrap_or(0),
            slots: with_slots.map(|hold| (hold.fence, hold.extras.slots.clone())).collect(),
        }))
    }

    /// Whether a multi-lock waiter is first in all its queues, and each lock has room for it.
    pub(crate) fn is_in_turn_elsewhere(&self, key: &AttemptKey) -> bool {
        let is_next_at = |part: &AttemptRef| {
            !self.is_blocked_by_key(&part.lock)
                && self.locks.get(&part.lock).is_some_and(|lock| {
                    let next = self.present_waiters(lock).next();
                    next.is_some_and(|next| next.key == part.key && lock.has_room_for(next.share))
                })
        };
        self.many.of(key).is_none_or(|many| many.parts.iter().all(is_next_at))
    }

    /// Grants all of a waiter's locks. Returns false and leaves the waiter queued if too few fences remain.
    pub(crate) fn grant_many_from_queue(&mut self, many: &MultiLock) -> bool {
        if !self.has_fences(many.parts.len()) {
            return false;
        }
        for (at, part) in many.parts.iter().enumerate() {
            let waiter = self.dequeue(part);
            let fence = self.next_fence().expect("enough fences are left");
            self.grant_waiter(&part.lock, waiter, fence, at == 0);
            self.entry.grant_pending.push_back(part.lock.clone());
        }
        true
    }

    pub(crate) fn has_fences(&self, count: usize) -> bool {
        self.counters.fence + count as u64 <= Fence::MAX.0
    }

    /// Removes an attempt from its other queues after it left one.
    pub(crate) fn leave_with(&mut self, key: &AttemptKey, cause: Cause) {
        let Some((whole, many)) = self.many.remove_whole(key) else { return };
        for part in many.parts.iter().filter(|part| part.key != *key) {
            let waiter = self.dequeue(part);
            self.end_wait(&part.lock, waiter, cause);
            self.entry.grant_pending.push_back(part.lock.clone());
        }
        if matches!(cause, Cause::Released | Cause::Forced) {
            self.tombstones.insert(whole, Tombstone::new(cause, None, self.now));
        }
    }

    /// Removes an ended hold from its attempt, which keeps the others. Unless an operator ended it, the grant counts
    /// as delivered.
    pub(crate) fn drop_part(&mut self, ended: &mut Hold, tombstone: Tombstone) {
        match self.many.remove_part(&ended.key) {
            Some((_, Some(first))) if tombstone.cause == Cause::Forced => self.leave_unclaimed(&first, ended),
            Some((_, Some(first))) => self.mark_claimed(&first),
            Some((whole, None)) => self.tombstones.insert(whole, tombstone),
            None => {}
        }
    }

    /// Keeps an unclaimed grant revocable after an operator ends one of its holds. The attempt can no longer resume its wait.
    fn leave_unclaimed(&mut self, first: &AttemptRef, ended: &mut Hold) {
        let now = self.now;
        let hold = self.hold_mut(first);
        if ended.ticket < hold.ticket {
            hold.delivered_to = ended.delivered_to; // It was the first of them.
            let unclaimed = ended.take_unclaimed();
            hold.extras.change(|extras| extras.unclaimed = unclaimed);
        }
        if let Some(unclaimed) = hold.unclaimed_mut() {
            unclaimed.waiting.until = now;
        }
    }

    /// The fence used to claim a grant from the queue. A multi-lock attempt uses the fence of its first lock.
    pub fn claimed_by(&self, key: &AttemptKey, fence: Fence) -> Fence {
        let first = self.many.of(key).and_then(|many| self.hold(&many.parts[0]));
        first.map_or(fence, |first| first.fence)
    }

    /// Marks the whole grant as delivered after one of its holds was renewed.
    pub(crate) fn claim_with(&mut self, key: &AttemptKey) {
        if let Some(first) = self.many.of(key).map(|many| many.parts[0].clone()) {
            self.mark_claimed(&first);
        }
    }

    fn mark_claimed(&mut self, first: &AttemptRef) {
        let hold = self.hold_mut(first);
        hold.mark_delivered(None);
    }

    /// Removes an attempt from all its queues, given any one of its parts.
    pub(crate) fn leave(&mut self, part: &AttemptRef, cause: Cause) {
        let waiter = self.dequeue(part);
        self.end_wait(&part.lock, waiter, cause);
    }

    pub(crate) fn dequeue(&mut self, part: &AttemptRef) -> Waiter {
        let ticket = self.indexes.waits.ticket(&part.key).expect("the attempt waits");
        self.take_waiter(&part.lock, ticket)
    }

    /// The locks that an attempt holds, or waits for.
    pub fn parts_of_many(&self, key: &AttemptKey) -> Option<&[AttemptRef]> {
        self.many.get(key).map(|many| many.parts.as_slice())
    }
}
