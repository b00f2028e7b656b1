//! Transactions in the model: commits, conflicts and duplicates.

use holdfast_core::keys::{CallId, Key, Proposal, Transaction, TransactionId, Verdict};
use holdfast_core::{CommandOutput, Outcome, Owner, QuotaKind, Rejection};

use crate::rules::Model;
use crate::rules::keys::{Staged, bytes_of, redis_locks_of};

const RESERVATION_MS: u64 = 1_000;
/// The maximum number of bytes that a release may add beyond a quota.
const RELEASE_BYTES_MAX: u64 = 4_096;

#[derive(Default)]
pub(crate) struct Transactions {
    pub(crate) revision: u64,
    /// All transactions so far, each with whether it was committed.
    decided: Vec<(TransactionId, bool)>,
    /// The oldest first.
    reservations: Vec<Reservation>,
}

struct Reservation {
    call: CallId,
    keys: Vec<Key>,
    until: u64,
}

impl Transactions {
    /// Whether the transaction was committed. `None` if it is undecided and its node may still be waiting for it.
    fn decision(&self, id: &TransactionId) -> Option<bool> {
        let mut of_node = self.decided.iter().filter(|(other, _)| other.call.node == id.call.node);
        let position = (id.call.boot, id.number);
        if of_node.clone().any(|(other, _)| position < (other.call.boot, other.oldest_awaited)) {
            return Some(false);
        }
        of_node
            .find(|(other, _)| (other.call.boot, other.number) == position)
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
        Ok(CommandOutput::Transacted(Verdict::Committed { revision: self.revision }))
    }

    fn conflict(&self, call: CallId) -> Outcome {
        let is_reserved = self.reservations.iter().any(|reservation| reservation.call == call);
        Ok(CommandOutput::Transacted(Verdict::Conflict { revision: self.revision, is_reserved }))
    }
}

impl Model {
    pub(super) fn transact(&mut self, transaction: &Transaction, key_bytes_max: Option<u64>) -> Outcome {
        let Transaction { id, reserves, author, proposal } = transaction;
        self.transactions.revision += 1;
        self.fix_epoch();
        self.transactions.reservations.retain(|reservation| reservation.until > self.now);
        match self.transactions.decision(id) {
            Some(true) => return self.transactions.committed(),
            Some(false) => return self.transactions.conflict(id.call),
            None => {}
        }
        let is_blocked = self.transactions.is_blocked(id.call, proposal);
        let is_current = self.reads_hold(proposal) && self.is_on_time(proposal);
        let may_commit = !is_blocked && is_current && self.upstream.lets_cluster_serve();
        let Some(staged) = may_commit.then(|| self.stage(author, &proposal.steps)).flatten() else {
            self.transactions.decided.push((*id, false));
            if is_blocked || *reserves {
                self.transactions.reserve(id.call, proposal, self.now);
            }
            return self.transactions.conflict(id.call);
        };
        let admitted = self.check_redis_locks(&author.owner, &staged).and(self.check_bytes(
            &author.owner,
            &staged,
            key_bytes_max,
        ));
        self.transactions.decided.push((*id, admitted.is_ok()));
        self.transactions.reservations.retain(|reservation| reservation.call != id.call);
        admitted?;
        self.commit(&staged);
        self.transactions.committed()
    }

    pub(super) fn unreserve(&mut self, call: CallId) -> Outcome {
        self.transactions.revision += 1;
        self.transactions.reservations.retain(|reservation| reservation.call != call);
        Ok(CommandOutput::Done)
    }

    fn reads_hold(&self, proposal: &Proposal) -> bool {
        proposal.conditions.iter().all(|(key, condition)| {
            let version = self.keys.get(key).map(|stored| stored.version);
            version == condition.version && condition.is_locked.is_none_or(|was| was == self.is_locked(key))
        })
    }

    fn is_on_time(&self, proposal: &Proposal) -> bool {
        let Some(clock) = proposal.clock else { return true };
        clock.now.0 <= self.now && clock.epoch_unix_ms == self.epoch_at(clock.now.0).unwrap_or(0)
    }

    fn check_bytes(&self, owner: &Owner, staged: &Staged, limit: Option<u64>) -> Result<(), Rejection> {
        let Some((caller, limit)) = owner.caller().zip(limit) else { return Ok(()) };
        let used = bytes_of(&self.keys, Some(caller));
        let wanted = bytes_of(&staged.keys, Some(caller));
        let is_small = bytes_of(&staged.keys, None) <= bytes_of(&self.keys, None) + RELEASE_BYTES_MAX;
        let was_taken = |key: &&Key| self.keys.get(*key).is_some_and(|stored| stored.redis_lock.is_some());
        let mut changed_redis_locks = staged.writes.iter().map(|(key, ..)| key).filter(was_taken);
        let is_near_limit = wanted <= limit + limit / 4 + RELEASE_BYTES_MAX;
        let is_release = changed_redis_locks.any(|key| is_near_limit || !staged.keys.contains_key(key));
        if wanted <= used.max(limit) || is_release && is_small && staged.last_fence == self.fence {
            return Ok(());
        }
        Err(Rejection::QuotaFull { which: QuotaKind::KeyBytes, limit, used })
    }

    fn check_redis_locks(&self, owner: &Owner, staged: &Staged) -> Result<(), Rejection> {
        let Some(caller) = owner.caller() else { return Ok(()) };
        match redis_locks_of(&staged.keys, caller).saturating_sub(redis_locks_of(&self.keys, caller)) {
            0 => Ok(()),
            more => self.check_quota(owner, QuotaKind::Holds, more),
        }
    }
}
