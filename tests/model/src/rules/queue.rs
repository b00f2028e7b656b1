//! Grants from the queue in the model, and the presence and limits that they depend on.

use std::collections::BTreeSet;

use holdfast_core::{
    Cause, CommandOutput, EventKind, Fence, LockName, NodeId, Outcome, QuotaKind, Rejection, Share, Slots,
};

use super::{Attempt, Hold, Model, Node, PRESENT_MS, State};
use crate::rules::options::OptionsExt;

impl Model {
    pub(crate) fn grant_next(&mut self, lock: &LockName) {
        self.grant_in_turn(vec![lock.clone()]);
    }

    /// Grants each lock to its first present waiters while they fit. A grant of several locks changes other queues,
    /// which are served afterwards.
    pub(crate) fn grant_in_turn(&mut self, mut locks: Vec<LockName>) {
        while !locks.is_empty() {
            let lock = locks.remove(0);
            while let Some(next) = self.next_at(&lock) {
                let parts = self.parts_of(next);
                if !parts.iter().all(|part| self.next_at(&self.attempts[*part].asked.lock) == Some(*part)) {
                    break;
                }
                if self.check_quota(&self.attempts[next].asked.owner, QuotaKind::Holds, parts.len()).is_err()
                {
                    locks.extend(self.finish(next, Cause::QuotaFull).into_iter().skip(1));
                    continue;
                }
                for (nth, part) in parts.iter().enumerate() {
                    if nth > 0 {
                        self.attempts[*part].origins.clear(); // Claiming the first part claims all parts.
                    }
                    self.grant_waiter(*part, nth == 0);
                    if self.attempts[*part].many.is_some() {
                        locks.push(self.attempts[*part].asked.lock.clone());
                    }
                }
            }
        }
    }

    /// The first present waiter, if its share fits.
    fn next_at(&self, lock: &LockName) -> Option<usize> {
        let present = self.waiters(lock).filter(|(_, waiter)| self.is_present(waiter));
        let (at, next) = present.min_by_key(|(_, waiter)| waiter.number)?;
        self.has_room(lock, next.share).then_some(at)
    }

    pub(super) fn grant_all(&mut self) {
        let waiters = self.attempts.iter().filter(|attempt| matches!(attempt.state, State::Waits { .. }));
        let mut locks: Vec<_> = waiters.map(|attempt| attempt.asked.lock.clone()).collect();
        locks.sort_unstable();
        locks.iter().for_each(|lock| self.grant_next(lock));
    }

    pub(super) fn grant_waiter(&mut self, at: usize, from_queue: bool) {
        let State::Waits { since, .. } = self.attempts[at].state else { panic!("only a waiter is granted") };
        self.grant(at, from_queue, Some(self.now - since));
    }

    pub(crate) fn grant(&mut self, at: usize, from_queue: bool, waited_ms: Option<u64>) {
        let State::Waits { since, until } = self.attempts[at].state else {
            panic!("only a waiter is granted")
        };
        self.fence += 1;
        let asked = &self.attempts[at].asked;
        let (asked_ttl, metadata) = (asked.ttl, asked.metadata.clone());
        let session = self.attempts[at].session.map(|session| self.session(session).unwrap());
        let options = self.attempts[at].options;
        let (ttl, deadline) =
            session.map_or((asked_ttl, self.now + asked_ttl.ms()), |session| (session.ttl, session.deadline));
        let deadline = options.cap(self.now, deadline);
        let unclaimed_wait = from_queue.then_some((since, until));
        let period = self.period_of(&self.attempts[at]);
        let (granted_at, number) = (self.now, self.fence);
        self.attempts[at].state = State::Holds(Hold {
            fence: number,
            ttl,
            deadline,
            granted_at,
            metadata: metadata.clone(),
            unclaimed_wait,
            is_releasing: false,
            has_completed: false,
            period,
            slots: Slots::NONE,
        });
        self.number_permits();
        let (fence, expires_in_ms) = (Fence(number), deadline - self.now);
        let max_left_ms = options.max_hold_ms();
        self.emit(
            at,
            EventKind::Acquired { fence, ttl, expires_in_ms, metadata, from_queue, max_left_ms, waited_ms },
        );
    }

    /// From version 3 on, gives each hold without slots the lowest free ones, the oldest hold first.
    pub(super) fn number_permits(&mut self) {
        let holds = self.attempts.iter().enumerate().filter_map(|(at, attempt)| match &attempt.state {
            State::Holds(hold) if hold.slots.is_empty() && self.version.0 >= 3 => Some((hold.fence, at)),
            _ => None,
        });
        for (_, at) in holds.collect::<BTreeSet<_>>() {
            let holders = self.holders(&self.attempts[at].asked.lock);
            let used: Vec<_> = holders.iter().flat_map(|(_, hold)| hold.slots.iter()).collect();
            let slots =
                (0..).filter(|slot| !used.contains(slot)).take(self.attempts[at].share.permits() as usize);
            let State::Holds(hold) = &mut self.attempts[at].state else { panic!("it is a hold") };
            hold.slots = slots.collect();
        }
    }

    pub(crate) fn is_free(&self, lock: &LockName, share: Share) -> bool {
        self.has_room(lock, share) && self.present_waiters(lock).is_empty()
    }

    /// Whether a lock delay or a key blocks all grants.
    pub(crate) fn is_closed(&self, lock: &LockName) -> bool {
        self.delay_of(lock).is_some() || self.key_of(lock).is_some()
    }

    fn has_room(&self, lock: &LockName, share: Share) -> bool {
        if self.is_closed(lock) {
            return false;
        }
        let holders = self.holders(lock);
        match share {
            Share::Exclusive => holders.is_empty(),
            Share::Shared => holders.iter().all(|(holder, _)| holder.share == Share::Shared),
            Share::Permits(_) => {
                let out: u32 = holders.iter().map(|(holder, _)| holder.share.permits()).sum();
                out + share.permits() <= self.limit(lock).or(share.limit()).unwrap()
            }
        }
    }

    pub(super) fn set_limit(&mut self, lock: &LockName, limit: u32) -> Outcome {
        if !self.is_used(lock) || self.limit(lock).is_none() {
            return Err(Rejection::NoLimit);
        }
        self.limits.retain(|(name, _)| name != lock);
        self.limits.push((lock.clone(), limit));
        let mut too_large: Vec<_> = self.waiters(lock).filter(|(_, w)| w.share.permits() > limit).collect();
        too_large.sort_by_key(|(_, waiter)| waiter.number);
        let too_large: Vec<_> = too_large.iter().map(|(_, waiter)| waiter.asked.key).collect();
        let mut locks = vec![lock.clone()];
        for key in too_large {
            let at = self.find_live(&key).unwrap();
            locks.extend(self.finish(at, Cause::LimitChanged));
        }
        self.grant_in_turn(locks);
        Ok(CommandOutput::Done)
    }

    pub(crate) fn node_heartbeat(&mut self, id: NodeId, boot: u32) {
        let present_until = self.now + PRESENT_MS;
        match self.nodes.iter_mut().find(|node| node.id == id) {
            Some(node) if boot < node.boot => return,
            // No waiter becomes present, except for one that is retrying, which is served at its first lock.
            Some(node) if boot == node.boot && node.present_until > self.now => {
                node.present_until = present_until;
                return;
            }
            Some(node) => (node.boot, node.present_until) = (boot, present_until),
            None => self.nodes.push(Node { id, boot, present_until }),
        }
        self.grant_all();
    }

    pub(crate) fn is_present(&self, attempt: &Attempt) -> bool {
        let session = attempt.session.and_then(|session| self.session(session));
        let is_over = session.is_some_and(|session| session.deadline <= self.now);
        !is_over
            && attempt.origins.iter().any(|origin| {
                let mut nodes = self.nodes.iter();
                nodes.any(|node| {
                    node.id == origin.node && node.boot == origin.boot && node.present_until > self.now
                })
            })
    }
}
