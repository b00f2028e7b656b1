//! Applies a log entry: first the deadlines that have passed, then its commands.

use triomphe::Arc;

use crate::activity::recent::Activity;
use crate::commands::op::{Batch, Op, Run};
use crate::commands::outcome::{Answer, Outcome, Rejection};
use crate::events::cause::Cause;
use crate::events::event::Event;
use crate::keys::space::KeyChange;
use crate::locks::hold::Hold;
use crate::table::LockTable;
use crate::time::lease::LeaseRequest;
use crate::time::timers::Due;
use crate::time::units::ClusterTime;
use crate::values::ids::{NodeId, StorageId, Ticket};
use crate::values::share::Share;
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;

/// The result of one log entry.
#[derive(Debug, Default)]
pub struct Applied {
    /// One for each operation, in order.
    pub outcomes: Vec<Outcome>,
    /// All events in order, including those of deadlines that passed.
    pub events: Vec<Event>,
    /// The changes of keys and the messages in order, each with the revision of the key space.
    pub key_changes: Vec<(u64, KeyChange)>,
}

impl LockTable {
    /// Applies one committed entry.
    ///
    /// Time first, then the operations: a lease that is over at `batch.now` cannot take part in them.
    pub fn apply(&mut self, batch: &Batch) -> Applied {
        let before = self.begin(batch);
        self.finish(batch, before)
    }

    /// Advances the time and returns the previous one.
    pub(crate) fn begin(&mut self, batch: &Batch) -> ClusterTime {
        if self.cluster.reopens_since.is_some() {
            self.reopen(batch);
        }
        self.entry.arrivals.clear();
        let before = self.now;
        self.now = self.now.max(batch.now);
        before
    }

    /// Processes the remaining deadlines, then the commands.
    pub(crate) fn finish(&mut self, batch: &Batch, before: ClusterTime) -> Applied {
        self.end_due(usize::MAX);
        if !self.indexes.head_blocked.is_empty() && self.cluster.nodes.has_one_lapsed(before, self.now) {
            self.grant_after_node_down();
        }
        self.tombstones.prune(self.now, |_, _| {});
        self.sessions.prune(self.now);
        self.entry.events.reserve(batch.ops.len());
        let outcomes = batch.ops.iter().map(|op| self.run_and_count(op)).collect();
        let events = std::mem::take(&mut self.entry.events);
        self.history.extend(&events);
        self.count_events(&events);
        Applied { outcomes, events, key_changes: std::mem::take(&mut self.keys.changes) }
    }

    pub(crate) fn run(&mut self, op: &Op) -> Outcome {
        match op {
            Op::Acquire(attempt) => {
                self.acquire(attempt, Share::Exclusive, LeaseRequest::Ttl(attempt.ttl), None)
            }
            Op::AcquireShare(attempt, share) => {
                self.acquire(attempt, *share, LeaseRequest::Ttl(attempt.ttl), None)
            }
            Op::AcquireInSession(attempt, share, session) => self.acquire_in(session, attempt, *share),
            Op::OpenSession { key, owner, ttl } => self.open_session(*key, owner, *ttl),
            Op::RenewSession(session) => self.renew_session(session),
            Op::EndSession(session) => self.end_session(session),
            Op::SetLimit { lock, limit } => self.set_limit(lock, *limit),
            Op::Proclaim { lock, key, metadata } => self.proclaim(lock, key, metadata),
            Op::HandOver { lock, key, to } => self.hand_over(lock, key, to),
            Op::Renew { lock, key, ttl } => self.renew(lock, key, *ttl),
            Op::Release { lock, key } => self.release(lock, key, Run::Incomplete),
            Op::Abandon { lock, key, origin } => self.abandon(lock, key, *origin),
            Op::Unclaim { lock, fence } => self.unclaim(lock, *fence),
            Op::NodeHeartbeat { node, boot } => {
                self.node_heartbeat(*node, *boot);
                Ok(Answer::Done)
            }
            Op::Register { node, storage } => self.register(*node, *storage),
            Op::Found { cluster } => {
                self.cluster.id.get_or_insert(*cluster);
                Ok(Answer::Done)
            }
            Op::AcquireMany(attempt) => self.acquire_many(attempt),
            Op::RenewMany { key, named, ttl } => self.renew_many(key, named.as_ref(), *ttl),
            Op::ReleaseMany { key, named } => self.release_many(key, named.as_ref()),
            Op::ForceRelease { lock, fence, by } => self.force_release(lock, *fence, by),
            Op::ForceLeave { lock, owner, by } => self.force_leave(lock, owner, by),
            Op::RecordWallClock { unix_ms } => {
                self.cluster.wall_clock.record(self.now, *unix_ms);
                Ok(Answer::Done)
            }
            Op::AcquireWithOptions(attempt) => self.acquire_with_options(attempt),
            Op::ReleaseDone { lock, key } => self.release(lock, key, Run::Done),
            Op::Reopen { .. } => Ok(Answer::Done),
            Op::RaiseVersion { to } => {
                self.raise_version(*to);
                Ok(Answer::Done)
            }
            Op::SetAccess { replaces, text } => self.set_access(*replaces, text),
            Op::AsCaller { caller, op } => self.run_as(caller, op),
            Op::Transact(transaction) => self.transact(transaction),
            Op::Unreserve(call) => self.unreserve(*call),
            Op::ForceEndSession { id, last_ticket, by } => self.force_end_session(*id, *last_ticket, by),
            Op::CountRefusals(report) => self.count_report(report),
            Op::SetPrefixes { replaces, prefixes, fences_above } => {
                self.set_prefixes(*replaces, prefixes, *fences_above)
            }
        }
    }

    fn raise_version(&mut self, to: ClusterVersion) {
        if self.cluster.version < ClusterVersion::THIRD && to >= ClusterVersion::THIRD {
            self.assign_slots_to_existing_holds();
            // Until now each node has counted for itself, from its last snapshot on.
            self.activity = Activity::after(self.counters.seq, self.now);
        }
        self.cluster.version = self.cluster.version.max(to);
    }

    fn register(&mut self, node: NodeId, storage: StorageId) -> Outcome {
        if self.cluster.nodes.register(node, storage) {
            Ok(Answer::Done)
        } else {
            Err(Rejection::ForeignStorage)
        }
    }

    fn node_heartbeat(&mut self, node: NodeId, boot: u32) {
        if self.cluster.nodes.node_heartbeat(node, boot, self.now) {
            self.grant_after_node_up();
        }
    }

    /// Processes up to `at_most` deadlines, in order of (deadline, ticket). Returns whether more may be due.
    pub(crate) fn end_due(&mut self, at_most: usize) -> bool {
        for _ in 0..at_most {
            if self.expire_first_key() {
                continue;
            }
            let Some(due) = self.pop_due() else {
                // The end of a delay may have removed the deadline that came before a key's.
                if self.keys.due(self.now).next().is_some() {
                    continue;
                }
                return false;
            };
            let (ticket, lock) = match due {
                Due::Attempt(ticket, lock) => (ticket, lock),
                Due::Session(session) => {
                    self.close_session(session, Cause::SessionExpired);
                    continue;
                }
            };
            if let Some(hold) = self.take_sole_hold(&lock, ticket) {
                let cause = hold.cause_at_deadline();
                self.end_hold(&lock, hold, cause);
                continue;
            }
            let Some(record) = self.lock_mut(&lock) else { continue };
            if let Some(hold) = record.holders.remove(|hold| hold.ticket == ticket) {
                let cause = hold.cause_at_deadline();
                self.end_hold(&lock, hold, cause);
                self.grant_next(&lock);
            } else if let Some(waiter) = record.remove_waiter(ticket) {
                self.end_wait(&lock, waiter, Cause::WaitTimeout);
                self.grant_next(&lock);
            }
        }
        true
    }

    /// The fast path of an expiry: removes a lock that has one plain hold and no waiters.
    fn take_sole_hold(&mut self, name: &LockName, ticket: Ticket) -> Option<Hold> {
        self.locks.get(name)?.sole_hold().filter(|hold| hold.ticket == ticket)?;
        let lock = self.locks.remove(name)?;
        Arc::unwrap_or_clone(lock).holders.remove(|_| true)
    }

    /// Pops the next deadline. A cooldown that ends at the same time goes first, so that it blocks no grant.
    fn pop_due(&mut self) -> Option<Due> {
        while let Some(at) = self.indexes.cooldown.next_due().filter(|at| *at <= self.now) {
            if self.indexes.timers.next_due().is_some_and(|due| due < at) {
                break;
            }
            self.end_first_cooldown();
        }
        self.indexes.timers.pop_due(self.now)
    }
}
