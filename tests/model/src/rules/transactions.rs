//! Transactions in the model: which are committed, which have a conflict, and which are repetitions.

use holdfast_core::keys::{CallId, Key, Proposal, Transaction, TransactionId, Verdict};
use holdfast_core::{Answer, Outcome, Owner, QuotaKind, Rejection};

use crate::rules::Model;
use crate::rules::keys::{Staged, takes_of};

const RESERVATION_MS: u64 = 1_000;
/// A wall clock that differs by no more than this from the last one is not recorded.
const DRIFT_MS: u64 = 1_000;

#[derive(Default)]
pub(crate) struct Transactions {
    pub(crate) revision: u64,
    /// All transactions so far, each with whether it was committed.
    decided: Vec<(TransactionId, bool)>,
    /// The oldest first.
    reservations: Vec<Reservation>,
    /// The cluster time and the Unix time of the last recorded wall clock.
    wall_clock: Option<(u64, u64)>,
    /// The Unix time of cluster time 0, once a transaction has fixed it.
    epoch: Option<u64>,
}

struct Reservation {
    call: CallId,
    keys: Vec<Key>,
    until: u64,
}

impl Transactions {
    pub(crate) fn epoch(&self) -> Option<u64> {
        self.epoch.or(self.wall_clock.map(|(at, unix_ms)| unix_ms.saturating_sub(at)))
    }

    /// Whether it was committed. None if it is new, and its node may still wait for it.
    fn decision(&self, id: &TransactionId) -> Option<bool> {
        let mut of_node = self.decided.iter().filter(|(other, _)| other.call.node == id.call.node);
        let place = (id.call.boot, id.number);
        if of_node.clone().any(|(other, _)| place < (other.call.boot, other.oldest_awaited)) {
            return Some(false);
        }
        of_node
            .find(|(other, _)| (other.call.boot, other.number) == place)
            .map(|(_, is_committed)| *is_committed)
    }

    fn is_blocked(&self, call: CallId, proposal: &Proposal) -> bool {
        let mut older = self.reservations.iter().take_while(|reservation| reservation.call != call);
        older.any(|reservation| proposal.written().any(|key| reservation.keys.contains(key)))
    }

    fn reserve(&mut self, call: CallId, proposal: &Proposal, now: u64) {
        let read = proposal.conditions.iter().map(|(key, _)| key);
        let keys = read.chain(proposal.written()).cloned().collect();
        let new = Reservation { call, keys, until: now + RESERVATION_MS };
        match self.reservations.iter_mut().find(|reservation| reservation.call == call) {
            Some(reservation) => *reservation = new,
            None => self.reservations.push(new),
        }
    }

    fn committed(&self) -> Outcome {
        Ok(Answer::Transacted(Verdict::Committed { revision: self.revision }))
    }

    fn conflict(&self, call: CallId) -> Outcome {
        let is_reserved = self.reservations.iter().any(|reservation| reservation.call == call);
        Ok(Answer::Transacted(Verdict::Conflict { revision: self.revision, is_reserved }))
    }
}

impl Model {
    pub(super) fn transact(&mut self, transaction: &Transaction) -> Outcome {
        let Transaction { id, reserves, author, proposal } = transaction;
        self.transactions.revision += 1;
        self.transactions.epoch = self.transactions.epoch();
        self.transactions.reservations.retain(|reservation| reservation.until > self.now);
        match self.transactions.decision(id) {
            Some(true) => return self.transactions.committed(),
            Some(false) => return self.transactions.conflict(id.call),
            None => {}
        }
        let is_blocked = self.transactions.is_blocked(id.call, proposal);
        let may_commit = !is_blocked && self.reads_hold(proposal) && self.is_on_time(proposal);
        let Some(staged) = may_commit.then(|| self.stage(author, &proposal.steps)).flatten() else {
            self.transactions.decided.push((*id, false));
            if is_blocked || *reserves {
                self.transactions.reserve(id.call, proposal, self.now);
            }
            return self.transactions.conflict(id.call);
        };
        let admitted = self.check_takes(&author.owner, &staged);
        self.transactions.decided.push((*id, admitted.is_ok()));
        self.transactions.reservations.retain(|reservation| reservation.call != id.call);
        admitted?;
        self.commit(&staged);
        self.transactions.committed()
    }

    pub(super) fn unreserve(&mut self, call: CallId) -> Outcome {
        self.transactions.revision += 1;
        self.transactions.reservations.retain(|reservation| reservation.call != call);
        Ok(Answer::Done)
    }

    pub(super) fn record_wall_clock(&mut self, unix_ms: u64) -> Outcome {
        let expected = self.transactions.wall_clock.map(|(at, then)| then + self.now - at);
        if expected.is_none_or(|expected| expected.abs_diff(unix_ms) > DRIFT_MS) {
            self.transactions.wall_clock = Some((self.now, unix_ms));
        }
        Ok(Answer::Done)
    }

    fn reads_hold(&self, proposal: &Proposal) -> bool {
        proposal.conditions.iter().all(|(key, condition)| {
            let version = self.keys.get(key).map(|stored| stored.version);
            version == condition.version && condition.is_locked.is_none_or(|was| was == self.is_locked(key))
        })
    }

    fn is_on_time(&self, proposal: &Proposal) -> bool {
        let Some(clock) = proposal.clock else { return true };
        clock.now.0 <= self.now && clock.epoch_unix_ms == self.transactions.epoch.unwrap_or(0)
    }

    fn check_takes(&self, owner: &Owner, staged: &Staged) -> Result<(), Rejection> {
        let Some(caller) = owner.caller() else { return Ok(()) };
        match takes_of(&staged.keys, caller).saturating_sub(takes_of(&self.keys, caller)) {
            0 => Ok(()),
            more => self.check_quota(owner, QuotaKind::Holds, more),
        }
    }
}
