//! Acquiring and renewing a single lock.
//!
//! An acquire is idempotent, because a client that gets no response has to retry. The attempt key identifies
//! the retry: a holder gets the same grant with a renewed lease, and a waiter keeps its queue position. A
//! recently ended attempt is rejected based on its tombstone, so that a delayed duplicate cannot acquire the
//! lock after a release.

use triomphe::Arc;

use crate::commands::op::Acquire;
use crate::commands::outcome::{CommandOutput, Grant, Outcome, Rejection};
use crate::events::cause::Cause;
use crate::locks::cooldown::PeriodStart;
use crate::locks::hold::{Hold, HoldExtras};
use crate::locks::lock::{Lock, QUEUE_LEN_MAX};
use crate::locks::origins::Origins;
use crate::locks::periods::CallTime;
use crate::locks::tombstone::Tombstone;
use crate::locks::wait_index::Party;
use crate::locks::waiter::{WaitKind, Waiter, Waiting};
use crate::table::{Arrival, LockTable};
use crate::time::hold_options::{HoldOptions, is_once};
use crate::time::lease::{Lease, LeaseRequest};
use crate::time::units::Ttl;
use crate::values::caller::QuotaKind;
use crate::values::ids::{AttemptKey, Origin, Ticket};
use crate::values::owner::Owner;
use crate::values::share::{Limit, Share};
use crate::values::text::{LockName, Metadata};
use crate::values::version::ClusterVersion;

impl LockTable {
    /// Grants, queues or rejects a new attempt. A retry is resolved from the existing hold, waiter or
    /// tombstone.
    pub(crate) fn acquire(
        &mut self,
        attempt: &Acquire,
        share: Share,
        requested: LeaseRequest,
        options: Option<HoldOptions>,
        kind: WaitKind,
        called: Option<CallTime>,
    ) -> Outcome {
        let lock = self.locks.get(&attempt.lock);
        if let Some(hold) = lock.and_then(|lock| lock.hold(&attempt.key)) {
            if hold.is_releasing() {
                return Err(Rejection::LeaseReleased);
            }
            let is_same_kind =
                share == hold.share && hold.matches_lease(requested) && options == hold.options();
            if !is_same_kind || !is_same(attempt, &hold.owner, &hold.known_metadata()) {
                return Err(Rejection::TokenConflict);
            }
            return self.repeat_held(attempt);
        }
        if let Some(waiter) = self.waiter(&attempt.lock, &attempt.key) {
            // A multi-lock wait cannot be retried as a single-lock wait.
            let is_same_kind = share == waiter.share
                && requested == waiter.requested
                && options.as_ref() == waiter.options.as_deref();
            let is_alone = self.many.of(&attempt.key).is_none();
            if !is_same_kind || !is_alone || !is_same(attempt, &waiter.owner, &[&waiter.metadata]) {
                return Err(Rejection::TokenConflict);
            }
            let ticket = waiter.ticket;
            if kind == WaitKind::Campaign {
                self.mark_campaign(&attempt.lock, ticket);
            }
            return self.repeat_queued(attempt, ticket);
        }
        let is_once = is_once(options.as_ref());
        let start = if called.is_some() { PeriodStart::FirstCall } else { PeriodStart::Grant };
        if let Some(done) = is_once.then(|| self.dismissals.get(&attempt.key, self.now)).flatten() {
            return Err(self.rejection_by(done, start));
        }
        let tombstone = self.tombstones.get(&attempt.key, self.now);
        if let Some(tombstone) = tombstone.filter(|tombstone| !self.allows_restart(tombstone)) {
            return Err(tombstone.rejection());
        }
        let is_restart = tombstone.is_some();
        let last_ticket = self.counters.ticket;
        self.check_owned(&attempt.lock)?;
        if let Some(done) = is_once.then(|| self.covering_run(&attempt.lock, called)).flatten() {
            return Err(self.rejection_by(done, start));
        }
        self.check_room_in(requested)?;
        let has_room = lock.map_or(Ok(true), |lock| self.can_grant_now(lock, share))?;
        let outcome = if has_room && !self.is_blocked_by_key(&attempt.lock) {
            self.acquire_free(attempt, share, requested, options, called)
        } else {
            self.acquire_busy(attempt, share, requested, options, kind, called)
        };
        // The attempt has started again if it got a ticket.
        if is_restart && self.counters.ticket > last_ticket {
            self.tombstones.remove(&attempt.key);
        }
        outcome
    }

    /// Whether a new attempt gets the lock without waiting. It never overtakes a present waiter, even if its share fits.
    fn can_grant_now(&self, lock: &Lock, share: Share) -> Result<bool, Rejection> {
        lock.check_limit(share)?;
        Ok(lock.has_room_for(share) && !self.has_present_waiter(lock))
    }

    /// Whether the token of an ended attempt may acquire again. It may if its client never learnt of the grant.
    pub(crate) fn allows_restart(&self, tombstone: &Tombstone) -> bool {
        tombstone.cause == Cause::Abandoned && self.cluster.version >= ClusterVersion::RESTART_AFTER_ABANDON
    }

    /// Returns the same grant and renews its lease.
    fn repeat_held(&mut self, attempt: &Acquire) -> Outcome {
        let is_same_call = |hold: &Hold| hold.origin() == Some(attempt.origin);
        let hold = self.locks.get(&attempt.lock).and_then(|lock| lock.hold(&attempt.key));
        let delivered_to = hold.is_some_and(is_same_call).then_some(attempt.origin);
        Ok(self.extend(&attempt.lock, &attempt.key, None, delivered_to))
    }

    /// Marks a waiter whose campaign may have begun as a plain acquire, below [`ClusterVersion::CAMPAIGNS`].
    fn mark_campaign(&mut self, name: &LockName, ticket: Ticket) {
        let waiter = self.locks.get_mut(name).and_then(|lock| Arc::make_mut(lock).waiter_mut(ticket));
        self.indexes.waits.mark_campaign(waiter.expect("the caller has seen the waiter"));
    }

    /// Handles a waiter's retry: keeps its queue position, restarts its timeout and records the request.
    fn repeat_queued(&mut self, attempt: &Acquire, ticket: Ticket) -> Outcome {
        let until = self.now.after(attempt.wait.ms());
        let waiter = self
            .lock_mut(&attempt.lock)
            .and_then(|lock| lock.waiter_mut(ticket))
            .expect("the caller has seen the waiter");
        let former = std::mem::replace(&mut waiter.waiting.until, until);
        waiter.origins.add(attempt.origin);
        self.indexes.timers.reschedule(former, until, ticket, &attempt.lock);
        self.arrive(attempt.key, attempt.origin);
        self.waiter_outcome(attempt, ticket)
    }

    fn acquire_free(
        &mut self,
        attempt: &Acquire,
        share: Share,
        requested: LeaseRequest,
        options: Option<HoldOptions>,
        called: Option<CallTime>,
    ) -> Outcome {
        self.callers.check(&attempt.owner, QuotaKind::Holds, 1)?;
        let fence = self.next_fence().ok_or(Rejection::FencesExhausted)?;
        let lease = Lease::begin(requested, self.now);
        let hold = Hold {
            ticket: self.ticket_for(called),
            key: attempt.key,
            owner: attempt.owner.clone(),
            fence,
            lease,
            requested_ttl: self.span(lease).ttl,
            granted_at: self.now,
            share,
            delivered_to: Some(attempt.origin).into(),
            extras: HoldExtras {
                metadata: attempt.metadata.clone(),
                options: Hold::options_state(options),
                ..HoldExtras::default()
            }
            .into(),
        };
        let grant = self.grant_of(&hold);
        let slots = self.begin_hold(&attempt.lock, hold, false, None);
        Ok(CommandOutput::Granted(Grant { slots, ..grant }))
    }

    fn acquire_busy(
        &mut self,
        attempt: &Acquire,
        share: Share,
        requested: LeaseRequest,
        options: Option<HoldOptions>,
        kind: WaitKind,
        called: Option<CallTime>,
    ) -> Outcome {
        if attempt.wait.ms() == 0 {
            return Err(self.held(&attempt.lock));
        }
        if self.locks.get(&attempt.lock).is_some_and(|lock| lock.queue_len() >= QUEUE_LEN_MAX) {
            return Err(Rejection::QueueFull);
        }
        self.callers.check(&attempt.owner, QuotaKind::Waits, 1)?;
        let party = Party::blocked_by(kind, &attempt.owner, requested.session());
        self.check_cycle(party, &[(&attempt.lock, share)])?;
        let ticket = self.ticket_for(called);
        let waiter = Waiter {
            ticket,
            key: attempt.key,
            owner: attempt.owner.clone(),
            requested,
            waiting: Waiting { since: self.now, until: self.now.after(attempt.wait.ms()), kind },
            share,
            origins: Origins::of(attempt.origin),
            metadata: attempt.metadata.clone(),
            options: options.map(Box::new),
        };
        self.emit_queued(&attempt.lock, &waiter);
        self.enqueue(&attempt.lock, waiter);
        self.arrive(attempt.key, attempt.origin);
        self.waiter_outcome(attempt, ticket)
    }

    /// Records that a call joined a waiting attempt. This counts as a heartbeat of its node.
    pub(crate) fn arrive(&mut self, key: AttemptKey, origin: Origin) {
        self.entry.arrivals.push(Arrival { key, origin, events_before: self.entry.events.len() });
        if self.cluster.nodes.node_heartbeat(origin.node, origin.boot, self.now) {
            self.grant_after_node_up();
        }
    }

    /// Builds the response for a newly queued attempt. Its node's heartbeat may already have advanced the
    /// queue, in which case the attempt holds the lock or was removed for exceeding its quota.
    fn waiter_outcome(&mut self, attempt: &Acquire, ticket: Ticket) -> Outcome {
        self.grant_next(&attempt.lock);
        let Some(record) = self.lock_mut(&attempt.lock) else {
            return Err(self.quota_rejection(&attempt.key));
        };
        if let Some(hold) = record.hold_mut(&attempt.key) {
            hold.mark_delivered(hold.origin()); // This call delivers the grant.
            let hold = hold.clone();
            return Ok(CommandOutput::Granted(self.grant_of(&hold)));
        }
        let ahead = record.position_of(ticket).ok_or_else(|| self.quota_rejection(&attempt.key))?;
        if attempt.wait.ms() == 0 {
            return self.stop_waiting(&attempt.lock, ticket);
        }
        Ok(CommandOutput::Queued { place: ahead as u64 + 1 })
    }

    /// Removes a waiter that has retried with a zero wait.
    fn stop_waiting(&mut self, name: &LockName, ticket: Ticket) -> Outcome {
        let record = self.lock_mut(name).expect("a waiter's lock exists");
        let waiter = record.remove_waiter(ticket).expect("the attempt waits");
        self.end_wait(name, waiter, Cause::WaitTimeout);
        self.grant_next(name);
        let is_held = self.locks.get(name).is_some_and(|lock| !lock.holders.is_empty() || lock.is_delayed());
        if is_held || self.is_blocked_by_key(name) {
            return Err(self.held(name));
        }
        // The lock is free but was not granted: the call is from an earlier boot of its node, or the fences are exhausted.
        Err(Rejection::NotHolder)
    }

    pub(crate) fn renew(&mut self, lock: &LockName, key: &AttemptKey, ttl: Option<Ttl>) -> Outcome {
        if self.locks.get(lock).and_then(|lock| lock.hold(key)).is_none() {
            return Err(self.why_not_held(key));
        }
        self.check_not_releasing(lock, key)?;
        // A renewal proves that the client knows of the grant.
        Ok(self.extend(lock, key, ttl, None))
    }

    /// Restarts the lease. For `delivered_to`, see [`Hold::delivered_to`].
    pub(crate) fn extend(
        &mut self,
        lock: &LockName,
        key: &AttemptKey,
        ttl: Option<Ttl>,
        delivered_to: Option<Origin>,
    ) -> CommandOutput {
        let now = self.now;
        let hold =
            self.lock_mut(lock).and_then(|lock| lock.hold_mut(key)).expect("the caller has seen the hold");
        hold.mark_delivered(delivered_to);
        let Some(former) = hold.lease.own() else {
            let hold = hold.clone(); // Its session is renewed by its own calls alone.
            return CommandOutput::Granted(self.grant_of(&hold));
        };
        let renewed = former.renewed(now, ttl);
        let span = hold.within_max(renewed);
        hold.lease = span.into();
        let ticket = hold.ticket;
        let grant = hold.grant(span, now);
        self.indexes.timers.reschedule(former.deadline, span.deadline, ticket, lock);
        self.claim_with(key);
        CommandOutput::Granted(grant)
    }

    /// Changes the number of permits. Waiters that need more than the new limit leave the queue.
    pub(crate) fn set_limit(&mut self, name: &LockName, limit: Limit) -> Outcome {
        let counts = |lock: &&mut Lock| lock.extras.limit.is_some();
        let lock = self.lock_mut(name).filter(counts).ok_or(Rejection::NoLimit)?;
        lock.extras.change(|extras| extras.limit = Some(limit.get()));
        let too_large: Vec<_> = lock
            .waiters()
            .filter(|waiter| waiter.share.permits() > limit.get())
            .map(|waiter| waiter.ticket)
            .collect();
        for ticket in too_large {
            let waiter = self.lock_mut(name).and_then(|lock| lock.remove_waiter(ticket));
            self.end_wait(name, waiter.expect("the waiter is queued"), Cause::LimitChanged);
        }
        self.grant_next(name);
        Ok(CommandOutput::Done)
    }

    /// The rejection for an attempt that finds the lock busy and does not wait.
    pub fn held(&self, name: &LockName) -> Rejection {
        let lock = self.locks.get(name);
        let holder = lock.and_then(|lock| lock.holders.first());
        let holder =
            holder.map(|hold| hold.summary(self.span_of(hold), self.now)).or_else(|| self.key_summary(name));
        let queue_length = lock.map_or(0, |lock| self.present_waiters(lock).count()) as u64;
        match lock.and_then(|lock| lock.delayed_until()) {
            Some(until) => Rejection::Delayed { holder, queue_length, delay_ms: until.since(self.now) },
            None => Rejection::Held { holder, queue_length },
        }
    }
}

/// Whether a repeated acquire has the same owner and one of the known values of the metadata.
fn is_same(attempt: &Acquire, owner: &Owner, metadata: &[&Metadata]) -> bool {
    attempt.owner == *owner && metadata.contains(&&attempt.metadata)
}
