//! The model's state and rules: plain lists of attempts, sessions and keys, with linear searches.

mod acquire;
mod callers;
mod cycles;
mod elections;
pub(crate) mod keys;
mod many;
mod options;
pub(crate) mod periods;
mod prefixes;
mod queue;
mod release;
mod sessions;
mod transactions;
mod unix_time;
mod upstream;
pub(crate) mod values;

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::keys::Key;
use holdfast_core::{
    AccessPolicy, Acquire, AttemptKey, Batch, Caller, Cause, ClusterId, ClusterTime, ClusterVersion,
    CommandOutput, Event, EventKind, Fence, Grant, HoldOptions, Intervention, LockName, LockTable, Metadata,
    NodeId, Op, Origin, Outcome, OwnedPrefixes, Owner, Rejection, SessionId, Share, Slots, StorageId, Ttl,
};

use crate::rules::keys::StoredKey;
use crate::rules::options::{Delay, Dismissal, Done};
use crate::rules::periods::{Call, Incomplete, Period};
use crate::rules::sessions::Session;
use crate::rules::transactions::Transactions;
use crate::rules::unix_time::UnixTime;
use crate::rules::upstream::Upstream;

pub(crate) const TOMBSTONE_TTL_MS: u64 = 75_000;
const PRESENT_MS: u64 = 2_000;
/// The maximum number of origins that an attempt tracks.
const ORIGINS_MAX: usize = 8;

#[derive(Clone)]
pub(crate) struct Hold {
    pub(crate) fence: u64,
    pub(crate) ttl: Ttl,
    pub(crate) deadline: u64,
    pub(crate) granted_at: u64,
    /// The current metadata.
    pub(crate) metadata: Metadata,
    /// The start and end of the wait that resumes if nobody claims the grant.
    pub(crate) unclaimed_wait: Option<(u64, u64)>,
    /// Released before its minimum hold.
    pub(crate) is_releasing: bool,
    pub(crate) has_completed: bool,
    pub(crate) period: Option<Period>,
    pub(crate) slots: Slots,
}

#[derive(Clone)]
pub(crate) enum State {
    Waits { since: u64, until: u64 },
    Holds(Hold),
    Ended { cause: Cause, fence: Option<Fence>, at: u64, successor: Option<Owner> },
}

#[derive(Clone)]
pub(crate) struct Attempt {
    /// The order of arrival.
    pub(crate) number: u64,
    /// The original request.
    pub(crate) asked: Acquire,
    pub(crate) share: Share,
    /// The multi-lock attempt that this attempt is part of.
    pub(crate) many: Option<AttemptKey>,
    /// The session whose lease it uses.
    pub(crate) session: Option<SessionId>,
    pub(crate) options: HoldOptions,
    /// Whether any of its requests was a campaign.
    pub(crate) is_campaign: bool,
    /// The call time of its first request.
    pub(crate) call: Option<Call>,
    /// The requests through which its client may be connected. A waiter keeps all of them. A holder keeps the one that
    /// received the grant, or none if several may have.
    pub(crate) origins: Vec<Origin>,
    pub(crate) state: State,
}

pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) boot: u32,
    pub(crate) present_until: u64,
}

/// The state of a cluster, as simple as it can be kept.
#[derive(Default)]
pub struct Model {
    pub(crate) now: u64,
    pub(crate) fence: u64,
    pub(crate) seq: u64,
    pub(crate) cluster: Option<ClusterId>,
    pub(crate) version: ClusterVersion,
    pub(crate) attempts: Vec<Attempt>,
    pub(crate) numbers: u64,
    pub(crate) access: AccessPolicy,
    pub(crate) prefixes: OwnedPrefixes,
    /// The callers of all commands so far.
    pub(crate) callers: Vec<Caller>,
    /// The holds of sessions that an operator has ended, and when.
    pub(crate) forced: Vec<(SessionId, LockName, Fence, u64)>,
    pub(crate) sessions: Vec<Session>,
    /// The limits of the semaphores in use.
    pub(crate) limits: Vec<(LockName, u32)>,
    pub(crate) nodes: Vec<Node>,
    directories: Vec<(NodeId, StorageId)>,
    /// The tombstones of attempts at several locks.
    pub(crate) ends_of_many: Vec<(AttemptKey, Cause, Option<Fence>, u64)>,
    pub(crate) delays: Vec<Delay>,
    pub(crate) done: Vec<Done>,
    /// The completed runs that requests with a call time see for a while, although the lock may have forgotten them.
    slow: Vec<Done>,
    incomplete: Vec<Incomplete>,
    dismissals: Vec<Dismissal>,
    pub(crate) keys: BTreeMap<Key, StoredKey>,
    pub(crate) transactions: Transactions,
    unix_time: UnixTime,
    pub(crate) upstream: Upstream,
    events: Vec<Event>,
    /// All events so far, including those of the current entry.
    pub(crate) history: Vec<Event>,
    /// The operator of the current command.
    operator: Option<Arc<Intervention>>,
}

impl Model {
    /// The model of a cluster of these members that was just founded with this table.
    pub fn founded_as(table: &LockTable, members: impl IntoIterator<Item = NodeId>) -> Self {
        Self {
            cluster: table.cluster(),
            version: table.version(),
            fence: table.last_fence(),
            directories: members
                .into_iter()
                .filter_map(|node| Some((node, table.storage_of(node)?)))
                .collect(),
            ..Self::default()
        }
    }

    pub(crate) fn apply(&mut self, batch: &Batch) -> (Vec<Outcome>, Vec<Event>) {
        self.now = self.now.max(batch.now.0);
        while self.end_first_due() {}
        // A node may have become absent.
        self.grant_all();
        let outcomes = batch.ops.iter().map(|op| self.run(op)).collect();
        (outcomes, std::mem::take(&mut self.events))
    }

    pub(crate) fn run(&mut self, op: &Op) -> Outcome {
        match op {
            Op::Acquire(attempt) => {
                self.acquire(attempt, Share::Exclusive, None, HoldOptions::default(), false, None)
            }
            Op::AcquireShare(attempt, share) => {
                self.acquire(attempt, *share, None, HoldOptions::default(), false, None)
            }
            Op::AcquireInSession(attempt, share, session) => {
                self.check_session(session)?;
                self.acquire(attempt, *share, Some(session.id), HoldOptions::default(), false, None)
            }
            Op::OpenSession { key, owner, ttl } => self.open_session(*key, owner, *ttl),
            Op::RenewSession(session) => self.renew_session(session),
            Op::EndSession(session) => self.end_session(session),
            Op::SetLimit { lock, limit } => self.set_limit(lock, limit.get()),
            Op::Proclaim { key, metadata, .. } => self.proclaim(key, metadata),
            Op::HandOver { lock, key, to } => self.hand_over_to(lock, key, to),
            Op::Renew { key, ttl, .. } => self.renew(key, *ttl),
            Op::Release { key, .. } => self.release(key, false),
            Op::Abandon { key, origin, .. } => {
                self.abandon(key, *origin);
                Ok(CommandOutput::Done)
            }
            Op::AcquireMany(new) => self.acquire_many(new),
            Op::RenewMany { key, named, ttl } => {
                let named = named.as_ref().map(|parts| parts.iter().cloned().collect());
                self.renew_many(key, named, *ttl)
            }
            Op::ReleaseMany { key, named } => {
                let named = named.as_ref().map(|parts| parts.iter().cloned().collect());
                self.release_many(key, named)
            }
            Op::ForceRelease { .. } | Op::ForceLeave { .. } => self.intervene(op),
            Op::ForceEndSession { id, last_ticket, by } => self.force_end_session(*id, *last_ticket, by),
            Op::AdvanceFences { .. } | Op::CountRefusals(_) | Op::NoteTraffic(_) | Op::NoteReach(_) => {
                Ok(CommandOutput::Done)
            }
            Op::ChangeUpstream(change) => self.change_upstream(change),
            Op::RecordWallClock { unix_ms } => self.record_wall_clock(*unix_ms),
            Op::Transact(transaction) => self.transact(transaction, None),
            Op::TransactWithQuota { transaction, key_bytes } => self.transact(transaction, Some(*key_bytes)),
            Op::SetEpoch { unix_ms } => self.set_epoch(*unix_ms),
            Op::Unreserve(call) => self.unreserve(*call),
            Op::RaiseVersion { to } => {
                if *to > self.version {
                    self.version = *to;
                    self.number_permits();
                }
                Ok(CommandOutput::Done)
            }
            Op::SetAccess { replaces, text } => self.set_access(*replaces, text),
            Op::SetPrefixes { replaces, prefixes, fences_above } => {
                self.set_prefixes(*replaces, prefixes, *fences_above)
            }
            Op::AsCaller { caller, op } => self.run_as(caller, op),
            Op::AcquireWithOptions(new) | Op::Campaign(new) | Op::AcquireRun(new, _) => {
                let call = match op {
                    Op::AcquireRun(_, elapsed_ms) => new.options.period_ms().and(self.call_of(*elapsed_ms)),
                    _ => None,
                };
                new.session.map_or(Ok(()), |session| self.check_session(&session))?;
                let session = new.session.map(|session| session.id);
                self.acquire(
                    &new.acquire,
                    new.share,
                    session,
                    new.options,
                    matches!(op, Op::Campaign(_)),
                    call,
                )
            }
            Op::ReleaseDone { key, .. } => self.release(key, true),
            Op::ClearRun { lock, fence } => Ok(self.clear_run(lock, *fence)),
            Op::Unclaim { lock, fence } => self.unclaim(lock, *fence),
            Op::NodeHeartbeat { node, boot } => {
                self.node_heartbeat(*node, *boot);
                Ok(CommandOutput::Done)
            }
            Op::Register { node, storage } => {
                if self.directory(*node).is_none() {
                    self.directories.push((*node, *storage));
                }
                let is_its_own = self.directory(*node) == Some(*storage);
                if is_its_own { Ok(CommandOutput::Done) } else { Err(Rejection::ForeignStorage) }
            }
            Op::InitClusterId { cluster } => {
                self.cluster = self.cluster.or(Some(*cluster));
                Ok(CommandOutput::Done)
            }
        }
    }

    /// Expires the first due key, or else due cooldowns and then one session or attempt. Returns false if nothing is due.
    fn end_first_due(&mut self) -> bool {
        if self.expire_key_before(self.first_deadline().map(|(at, _)| at)) {
            return true;
        }
        let mut has_ended_cooldown = false;
        while self.end_cooldown_before(self.first_deadline().map(|(at, _)| at)) {
            has_ended_cooldown = true;
        }
        let Some((_, number)) = self.first_deadline().filter(|(at, _)| *at <= self.now) else {
            return has_ended_cooldown;
        };
        match self.attempts.iter().position(|attempt| attempt.number == number) {
            Some(at) => self.end(at, self.attempts[at].cause_at_deadline()),
            None => drop(self.close_session(SessionId(number), Cause::SessionExpired)),
        }
        true
    }

    /// The earliest deadline of an attempt or a session, with its number.
    pub(crate) fn first_deadline(&self) -> Option<(u64, u64)> {
        let attempts = self.attempts.iter().filter(|attempt| !attempt.ends_only_with_session());
        let deadlines = attempts.filter_map(|attempt| Some((attempt.deadline()?, attempt.number)));
        deadlines.chain(self.first_due_session()).min()
    }

    /// Whether the lock has any holder or waiter.
    pub(crate) fn is_used(&self, lock: &LockName) -> bool {
        self.attempts.iter().any(|attempt| attempt.asked.lock == *lock && attempt.deadline().is_some())
    }

    pub(crate) fn limit(&self, lock: &LockName) -> Option<u32> {
        self.limits.iter().find(|(name, _)| name == lock).map(|(_, limit)| *limit)
    }

    pub(crate) fn emit(&mut self, at: usize, what: EventKind) {
        self.seq += 1;
        let Acquire { lock, owner, key, .. } = self.attempts[at].asked.clone();
        let is_beginning = matches!(what, EventKind::Queued | EventKind::Acquired { .. });
        let origin = match self.attempts[at].origins[..] {
            [origin] if is_beginning => Some(origin),
            _ => None,
        };
        let (at_ms, share) = (ClusterTime(self.now), self.attempts[at].share);
        let slots = match &self.attempts[at].state {
            State::Holds(hold) if !matches!(what, EventKind::Left(_)) => hold.slots.clone(),
            _ => Slots::NONE,
        };
        let is_end = matches!(what, EventKind::Ended { cause, .. } if cause != Cause::Unclaimed);
        let run = is_end.then(|| self.end_run(at)).flatten();
        let event =
            Event { seq: self.seq, at: at_ms, lock, owner, key, origin, share, what, by: None, slots, run };
        self.record(event);
    }

    fn record(&mut self, mut event: Event) {
        if event.cause() == Some(Cause::Forced) {
            event.by = self.operator.clone();
        }
        self.events.push(event.clone());
        self.history.push(Event { origin: None, ..event });
    }

    pub(crate) fn find(&self, key: &AttemptKey) -> Option<usize> {
        self.attempts.iter().position(|attempt| attempt.asked.key == *key && attempt.is_known(self.now))
    }

    pub(crate) fn find_live(&self, key: &AttemptKey) -> Option<usize> {
        self.find(key).filter(|at| self.attempts[*at].deadline().is_some())
    }

    pub(crate) fn waiters(&self, lock: &LockName) -> impl Iterator<Item = (usize, &Attempt)> {
        let waits = |attempt: &Attempt| matches!(attempt.state, State::Waits { .. });
        self.attempts.iter().enumerate().filter(move |(_, a)| a.asked.lock == *lock && waits(a))
    }

    pub(crate) fn attempt(&self, key: &AttemptKey) -> Option<&Attempt> {
        self.find(key).map(|at| &self.attempts[at])
    }

    /// The lock's holders, in grant order.
    pub(crate) fn holders(&self, lock: &LockName) -> Vec<(&Attempt, &Hold)> {
        let of_lock = self.attempts.iter().filter(|attempt| attempt.asked.lock == *lock);
        let mut holders: Vec<_> = of_lock
            .filter_map(|attempt| match &attempt.state {
                State::Holds(hold) => Some((attempt, hold)),
                _ => None,
            })
            .collect();
        holders.sort_by_key(|(_, hold)| hold.fence);
        holders
    }

    /// The present waiters in order, each with the start of its wait.
    pub(crate) fn present_waiters(&self, lock: &LockName) -> Vec<(&Attempt, u64)> {
        let mut present: Vec<_> = self.waiters(lock).filter(|(_, w)| self.is_present(w)).collect();
        present.sort_by_key(|(_, waiter)| waiter.number);
        let since = |waiter: &Attempt| match waiter.state {
            State::Waits { since, .. } => since,
            _ => panic!("it waits"),
        };
        present.iter().map(|(_, waiter)| (*waiter, since(waiter))).collect()
    }

    pub(crate) fn directory(&self, node: NodeId) -> Option<StorageId> {
        self.directories.iter().find(|(id, _)| *id == node).map(|(_, directory)| *directory)
    }
}

impl Attempt {
    pub(crate) fn holds(&self) -> bool {
        matches!(self.state, State::Holds(_))
    }

    /// The deadline of the hold or wait, or `None` if the attempt has ended.
    pub(crate) fn deadline(&self) -> Option<u64> {
        match &self.state {
            State::Waits { until, .. } => Some(*until),
            State::Holds(hold) => Some(hold.deadline),
            State::Ended { .. } => None,
        }
    }

    fn is_known(&self, now: u64) -> bool {
        !matches!(self.state, State::Ended { at, .. } if at + TOMBSTONE_TTL_MS <= now)
    }

    pub(crate) fn grant(&self, now: u64) -> Grant {
        let State::Holds(hold) = &self.state else { panic!("only a hold has a grant") };
        Grant {
            fence: Fence(hold.fence),
            owner: self.asked.owner.clone(),
            ttl: hold.ttl,
            expires_in_ms: hold.deadline - now,
            metadata: hold.metadata.clone(),
            max_left_ms: self.max_left_ms(now),
            slots: hold.slots.clone(),
        }
    }
}

pub(crate) fn rejection_for(cause: Cause, fence: Option<Fence>) -> Rejection {
    match cause {
        Cause::SessionExpired | Cause::SessionEnded if fence.is_none() => Rejection::SessionExpired,
        Cause::Expired | Cause::SessionExpired => Rejection::LeaseExpired,
        Cause::Forced => Rejection::LeaseForced,
        Cause::HandedOver => Rejection::HandedOver,
        _ => Rejection::LeaseReleased,
    }
}
