//! The start and the end of a hold or a wait. Each step updates the indexes and emits its event.

use std::collections::BTreeSet;

use crate::events::cause::Cause;
use crate::events::event::{Event, EventKind};
use crate::locks::hold::Hold;
use crate::locks::memory::{hold_bytes, waiter_bytes};
use crate::locks::tombstone::Tombstone;
use crate::locks::waiter::Waiter;
use crate::sessions::session::ForcedHold;
use crate::table::LockTable;
use crate::time::hold_options::is_once;
use crate::time::units::ClusterTime;
use crate::values::ids::{AttemptKey, Origin, Ticket};
use crate::values::owner::Owner;
use crate::values::share::Share;
use crate::values::slots::Slots;
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;

impl LockTable {
    /// Adds a hold to a lock that has room, and returns its slots. For `waited_ms`, see [`EventKind::Acquired`].
    pub(crate) fn begin_hold(
        &mut self,
        name: &LockName,
        mut hold: Hold,
        from_queue: bool,
        waited_ms: Option<u64>,
    ) -> Slots {
        if let Some(own) = hold.lease.own() {
            hold.lease = hold.within_max(own).into();
        }
        self.indexes.owners.intern(&mut hold.owner);
        self.indexes.bytes.holds += hold_bytes(name, &hold);
        self.assign_slots(name, &mut hold);
        self.begin_run(name, &hold);
        self.set_deadline(hold.own_deadline(), hold.ticket, name);
        self.sessions.add_hold(hold.lease.session(), hold.ticket, name);
        let span = self.span_of(&hold);
        let what = EventKind::Acquired {
            fence: hold.fence,
            ttl: span.ttl,
            expires_in_ms: span.left_ms(self.now),
            metadata: hold.extras.metadata.clone(),
            from_queue,
            max_left_ms: hold.max_left_ms(self.now),
            waited_ms,
        };
        self.emit_of_hold(name, &hold, hold.origin(), what);
        let slots = hold.extras.slots.clone();
        let lock = self.lock_entry(name);
        lock.adopt_limit(hold.share);
        lock.holders.push(hold);
        self.reindex(name);
        slots
    }

    /// Finishes a hold that was already removed from its lock.
    pub(crate) fn end_hold(&mut self, name: &LockName, mut hold: Hold, cause: Cause) {
        self.clear_deadline(hold.own_deadline(), hold.ticket);
        self.indexes.bytes.holds -= hold_bytes(name, &hold);
        self.indexes.pools.free(name, &hold.extras.slots);
        self.start_delay(name, &hold, cause);
        self.sessions.remove(hold.lease.session(), hold.ticket);
        if let (Cause::Forced, Some(session)) = (cause, hold.lease.session())
            && self.cluster.version >= ClusterVersion::REVOKED_HOLD_REPORTS
        {
            self.sessions
                .add_forced(session, ForcedHold { lock: name.clone(), fence: hold.fence, at: self.now });
        }
        let held_ms = self.now.since(hold.granted_at);
        let tombstone = Tombstone::new(cause, Some(hold.fence), self.now);
        if cause != Cause::Unclaimed {
            self.tombstones.insert(hold.key, tombstone.clone());
            self.drop_part(&mut hold, tombstone);
            if is_once(hold.options().as_ref()) {
                // Another run may have completed while this grant could still be taken back.
                self.dismissals.attempts.remove(&hold.key);
            }
        }
        let what = EventKind::Ended { fence: hold.fence, cause, held_ms };
        self.emit_of_hold(name, &hold, None, what);
        if let Some(run) = self.end_run(name, &hold, cause) {
            self.entry.events.last_mut().expect("the event was just emitted").run = Some(run);
        }
    }

    pub(crate) fn enqueue(&mut self, name: &LockName, waiter: Waiter) {
        if self.many.has_timer_at(&waiter.key) {
            self.indexes.timers.set(waiter.waiting.until, waiter.ticket, name);
        }
        self.indexes.waits.insert(name, &waiter, &self.many);
        self.indexes.bytes.waiters += waiter_bytes(name, &waiter);
        self.sessions.add_wait(waiter.requested.session(), waiter.ticket, name);
        let lock = self.lock_entry(name);
        lock.adopt_limit(waiter.share);
        lock.enqueue(waiter);
    }

    pub(crate) fn emit_queued(&mut self, name: &LockName, waiter: &Waiter) {
        let origin = waiter.origins.sole();
        let who = (waiter.owner.clone(), waiter.key, waiter.share, Slots::NONE);
        self.emit(name, who, origin, EventKind::Queued);
    }

    /// Removes a waiter from its queue and from the indexes, without an event.
    pub(crate) fn take_waiter(&mut self, name: &LockName, ticket: Ticket) -> Waiter {
        let record = self.lock_mut(name).expect("a waiter's lock exists");
        let waiter = record.remove_waiter(ticket).expect("the waiter was there a moment ago");
        self.unindex_waiter(name, &waiter);
        waiter
    }

    /// Finishes a wait that was already removed from its queue.
    pub(crate) fn end_wait(&mut self, name: &LockName, waiter: Waiter, cause: Cause) {
        self.unindex_waiter(name, &waiter);
        if waiter.options.is_some() {
            self.periods.attempts.remove(&waiter.ticket);
        }
        if cause.leaves_waiter_tombstone() {
            let tombstone = Tombstone::new(cause, None, self.now);
            self.tombstones.insert(waiter.key, tombstone);
        }
        let who = (waiter.owner, waiter.key, waiter.share, Slots::NONE);
        self.emit(name, who, None, EventKind::Left(cause));
        self.leave_with(&waiter.key, cause);
    }

    /// Removes a waiter from the indexes.
    fn unindex_waiter(&mut self, name: &LockName, waiter: &Waiter) {
        self.indexes.timers.clear(waiter.waiting.until, waiter.ticket);
        if self.indexes.waits.remove(name, waiter) {
            self.indexes.bytes.waiters -= waiter_bytes(name, waiter);
        }
        self.sessions.remove(waiter.requested.session(), waiter.ticket);
    }

    pub(crate) fn emit_of_hold(
        &mut self,
        name: &LockName,
        hold: &Hold,
        origin: Option<Origin>,
        what: EventKind,
    ) {
        self.emit(name, (hold.owner.clone(), hold.key, hold.share, hold.extras.slots.clone()), origin, what);
    }

    /// Emits an event, and counts it towards the usage of the attempt's caller.
    pub(crate) fn emit(
        &mut self,
        lock: &LockName,
        (owner, key, share, slots): (Owner, AttemptKey, Share, Slots),
        origin: Option<Origin>,
        what: EventKind,
    ) {
        self.callers.count(&owner, |usage| {
            let change = what.change();
            usage.holds = usage.holds.saturating_add_signed(change.holders);
            usage.waits = usage.waits.saturating_add_signed(change.waiters);
        });
        self.counters.seq += 1;
        let seq = self.counters.seq;
        let at = self.now;
        let lock = lock.clone();
        self.entry.events.push(Event {
            seq,
            at,
            lock,
            owner,
            key,
            origin,
            share,
            what,
            by: None,
            slots,
            run: None,
        });
    }

    /// Updates the indexes after a change of a lock.
    pub(crate) fn reindex(&mut self, name: &LockName) {
        let Some((name, lock)) = self.locks.get_key_value(name) else { return };
        let name = &name.clone(); // The indexes share the stored name.
        let is_unused = lock.is_unused();
        let is_free = lock.holders.is_empty();
        // A free lock has a present waiter only if that waiter needs other locks too.
        let is_waited_for = || !self.many.is_empty() && self.has_present_waiter(lock);
        let is_head_blocked = lock.extras.queue.is_some() && !lock.is_full() && (!is_free || is_waited_for());
        let is_cooling_down = is_unused && lock.extras.cooldown.is_some();
        if is_cooling_down && lock.extras.limit.is_some() {
            self.lock_entry(name).extras.change(|extras| extras.limit = None); // The next attempt sets it.
        } else if is_unused && !is_cooling_down {
            self.locks.remove(name);
        }
        set_membership(&mut self.indexes.cooling_down, name, is_cooling_down);
        set_membership(&mut self.indexes.free_with_waiters, name, is_free && !is_unused);
        set_membership(&mut self.indexes.head_blocked, name, is_head_blocked);
    }

    /// Sets the timer of a hold.
    pub(crate) fn set_deadline(&mut self, at: Option<ClusterTime>, ticket: Ticket, name: &LockName) {
        if let Some(at) = at {
            self.indexes.timers.set(at, ticket, name);
            self.indexes.deadlines += 1;
        }
    }

    pub(crate) fn clear_deadline(&mut self, at: Option<ClusterTime>, ticket: Ticket) {
        if let Some(at) = at {
            self.indexes.timers.clear(at, ticket);
            self.indexes.deadlines -= 1;
        }
    }
}

fn set_membership(names: &mut BTreeSet<LockName>, name: &LockName, is_in: bool) {
    if !is_in {
        names.remove(name);
    } else if !names.contains(name) {
        names.insert(name.clone());
    }
}
