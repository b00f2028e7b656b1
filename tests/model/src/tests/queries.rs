//! Model queries that only the random scripts use.

use holdfast_core::{AttemptKey, ClusterVersion, LockName, Origin, SessionId, SessionKey, Share};

use crate::rules::keys::StoredKey;
use crate::rules::{Attempt, Model, State};

impl Model {
    /// Whether a key blocks any waiter. If so, the leader may or may not wake up when that waiter's node becomes
    /// absent. Neither has any effect, so the next deadline is not compared.
    pub(crate) fn has_waiter_behind_key(&self) -> bool {
        self.keys.keys().any(|key| self.waiters(&key.display_name()).next().is_some())
    }

    pub(crate) fn next_due(&self) -> Option<u64> {
        let due = self.first_deadline().map(|(at, _)| at);
        let lapse = self.nodes.iter().map(|node| node.present_until).filter(|until| *until > self.now).min();
        let has_open = self.attempts.iter().any(|waiter| {
            let lock = &waiter.asked.lock;
            let waits = matches!(waiter.state, State::Waits { .. });
            let is_open = !self.holders(lock).is_empty() || !self.present_waiters(lock).is_empty();
            waits && is_open && !self.is_full(lock)
        });
        let of_keys = self.keys.values().filter_map(StoredKey::deadline);
        due.into_iter().chain(of_keys).chain(lapse.filter(|_| has_open)).chain(self.next_cooldown_end()).min()
    }

    /// Whether no share of any size fits.
    fn is_full(&self, lock: &LockName) -> bool {
        let holders = self.holders(lock);
        if self.delay_of(lock).is_some() {
            return true;
        }
        match self.limit(lock) {
            Some(limit) => holders.iter().map(|(holder, _)| holder.share.permits()).sum::<u32>() >= limit,
            None => holders.iter().any(|(holder, _)| holder.share == Share::Exclusive),
        }
    }

    /// The index of one of the attempts that meet a condition. Any number is a valid `choice`.
    pub(crate) fn choose(&self, choice: usize, condition: impl Fn(&Attempt) -> bool) -> Option<usize> {
        let candidates: Vec<_> =
            (0..self.attempts.len()).filter(|at| condition(&self.attempts[*at])).collect();
        Some(candidates[choice.checked_rem(candidates.len())?])
    }

    /// Whether a retry of this multi-lock attempt may leave an index stale, as it does in old cluster versions. The model
    /// does not imitate that fault, so scripts raise the version instead.
    pub(crate) fn has_faulty_retry(&self, many: AttemptKey) -> bool {
        let waits = |part: &Attempt| part.many == Some(many) && matches!(part.state, State::Waits { .. });
        self.version < ClusterVersion::CONSISTENT_GRANT_ORDER && self.attempts.iter().any(waits)
    }

    pub(crate) fn origin_of(&self, key: &AttemptKey) -> Option<Origin> {
        self.find(key).and_then(|at| self.attempts[at].origins.last().copied())
    }

    pub(crate) fn counts(&self) -> (u64, u64) {
        let mut held: Vec<_> = self.attempts.iter().filter(|a| a.holds()).map(|a| &a.asked.lock).collect();
        held.sort_unstable();
        held.dedup();
        let is_counted =
            |at: &usize| matches!(self.attempts[*at].state, State::Waits { .. }) && self.first_of(*at) == *at;
        let waiting = (0..self.attempts.len()).filter(is_counted).count();
        let redis_locks = self.keys.values().filter(|stored| stored.redis_lock.is_some());
        ((held.len() + redis_locks.count()) as u64, waiting as u64)
    }

    /// The key's newest session, live or ended.
    pub(crate) fn session_of(&self, key: SessionKey) -> Option<SessionId> {
        self.sessions.iter().rev().find(|session| session.key == key).map(|session| session.id)
    }

    /// The locks that a session holds, or waits for, in the order in which its attempts came.
    pub(crate) fn kept_by(&self, id: SessionId, holds: bool) -> Vec<LockName> {
        let live = self.attempts.iter().filter(|a| a.session == Some(id) && a.deadline().is_some());
        let mut its: Vec<_> = live.filter(|a| a.holds() == holds).collect();
        its.sort_by_key(|attempt| attempt.number);
        its.iter().map(|attempt| attempt.asked.lock.clone()).collect()
    }
}
