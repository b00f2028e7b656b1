//! Applies a log entry: first the deadlines that have passed, then its commands.

use crate::activity::recent::Activity;
use crate::commands::op::{Batch, Op};
use crate::commands::outcome::{CommandOutput, Outcome, Rejection};
use crate::events::event::Event;
use crate::keys::space::KeyChange;
use crate::locks::waiter::WaitKind;
use crate::rules::expiry::EXPIRIES_PER_ENTRY;
use crate::table::LockTable;
use crate::time::lease::LeaseRequest;
use crate::time::units::ClusterTime;
use crate::values::ids::{NodeId, StorageId};
use crate::values::run::Run;
use crate::values::share::Share;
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
    /// Time advances before the commands run, so no command can use a lease that has expired by `batch.now`.
    pub fn apply(&mut self, batch: &Batch) -> Applied {
        let is_bounded = self.cluster.version >= ClusterVersion::BOUNDED_EXPIRY;
        self.apply_with_bound(batch, if is_bounded { EXPIRIES_PER_ENTRY } else { u64::MAX })
    }

    /// Like [`Self::apply`], with another bound than [`EXPIRIES_PER_ENTRY`]. Tests use it to leave deadlines overdue.
    #[doc(hidden)]
    pub fn apply_with_bound(&mut self, batch: &Batch, expiries_max: u64) -> Applied {
        if self.cluster.fence_advance_since_ms.is_some() {
            self.advance_fences(batch);
        }
        self.entry.arrivals.clear();
        self.advance_to(batch.now, expiries_max);
        self.entry.events.reserve(batch.ops.len());
        let has_overdue = self.has_overdue();
        let mut outcomes = Vec::with_capacity(batch.ops.len());
        for op in &batch.ops {
            if has_overdue {
                self.end_overdue_for(op);
            }
            outcomes.push(self.run_and_count(op));
        }
        let events = std::mem::take(&mut self.entry.events);
        self.history.extend(&events);
        self.count_events(&events);
        Applied { outcomes, events, key_changes: std::mem::take(&mut self.keys.changes) }
    }

    /// Advances cluster time monotonically and processes the deadlines that have passed.
    fn advance_to(&mut self, now: ClusterTime, expiries_max: u64) {
        let before = self.now;
        self.now = self.now.max(now);
        self.end_due(expiries_max);
        if !self.indexes.head_blocked.is_empty() && self.cluster.nodes.has_one_lapsed(before, self.now) {
            self.grant_after_node_down();
        }
        self.tombstones.prune(self.now, |_, _| {});
        self.dismissals.prune(self.now);
        self.periods.incomplete.prune(self.now);
        self.periods.slow.prune(self.now);
        self.sessions.prune(self.now);
    }

    pub(crate) fn run(&mut self, op: &Op) -> Outcome {
        match op {
            Op::Acquire(attempt) => self.acquire(
                attempt,
                Share::Exclusive,
                LeaseRequest::Ttl(attempt.ttl),
                None,
                WaitKind::Lock,
                None,
            ),
            Op::AcquireShare(attempt, share) => {
                self.acquire(attempt, *share, LeaseRequest::Ttl(attempt.ttl), None, WaitKind::Lock, None)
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
                Ok(CommandOutput::Done)
            }
            Op::Register { node, storage } => self.register(*node, *storage),
            Op::InitClusterId { cluster } => {
                self.cluster.id.get_or_insert(*cluster);
                Ok(CommandOutput::Done)
            }
            Op::AcquireMany(attempt) => self.acquire_many(attempt),
            Op::RenewMany { key, named, ttl } => self.renew_many(key, named.as_ref(), *ttl),
            Op::ReleaseMany { key, named } => self.release_many(key, named.as_ref()),
            Op::ForceRelease { lock, fence, by } => self.force_release(lock, *fence, by),
            Op::ForceLeave { lock, owner, by } => self.force_leave(lock, owner, by),
            Op::ClearRun { lock, fence } => Ok(self.clear_run(lock, *fence)),
            Op::RecordWallClock { unix_ms } => {
                self.cluster.wall_clock.record(self.now, *unix_ms);
                Ok(CommandOutput::Done)
            }
            Op::AcquireWithOptions(attempt) => self.acquire_with_options(attempt, WaitKind::Lock, None),
            Op::Campaign(attempt) => self.acquire_with_options(attempt, WaitKind::Campaign, None),
            Op::AcquireRun(attempt, elapsed_ms) => {
                self.acquire_with_options(attempt, WaitKind::Lock, Some(*elapsed_ms))
            }
            Op::ReleaseDone { lock, key } => self.release(lock, key, Run::Done),
            Op::AdvanceFences { .. } => Ok(CommandOutput::Done),
            Op::RaiseVersion { to } => {
                self.raise_version(*to);
                Ok(CommandOutput::Done)
            }
            Op::SetAccess { replaces, text } => self.set_access(*replaces, text),
            Op::AsCaller { caller, op } => self.run_as(caller, op),
            Op::Transact(transaction) => self.transact(transaction, None),
            Op::TransactWithQuota { transaction, key_bytes } => self.transact(transaction, Some(*key_bytes)),
            Op::SetEpoch { unix_ms } => self.set_epoch(*unix_ms),
            Op::ChangeUpstream(change) => self.change_upstream(change),
            Op::NoteTraffic(traffic) => self.note_traffic(traffic),
            Op::NoteReach(reach) => self.note_reach(reach),
            Op::Unreserve(call) => self.unreserve(*call),
            Op::ForceEndSession { id, last_ticket, by } => self.force_end_session(*id, *last_ticket, by),
            Op::CountRefusals(report) => self.count_report(report),
            Op::SetPrefixes { replaces, prefixes, fences_above } => {
                self.set_prefixes(*replaces, prefixes, *fences_above)
            }
        }
    }

    fn raise_version(&mut self, to: ClusterVersion) {
        let from = self.cluster.version;
        let enables = |feature: ClusterVersion| from < feature && feature <= to;
        if enables(ClusterVersion::SLOTS) {
            self.assign_slots_to_existing_holds();
        }
        if enables(ClusterVersion::REPLICATED_ACTIVITY) {
            // Before version 3, each node counted locally since its last snapshot, so the replicas may disagree.
            self.activity = Activity::after(self.counters.seq, self.now);
        }
        if enables(ClusterVersion::CONSISTENT_GRANT_ORDER) {
            // Before version 6, a multi-lock retry updated only its first lock, so the replicas' indexes may disagree.
            self.indexes.free_with_waiters.clone().iter().for_each(|name| self.reindex(name));
        }
        self.cluster.version = from.max(to);
    }

    fn register(&mut self, node: NodeId, storage: StorageId) -> Outcome {
        if self.cluster.nodes.register(node, storage) {
            Ok(CommandOutput::Done)
        } else {
            Err(Rejection::ForeignStorage)
        }
    }

    fn node_heartbeat(&mut self, node: NodeId, boot: u32) {
        if self.cluster.nodes.node_heartbeat(node, boot, self.now) {
            self.grant_after_node_up();
        }
    }
}
