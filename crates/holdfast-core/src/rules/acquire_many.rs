//! Acquiring multiple locks atomically.

use crate::commands::op::AcquireMany;
use crate::commands::outcome::{CommandOutput, Outcome, Rejection};
use crate::events::cause::Cause;
use crate::locks::boxed_extras::BoxedExtras;
use crate::locks::hold::Hold;
use crate::locks::lock::QUEUE_LEN_MAX;
use crate::locks::many::MultiLock;
use crate::locks::origins::Origins;
use crate::locks::tombstone::Tombstone;
use crate::locks::wait_index::Party;
use crate::locks::waiter::{WaitKind, Waiter, Waiting};
use crate::table::LockTable;
use crate::time::lease::{Lease, LeaseRequest};
use crate::values::caller::QuotaKind;
use crate::values::ids::AttemptKey;
use crate::values::lock_list::{AttemptRef, Item, LockList};
use crate::values::text::Metadata;
use crate::values::version::ClusterVersion;

impl LockTable {
    pub(crate) fn acquire_many(&mut self, attempt: &AcquireMany) -> Outcome {
        if let Some(many) = self.many.get(&attempt.key).cloned() {
            return match self.indexes.waits.ticket(&many.parts[0].key) {
                Some(_) => self.repeat_queued_many(attempt, &many),
                None => self.repeat_held_many(attempt, &many),
            };
        }
        for item in attempt.items.iter() {
            self.check_new(&attempt.key, item).map_err(|rejection| rejection.at(&item.part.lock))?;
            self.check_owned(&item.part.lock)?;
        }
        let last_ticket = self.counters.ticket;
        let outcome = match attempt.items.iter().find(|item| !self.is_free_for(item)) {
            None => self.acquire_many_free(attempt),
            Some(Item { part, .. }) if attempt.wait.ms() == 0 => Err(self.held(&part.lock).at(&part.lock)),
            Some(_) => self.acquire_many_busy(attempt),
        };
        if self.counters.ticket == last_ticket {
            return outcome; // The attempt has not started.
        }
        for key in attempt.items.iter().map(|item| &item.part.key).chain([&attempt.key]) {
            if self.tombstones.get(key, self.now).is_some_and(|tombstone| self.allows_restart(tombstone)) {
                self.tombstones.remove(key);
            }
        }
        outcome
    }

    /// Whether an attempt can be made with this token, and this share, at this lock.
    fn check_new(&self, whole: &AttemptKey, item: &Item) -> Result<(), Rejection> {
        let Item { part: AttemptRef { lock: name, key }, share } = item;
        let lock = self.locks.get(name);
        if lock.is_some_and(|lock| lock.hold(key).is_some()) || self.waiter(name, key).is_some() {
            return Err(Rejection::TokenConflict); // It is used for this lock alone.
        }
        if let Some(tombstone) = self.tombstones.get(key, self.now) {
            // A release without names changes only the tombstone of the whole attempt.
            let of_whole = self.tombstones.get(whole, self.now).unwrap_or(tombstone);
            if !self.allows_restart(tombstone) || !self.allows_restart(of_whole) {
                return Err(tombstone.rejection());
            }
        }
        lock.map_or(Ok(()), |lock| lock.check_limit(*share))
    }

    fn is_free_for(&self, item: &Item) -> bool {
        !self.is_blocked_by_key(&item.part.lock)
            && self
                .locks
                .get(&item.part.lock)
                .is_none_or(|lock| lock.has_room_for(item.share) && !self.has_present_waiter(lock))
    }

    fn acquire_many_free(&mut self, attempt: &AcquireMany) -> Outcome {
        self.callers.check(&attempt.owner, QuotaKind::Holds, attempt.items.iter().len())?;
        if !self.has_fences(attempt.items.iter().len()) {
            return Err(Rejection::FencesExhausted);
        }
        for (at, item) in attempt.items.iter().enumerate() {
            let hold = Hold {
                ticket: self.next_ticket(),
                key: item.part.key,
                owner: attempt.owner.clone(),
                fence: self.next_fence().expect("enough fences are left"),
                lease: Lease::begin(LeaseRequest::Ttl(attempt.ttl), self.now),
                requested_ttl: attempt.ttl,
                granted_at: self.now,
                share: item.share,
                delivered_to: (at == 0).then_some(attempt.origin).into(),
                extras: BoxedExtras::default(),
            };
            self.begin_hold(&item.part.lock, hold, false, None);
        }
        let parts = parts_of(&attempt.items);
        let output = self.granted_many(&parts);
        self.many.insert(attempt.key, parts);
        output
    }

    fn acquire_many_busy(&mut self, attempt: &AcquireMany) -> Outcome {
        let is_full = |item: &&Item| {
            self.locks.get(&item.part.lock).is_some_and(|lock| lock.queue_len() >= QUEUE_LEN_MAX)
        };
        if let Some(full) = attempt.items.iter().find(is_full) {
            return Err(Rejection::QueueFull.at(&full.part.lock));
        }
        let wanted: Vec<_> = attempt.items.iter().map(|item| (&item.part.lock, item.share)).collect();
        self.callers.check(&attempt.owner, QuotaKind::Waits, wanted.len())?;
        self.check_cycle(Party::of(&attempt.owner, None), &wanted)?;
        self.many.insert(attempt.key, parts_of(&attempt.items));
        for item in attempt.items.iter() {
            let waiter = Waiter {
                ticket: self.next_ticket(),
                key: item.part.key,
                owner: attempt.owner.clone(),
                requested: LeaseRequest::Ttl(attempt.ttl),
                waiting: Waiting {
                    since: self.now,
                    until: self.now.after(attempt.wait.ms()),
                    kind: WaitKind::Lock,
                },
                share: item.share,
                origins: Origins::of(attempt.origin),
                metadata: Metadata::default(),
                options: None,
            };
            self.emit_queued(&item.part.lock, &waiter);
            self.enqueue(&item.part.lock, waiter);
            self.reindex(&item.part.lock);
        }
        self.arrive(attempt.items.first().part.key, attempt.origin);
        self.many_waiter_outcome(attempt)
    }

    /// Returns the same grants and renews their leases.
    fn repeat_held_many(&mut self, attempt: &AcquireMany, many: &MultiLock) -> Outcome {
        for Item { part, share } in attempt.items.iter() {
            let Some(hold) = self.hold(part).filter(|_| many.parts.contains(part)) else {
                let ended = self.tombstones.get(&part.key, self.now).map(Tombstone::rejection);
                return Err(ended.unwrap_or(Rejection::TokenConflict).at(&part.lock));
            };
            let is_known_ttl = hold.matches_lease(LeaseRequest::Ttl(attempt.ttl));
            if *share != hold.share || attempt.owner != hold.owner || !is_known_ttl {
                return Err(Rejection::TokenConflict.at(&part.lock));
            }
        }
        if parts_of(&attempt.items) != many.parts {
            return Err(Rejection::TokenConflict);
        }
        let first = &many.parts[0];
        let is_same_call = self.hold(first).is_some_and(|hold| hold.origin() == Some(attempt.origin));
        self.extend_all(&many.parts, None);
        if is_same_call {
            self.hold_mut(first).mark_delivered(Some(attempt.origin));
        }
        self.granted_many(&parts_of(&attempt.items))
    }

    /// Handles a waiter's retry: keeps its queue positions, restarts its timeout and records the request.
    fn repeat_queued_many(&mut self, attempt: &AcquireMany, many: &MultiLock) -> Outcome {
        let is_same = |Item { part, share }: &Item| {
            let waiter = self.waiter(&part.lock, &part.key);
            waiter.is_some_and(|waiter| {
                let requested = LeaseRequest::Ttl(attempt.ttl);
                (waiter.share, waiter.requested, &waiter.owner) == (*share, requested, &attempt.owner)
            })
        };
        // The order must match too, because calls wait on the first lock.
        if parts_of(&attempt.items) != many.parts || !attempt.items.iter().all(is_same) {
            return Err(Rejection::TokenConflict);
        }
        let until = self.now.after(attempt.wait.ms());
        for part in &many.parts {
            let waiter = self.waiter_mut(part);
            waiter.origins.add(attempt.origin);
            let former = std::mem::replace(&mut waiter.waiting.until, until);
            let ticket = waiter.ticket;
            if self.many.has_timer_at(&part.key) {
                self.indexes.timers.reschedule(former, until, ticket, &part.lock);
            }
            // The retry may have made the waiter present, and a replica that restores a snapshot would index it so.
            if self.cluster.version >= ClusterVersion::CONSISTENT_GRANT_ORDER {
                self.reindex(&part.lock);
            }
        }
        self.arrive(attempt.items.first().part.key, attempt.origin);
        self.many_waiter_outcome(attempt)
    }

    /// Answers an attempt that was just queued.
    fn many_waiter_outcome(&mut self, attempt: &AcquireMany) -> Outcome {
        let parts = parts_of(&attempt.items);
        let first = &attempt.items.first().part;
        self.grant_next(&first.lock);
        if self.hold(first).is_some() {
            let hold = self.hold_mut(first);
            hold.mark_delivered(hold.origin()); // This call delivers the grant.
            return self.granted_many(&parts);
        }
        if self.indexes.waits.ticket(&first.key).is_none() {
            return Err(self.quota_rejection(&first.key));
        }
        if attempt.wait.ms() == 0 {
            return self.stop_waiting_for_many(attempt);
        }
        let position_of = |part: &AttemptRef| {
            let ticket = self.indexes.waits.ticket(&part.key)?;
            self.locks.get(&part.lock)?.position_of(ticket)
        };
        let ahead = parts.iter().filter_map(position_of).max().expect("the attempt is queued");
        Ok(CommandOutput::Queued { place: ahead as u64 + 1 })
    }

    /// Removes a waiter that has retried with a zero wait.
    fn stop_waiting_for_many(&mut self, attempt: &AcquireMany) -> Outcome {
        let first = &attempt.items.first().part;
        self.leave(first, Cause::WaitTimeout);
        self.grant_next(&first.lock);
        Err(match attempt.items.iter().find(|item| !self.is_free_for(item)) {
            Some(Item { part, .. }) => self.held(&part.lock).at(&part.lock),
            // See [`LockTable::stop_waiting`].
            None => Rejection::NotHolder,
        })
    }
}

fn parts_of(items: &LockList<Item>) -> Vec<AttemptRef> {
    items.iter().map(|item| item.part.clone()).collect()
}
