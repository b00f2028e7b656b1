//! Expires the leases, waits, sessions, cooldowns and keys whose deadlines have passed.
//!
//! Each log entry processes a bounded number of deadlines, so that a mass expiry does not delay renewals. The
//! rest stay overdue until later entries. A command first expires any overdue leases, cooldowns and keys that
//! it refers to, so it can never revive one.

use triomphe::Arc;

use crate::commands::op::Op;
use crate::events::cause::Cause;
use crate::locks::hold::Hold;
use crate::table::LockTable;
use crate::time::timers::Due;
use crate::time::units::ClusterTime;
use crate::transactions::key::Key;
use crate::values::ids::{SessionId, Ticket};
use crate::values::text::LockName;

/// From cluster version 4, an entry stops expiring after this many deadlines or this many events.
pub const EXPIRIES_PER_ENTRY: u64 = 2_048;

impl LockTable {
    /// Whether passed deadlines remain to be processed. If so, the leader appends another entry immediately.
    pub fn has_overdue(&self) -> bool {
        self.next_due().is_some_and(|due| due <= self.now)
    }

    /// Processes deadlines in time order. On a tie, keys and cooldowns expire before leases, so that they do not block
    /// the grant to the next waiter.
    pub(crate) fn end_due(&mut self, at_most: u64) {
        let seq_max = self.counters.seq.saturating_add(at_most);
        // After a cooldown ends, process the next due lock deadline before expiring any key.
        let mut follows_cooldown = false;
        for _ in 0..at_most {
            if self.counters.seq >= seq_max {
                return;
            }
            if !follows_cooldown && self.is_next(self.keys.next_due()) {
                self.expire_first_key();
            } else if self.is_next(self.indexes.cooldown.next_due()) {
                self.end_first_cooldown();
                follows_cooldown = true;
            } else {
                match self.indexes.timers.pop_due(self.now) {
                    Some(Due::Attempt(ticket, lock)) => self.expire_attempt(&lock, ticket),
                    Some(Due::Session(session)) => drop(self.close_session(session, Cause::SessionExpired)),
                    None if follows_cooldown => {}
                    None => return,
                }
                follows_cooldown = false;
            }
        }
    }

    /// Whether a deadline has passed, and no lease, wait or session has an earlier one.
    fn is_next(&self, deadline: Option<ClusterTime>) -> bool {
        deadline.is_some_and(|at| {
            at <= self.now && self.indexes.timers.next_due().is_none_or(|other| at <= other)
        })
    }

    fn expire_attempt(&mut self, lock: &LockName, ticket: Ticket) {
        if let Some(hold) = self.take_sole_hold(lock, ticket) {
            let cause = hold.cause_at_deadline();
            return self.end_hold(lock, hold, cause);
        }
        let Some(record) = self.lock_mut(lock) else { return };
        if let Some(hold) = record.holders.remove(|hold| hold.ticket == ticket) {
            let cause = hold.cause_at_deadline();
            self.end_hold(lock, hold, cause);
            self.grant_next(lock);
        } else if let Some(waiter) = record.remove_waiter(ticket) {
            self.end_wait(lock, waiter, Cause::WaitTimeout);
            self.grant_next(lock);
        }
    }

    /// The fast path of an expiry: removes a lock that has one plain hold and no waiters.
    fn take_sole_hold(&mut self, name: &LockName, ticket: Ticket) -> Option<Hold> {
        self.locks.get(name)?.sole_hold().filter(|hold| hold.ticket == ticket)?;
        let lock = self.locks.remove(name)?;
        Arc::unwrap_or_clone(lock).holders.remove(|_| true)
    }

    /// Expires the session, holds, cooldowns and keys that a command refers to, if they are overdue.
    pub(crate) fn end_overdue_for(&mut self, op: &Op) {
        if let Some(session) = self.session_named_by(op) {
            self.end_session_if_overdue(session);
        }
        for lock in self.locks_named_by(op).cloned().collect::<Vec<_>>() {
            self.expire_key_if_overdue(&Key::of_lock(&lock));
            self.end_cooldown_of(&lock, self.now);
            self.end_overdue_holds(&lock);
        }
        for key in op.transaction().iter().flat_map(|transaction| transaction.proposal.keys()) {
            self.expire_key_if_overdue(key);
        }
    }

    fn end_overdue_holds(&mut self, name: &LockName) {
        let holds = self.locks.get(name).into_iter().flat_map(|lock| lock.holders.iter());
        let overdue = holds.filter(|hold| self.span_of(hold).deadline <= self.now);
        for (ticket, session) in overdue.map(|hold| (hold.ticket, hold.lease.session())).collect::<Vec<_>>() {
            if let Some(session) = session {
                self.end_session_if_overdue(session);
            }
            self.expire_attempt(name, ticket);
        }
    }

    fn end_session_if_overdue(&mut self, id: SessionId) {
        if self.sessions.get(id).is_some_and(|session| session.span.deadline <= self.now) {
            self.close_session(id, Cause::SessionExpired);
        }
    }
}
