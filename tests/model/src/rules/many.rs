//! Multi-lock attempts in the model, represented as one attempt per lock plus shared state.

use holdfast_core::{
    Acquire, AcquireMany, AttemptKey, AttemptRef, Cause, CommandOutput, EventKind, Fence, Item, LockName,
    ManyGrant, Metadata, Outcome, QuotaKind, Rejection, Ttl,
};

use crate::rules::cycles::Party;
use crate::rules::{Attempt, Model, State, TOMBSTONE_TTL_MS, rejection_for};

impl Model {
    /// The indexes of all live parts of the same attempt, in order, including `at` itself.
    pub(crate) fn parts_of(&self, at: usize) -> Vec<usize> {
        let many = self.attempts[at].many;
        let live = (0..self.attempts.len()).filter(|other| self.attempts[*other].deadline().is_some());
        let mut parts: Vec<_> = live
            .filter(|other| *other == at || many.is_some() && self.attempts[*other].many == many)
            .collect();
        parts.sort_by_key(|part| self.attempts[*part].number);
        parts
    }

    pub(crate) fn first_of(&self, at: usize) -> usize {
        self.parts_of(at)[0]
    }

    /// Ends each hold or wait of an attempt, in order.
    pub(crate) fn end_all(&mut self, at: usize, cause: Cause) {
        let keys: Vec<_> = self.parts_of(at).iter().map(|part| self.attempts[*part].asked.key).collect();
        for key in keys {
            if let Some(at) = self.find_live(&key) {
                self.end(at, cause);
            }
        }
    }

    fn live_parts(&self, many: &AttemptKey) -> Vec<usize> {
        let is_first = |attempt: &Attempt| attempt.many == Some(*many) && attempt.deadline().is_some();
        self.attempts.iter().position(is_first).map(|at| self.parts_of(at)).unwrap_or_default()
    }

    pub(crate) fn acquire_many(&mut self, new: &AcquireMany) -> Outcome {
        let known = self.live_parts(&new.key);
        if let Some(first) = known.first() {
            return if self.attempts[*first].holds() {
                self.repeat_held_many(new, &known)
            } else {
                self.repeat_queued_many(new, &known)
            };
        }
        let mut ends =
            self.ends_of_many.iter().filter(|end| end.0 == new.key && end.3 + TOMBSTONE_TTL_MS > self.now);
        let is_final = ends.any(|end| end.1 != Cause::Abandoned);
        for item in new.items.iter() {
            let (lock, key) = (&item.part.lock, &item.part.key);
            let known = self.find(key).filter(|_| is_final || !self.may_restart(key));
            let refused = match known.map(|at| &self.attempts[at].state) {
                Some(State::Ended { cause, fence, .. }) => Some(rejection_for(*cause, *fence)),
                Some(_) => Some(Rejection::TokenConflict),
                None if self.is_used(lock) && self.limit(lock) != item.share.limit() => {
                    Some(Rejection::LimitConflict { limit: self.limit(lock) })
                }
                None => None,
            };
            if let Some(why) = refused {
                return Err(at(lock, why));
            }
            self.check_owned(lock)?;
        }
        self.acquire_many_new(new)
    }

    fn acquire_many_new(&mut self, new: &AcquireMany) -> Outcome {
        let is_free = |item: &Item| self.is_free_or_unused(&item.part.lock, item.share);
        let busy = new.items.iter().find(|item| !is_free(item)).map(|item| item.part.lock.clone());
        if let Some(lock) = busy.as_ref().filter(|_| new.wait.ms() == 0) {
            return Err(at(lock, self.held(lock)));
        }
        let wanted: Vec<_> = new.items.iter().map(|item| (&item.part.lock, item.share)).collect();
        let which = if busy.is_some() { QuotaKind::Waits } else { QuotaKind::Holds };
        self.check_quota(&new.owner, which, wanted.len())?;
        if busy.is_some() && self.closes_a_cycle(&Party::of(&new.owner, None), &wanted) {
            return Err(Rejection::Deadlock { cycle: Vec::new() });
        }
        self.ends_of_many.retain(|end| (end.0, end.1) != (new.key, Cause::Abandoned) || self.version.0 < 2);
        for Item { part: target, share } in new.items.iter() {
            self.attempts.retain(|attempt| attempt.asked.key != target.key);
            let is_used = self.is_used(&target.lock);
            self.limits.retain(|(lock, _)| is_used || *lock != target.lock);
            if let (false, Some(limit)) = (is_used, share.limit()) {
                self.limits.push((target.lock.clone(), limit));
            }
            self.numbers += 1;
            let origins =
                if busy.is_some() || target == &new.items.first().part { vec![new.origin] } else { vec![] };
            self.attempts.push(Attempt {
                number: self.numbers,
                asked: single(new, target),
                share: *share,
                many: Some(new.key),
                session: None,
                options: holdfast_core::HoldOptions::default(),
                is_campaign: false,
                call: None,
                origins,
                state: State::Waits { since: self.now, until: self.now + new.wait.ms() },
            });
            let at = self.attempts.len() - 1;
            match busy {
                None => self.grant(at, false, None),
                Some(_) => self.emit(at, EventKind::Queued),
            }
        }
        if busy.is_some() {
            self.node_heartbeat(new.origin.node, new.origin.boot);
        }
        self.many_outcome(new)
    }

    fn repeat_queued_many(&mut self, new: &AcquireMany, known: &[usize]) -> Outcome {
        let is_same = |item: &Item| {
            known.iter().any(|at| {
                let Attempt { asked, share, .. } = &self.attempts[*at];
                let is_ours = asked.key == item.part.key && *share == item.share;
                is_ours && asked.owner == new.owner && asked.ttl == new.ttl
            })
        };
        if !self.are_in_order(new, known) || !new.items.iter().all(is_same) {
            return Err(Rejection::TokenConflict);
        }
        for part in known {
            let attempt = &mut self.attempts[*part];
            if !attempt.origins.contains(&new.origin) {
                attempt.origins.push(new.origin);
            }
            if attempt.origins.len() > 8 {
                attempt.origins.remove(0);
            }
            if let State::Waits { until, .. } = &mut attempt.state {
                *until = self.now + new.wait.ms();
            }
        }
        let lock = self.attempts[known[0]].asked.lock.clone();
        self.node_heartbeat(new.origin.node, new.origin.boot);
        self.grant_next(&lock);
        self.many_outcome(new)
    }

    fn repeat_held_many(&mut self, new: &AcquireMany, known: &[usize]) -> Outcome {
        for Item { part: target, share } in new.items.iter() {
            let found = self.find(&target.key).map(|at| &self.attempts[at]);
            let why = match found.map(|attempt| (attempt, &attempt.state)) {
                Some((attempt, State::Holds(hold))) if attempt.many == Some(new.key) => {
                    let is_ttl_known = [attempt.asked.ttl, hold.ttl].contains(&new.ttl);
                    let is_same = *share == attempt.share && attempt.asked.owner == new.owner && is_ttl_known;
                    (!is_same).then_some(Rejection::TokenConflict)
                }
                Some((_, State::Ended { cause, fence, .. })) => Some(rejection_for(*cause, *fence)),
                _ => Some(Rejection::TokenConflict),
            };
            if let Some(why) = why {
                return Err(at(&target.lock, why));
            }
        }
        if !self.are_in_order(new, known) {
            return Err(Rejection::TokenConflict);
        }
        self.many_outcome(new)
    }

    fn are_in_order(&self, new: &AcquireMany, known: &[usize]) -> bool {
        let asked: Vec<_> = new.items.iter().map(|item| item.part.key).collect();
        asked == known.iter().map(|at| self.attempts[*at].asked.key).collect::<Vec<_>>()
    }

    /// The response for a live attempt.
    fn many_outcome(&mut self, new: &AcquireMany) -> Outcome {
        let parts = self.live_parts(&new.key);
        let first = *parts.first().ok_or_else(|| self.quota_rejection(&new.items.first().part.key))?;
        if self.attempts[first].holds() {
            let is_only_call = self.attempts[first].origins == [new.origin];
            for part in &parts {
                self.renew_at(*part, None);
            }
            if is_only_call {
                self.attempts[first].origins.push(new.origin);
            }
            let targets: Vec<_> = new.items.iter().map(|item| item.part.clone()).collect();
            return Ok(self.granted_many(&targets));
        }
        if new.wait.ms() == 0 {
            self.end(first, Cause::WaitTimeout);
            let mut items = new.items.iter();
            let is_free = |item: &Item| self.is_free_or_unused(&item.part.lock, item.share);
            let busy = items.find(|item| !is_free(item)).map(|item| &item.part.lock);
            return Err(busy.map_or(Rejection::NotHolder, |lock| at(lock, self.held(lock))));
        }
        let ahead = |part: &usize| {
            let Attempt { asked, number, .. } = &self.attempts[*part];
            self.waiters(&asked.lock).filter(|(_, other)| other.number < *number).count() as u64
        };
        Ok(CommandOutput::Queued { place: 1 + parts.iter().map(ahead).max().unwrap() })
    }

    fn granted_many(&self, targets: &[AttemptRef]) -> CommandOutput {
        let holds = targets.iter().map(|target| {
            let State::Holds(hold) = &self.attempts[self.find_live(&target.key).unwrap()].state else {
                panic!("it is held")
            };
            (target.lock.clone(), hold)
        });
        CommandOutput::GrantedMany(ManyGrant {
            fences: holds.clone().map(|(lock, hold)| (lock, Fence(hold.fence))).collect(),
            slots: holds
                .clone()
                .map(|(_, hold)| (Fence(hold.fence), hold.slots.clone()))
                .filter(|(_, slots)| !slots.is_empty())
                .collect(),
            ttl: holds.clone().map(|(_, hold)| hold.ttl).min().unwrap(),
            expires_in_ms: holds.map(|(_, hold)| hold.deadline - self.now).min().unwrap(),
        })
    }

    /// The listed parts, or else all live parts. If there are none, the error says how the attempt ended.
    fn targets_of(
        &self,
        many: &AttemptKey,
        named: Option<Vec<AttemptRef>>,
    ) -> Result<Vec<AttemptRef>, Option<(Cause, Option<Fence>)>> {
        if let Some(targets) = named {
            return Ok(targets);
        }
        let parts = self.live_parts(many);
        if parts.is_empty() {
            let mut ends = self.ends_of_many.iter();
            let end = ends.find(|(key, _, _, at)| key == many && at + TOMBSTONE_TTL_MS > self.now);
            return Err(end.map(|(_, cause, fence, _)| (*cause, *fence)));
        }
        let target = |part: &usize| {
            let Acquire { lock, key, .. } = self.attempts[*part].asked.clone();
            AttemptRef { lock, key }
        };
        Ok(parts.iter().map(target).collect())
    }

    pub(crate) fn renew_many(
        &mut self,
        many: &AttemptKey,
        named: Option<Vec<AttemptRef>>,
        ttl: Option<Ttl>,
    ) -> Outcome {
        let ended = |cause, fence: Option<Fence>| match fence {
            Some(_) => rejection_for(cause, fence),
            None => Rejection::NotHolder,
        };
        let targets = match self.targets_of(many, named) {
            Ok(targets) => targets,
            Err(end) => return Err(end.map_or(Rejection::NotHolder, |(cause, fence)| ended(cause, fence))),
        };
        for target in &targets {
            self.check_not_releasing(&target.key).map_err(|why| at(&target.lock, why))?;
        }
        for target in &targets {
            match self.find(&target.key).map(|at| &self.attempts[at].state) {
                Some(State::Holds(_)) => {}
                Some(State::Ended { cause, fence, .. }) => {
                    return Err(at(&target.lock, ended(*cause, *fence)));
                }
                _ => return Err(at(&target.lock, Rejection::NotHolder)),
            }
        }
        for target in &targets {
            self.renew_at(self.find_live(&target.key).unwrap(), ttl);
        }
        Ok(self.granted_many(&targets))
    }

    pub(crate) fn release_many(&mut self, many: &AttemptKey, named: Option<Vec<AttemptRef>>) -> Outcome {
        let targets = match self.targets_of(many, named) {
            Ok(targets) => targets,
            Err(Some((cause, fence))) if rejection_for(cause, fence) == Rejection::LeaseReleased => {
                self.forbid_restart(many);
                return Ok(CommandOutput::ReleasedMany { fences: Vec::new() });
            }
            Err(end) => {
                return Err(end.map_or(Rejection::NotHolder, |(cause, fence)| rejection_for(cause, fence)));
            }
        };
        for target in &targets {
            match self.find(&target.key).map(|at| &self.attempts[at].state) {
                Some(State::Ended { cause, fence, .. })
                    if rejection_for(*cause, *fence) != Rejection::LeaseReleased =>
                {
                    return Err(at(&target.lock, rejection_for(*cause, *fence)));
                }
                Some(_) => {}
                None => return Err(at(&target.lock, Rejection::NotHolder)),
            }
        }
        let mut fences = Vec::new();
        for target in targets {
            self.forbid_restart(&target.key);
            let fence = match self.attempt(&target.key).map(|attempt| &attempt.state) {
                Some(State::Holds(hold)) => Some(Fence(hold.fence)),
                Some(State::Ended { fence, .. }) => *fence,
                Some(State::Waits { .. }) | None => None,
            };
            if let Some(at) = self.find_live(&target.key) {
                if self.attempts[at].holds() {
                    self.release_hold(at, false);
                } else {
                    self.end(at, Cause::Released);
                }
            }
            fences.push((target.lock, fence));
        }
        Ok(CommandOutput::ReleasedMany { fences })
    }
}

/// The single-lock request for one part of a multi-lock attempt.
fn single(new: &AcquireMany, target: &AttemptRef) -> Acquire {
    Acquire {
        lock: target.lock.clone(),
        key: target.key,
        owner: new.owner.clone(),
        ttl: new.ttl,
        wait: new.wait,
        metadata: Metadata::default(),
        origin: new.origin,
    }
}

fn at(lock: &LockName, why: Rejection) -> Rejection {
    Rejection::Of { lock: lock.clone(), why: Box::new(why) }
}
