//! The ends of holds and waits in the model: release, abandon, unclaim and force.

use std::sync::Arc;

use holdfast_core::{
    AttemptKey, Cause, ClusterVersion, CommandOutput, Event, EventKind, Fence, LockName, Op, Origin, Outcome,
    Rejection,
};

use super::{Model, State, TOMBSTONE_TTL_MS, rejection_for};

impl Model {
    pub(super) fn release(&mut self, key: &AttemptKey, done: bool) -> Outcome {
        self.forbid_restart(key);
        if let Some(at) = self.find(key).filter(|at| self.attempts[*at].holds()) {
            return Ok(self.release_hold(at, done));
        }
        match self.find(key).map(|at| (at, self.attempts[at].state.clone())) {
            Some((_, State::Ended { cause, fence, .. })) => match rejection_for(cause, fence) {
                Rejection::LeaseReleased | Rejection::HandedOver => {
                    let lock = self.attempts[self.find(key).unwrap()].asked.lock.clone();
                    Ok(self.released(&lock, fence, 0))
                }
                other => Err(other),
            },
            Some((at, _)) => {
                self.end(at, Cause::Released);
                Ok(CommandOutput::Released { fence: None })
            }
            None => Err(Rejection::NotHolder),
        }
    }

    pub(super) fn abandon(&mut self, key: &AttemptKey, origin: Origin) {
        let Some(at) = self.find_live(key) else { return };
        let at = self.first_of(at);
        if self.attempts[at].origins.contains(&origin) {
            for part in self.parts_of(at) {
                self.attempts[part].origins.retain(|known| *known != origin);
            }
            if self.attempts[at].origins.is_empty() {
                self.end_all(at, Cause::Abandoned);
            } else if self.attempts[at].deadline().is_some() && !self.attempts[at].holds() {
                // The remaining calls may all be at absent nodes.
                for part in self.parts_of(at) {
                    self.grant_next(&self.attempts[part].asked.lock.clone());
                }
            }
        }
    }

    pub(super) fn unclaim(&mut self, lock: &LockName, fence: Fence) -> Outcome {
        let found = self.attempts.iter().position(|attempt| {
            attempt.asked.lock == *lock
                && matches!(&attempt.state, State::Holds(hold) if hold.fence == fence.0 && hold.unclaimed_wait.is_some())
        });
        let at = found.ok_or(Rejection::NotHolder)?;
        let State::Holds(hold) = self.attempts[at].state.clone() else { panic!("it was a hold") };
        let (since, until) = hold.unclaimed_wait.unwrap();
        for origin in &self.attempts[at].origins {
            for node in
                self.nodes.iter_mut().filter(|node| node.id == origin.node && node.boot == origin.boot)
            {
                node.present_until = node.present_until.min(self.now);
            }
        }
        let parts = self.parts_of(at);
        let mut locks = vec![lock.clone()];
        let origins = self.attempts[at].origins.clone();
        for part in &parts {
            let State::Holds(hold) = self.attempts[*part].state.clone() else { panic!("it was a hold") };
            let (fence, held_ms) = (Fence(hold.fence), self.now - hold.granted_at);
            self.emit(*part, EventKind::Ended { fence, cause: Cause::Unclaimed, held_ms });
            self.attempts[*part].state = State::Waits { since, until };
            self.attempts[*part].origins = origins.clone();
            // Before version 7, only a proclamation at the first lock claims the grant. The waiter keeps the new value.
            self.attempts[*part].asked.metadata = hold.metadata;
            locks.push(self.attempts[*part].asked.lock.clone());
        }
        let wants_too_much = parts
            .iter()
            .map(|part| &self.attempts[*part])
            .any(|part| self.limit(&part.asked.lock).is_some_and(|limit| part.share.permits() > limit));
        let is_dismissed = self.version >= ClusterVersion::DISMISSALS && self.run_done_for(at).is_some();
        if until <= self.now && !is_dismissed {
            self.finish(at, Cause::WaitTimeout);
        } else if locks.iter().any(|lock| self.check_owned(lock).is_err()) {
            self.finish(at, Cause::WrongCluster);
        } else if wants_too_much {
            self.finish(at, Cause::LimitChanged);
        } else if let Some(run) = self.run_done_for(at) {
            self.remember_dismissal(self.attempts[at].asked.key, run);
            self.finish(at, Cause::AlreadyDone);
        }
        self.grant_in_turn(locks);
        self.grant_all();
        Ok(CommandOutput::Done)
    }

    pub(super) fn intervene(&mut self, op: &Op) -> Outcome {
        match op {
            Op::ForceRelease { lock, fence, by } => {
                let held = self
                    .holders(lock)
                    .iter()
                    .find(|(_, hold)| hold.fence == fence.0)
                    .map(|(a, _)| a.asked.key);
                if let Some(key) = held {
                    self.operator = Some(Arc::new(by.clone()));
                    let at = self.find_live(&key).unwrap();
                    if let Some(session) = self.attempts[at].session.filter(|_| self.version.0 >= 2) {
                        self.forced.push((session, lock.clone(), *fence, self.now));
                    }
                    let locks = self.finish(at, Cause::Forced);
                    self.operator = None;
                    self.grant_in_turn(locks);
                    return Ok(CommandOutput::Released { fence: Some(*fence) });
                }
                if self.force_redis_lock(lock, *fence, by) {
                    return Ok(CommandOutput::Released { fence: Some(*fence) });
                }
                let is_again = |event: &Event| {
                    let is_end = matches!(event.what, EventKind::Ended { cause: Cause::Forced, fence: ended, .. } if ended == *fence);
                    is_end && event.lock == *lock && event.at.0 + TOMBSTONE_TTL_MS > self.now
                };
                match self.history.iter().any(is_again) {
                    true => Ok(CommandOutput::Left { count: 0 }),
                    false => Err(Rejection::NotHolder),
                }
            }
            Op::ForceLeave { lock, owner, by } => {
                let theirs = self.waiters(lock).filter(|(_, waiter)| waiter.asked.owner == *owner);
                let keys: Vec<_> = theirs.map(|(_, waiter)| waiter.asked.key).collect();
                let is_again = |event: &Event| {
                    event.what == EventKind::Left(Cause::Forced)
                        && (&event.lock, &event.owner, event.by.as_deref()) == (lock, owner, Some(by))
                        && event.at.0 + TOMBSTONE_TTL_MS > self.now
                };
                if keys.is_empty() {
                    let is_again = self.history.iter().any(is_again);
                    return if is_again {
                        Ok(CommandOutput::Left { count: 0 })
                    } else {
                        Err(Rejection::NoSuchWaiter)
                    };
                }
                let mut locks = Vec::new();
                self.operator = Some(Arc::new(by.clone()));
                for key in &keys {
                    let at = self.find_live(key).unwrap();
                    locks.extend(self.finish(at, Cause::Forced));
                }
                self.operator = None;
                self.grant_in_turn(locks);
                Ok(CommandOutput::Left { count: keys.len() as u64 })
            }
            other => panic!("no intervention: {other:?}"),
        }
    }

    /// Ends an attempt and grants its locks to the next waiters.
    pub(crate) fn end(&mut self, at: usize, cause: Cause) {
        let locks = self.finish(at, cause);
        self.grant_in_turn(locks);
    }

    /// Ends a hold, or a wait with all its parts. Returns the affected locks.
    pub(crate) fn finish(&mut self, at: usize, cause: Cause) -> Vec<LockName> {
        if self.attempts[at].holds() {
            return vec![self.finish_hold(at, cause)];
        }
        let mut keys = vec![self.attempts[at].asked.key];
        let others = self.parts_of(at).into_iter().filter(|part| *part != at);
        keys.extend(others.map(|part| self.attempts[part].asked.key));
        if let (Some(many), Cause::Released | Cause::Forced) = (self.attempts[at].many, cause) {
            self.record_end_of(many, cause, None);
        }
        let mut locks = Vec::new();
        for key in keys {
            let at = self.find_live(&key).unwrap();
            locks.push(self.finish_part(at, cause));
        }
        locks
    }

    fn finish_hold(&mut self, at: usize, cause: Cause) -> LockName {
        let ended = self.attempts[at].clone();
        let State::Holds(hold) = &ended.state else { panic!("it is a hold") };
        let fence = Some(Fence(hold.fence));
        let was_first = self.first_of(at) == at;
        let lock = self.finish_part(at, cause);
        self.dismissals.retain(|dismissal| dismissal.key != ended.asked.key || !ended.is_once());
        let Some(many) = ended.many else { return lock };
        match self.attempts.iter().position(|other| other.many == Some(many) && other.holds()) {
            Some(rest) if cause == Cause::Forced => {
                let first = self.first_of(rest);
                if was_first {
                    self.attempts[first].origins = ended.origins;
                }
                let State::Holds(rest) = &mut self.attempts[first].state else { panic!("it is a hold") };
                rest.unclaimed_wait = if was_first { hold.unclaimed_wait } else { rest.unclaimed_wait };
                if let Some((_, until)) = &mut rest.unclaimed_wait {
                    *until = self.now; // The wait can no longer resume.
                }
            }
            Some(rest) => self.mark_claimed(rest),
            None => self.record_end_of(many, cause, fence),
        }
        lock
    }

    fn record_end_of(&mut self, many: AttemptKey, cause: Cause, fence: Option<Fence>) {
        self.ends_of_many.retain(|(key, ..)| *key != many);
        self.ends_of_many.push((many, cause, fence, self.now));
    }

    fn finish_part(&mut self, at: usize, cause: Cause) -> LockName {
        let lock = self.attempts[at].asked.lock.clone();
        let fence = match &self.attempts[at].state {
            State::Holds(hold) => {
                let (fence, held_ms) = (Fence(hold.fence), self.now - hold.granted_at);
                self.emit(at, EventKind::Ended { fence, cause, held_ms });
                self.start_delay(&lock, self.attempts[at].options, cause);
                Some(fence)
            }
            _ => {
                self.emit(at, EventKind::Left(cause));
                None
            }
        };
        self.attempts[at].state = State::Ended { cause, fence, at: self.now, successor: None };
        let is_remembered =
            matches!(cause, Cause::Released | Cause::Forced | Cause::SessionExpired | Cause::SessionEnded);
        if fence.is_none() && !is_remembered {
            self.attempts.remove(at);
        }
        lock
    }
}
