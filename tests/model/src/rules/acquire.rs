//! Acquire and renew in the model.

use holdfast_core::{
    Acquire, AttemptKey, Cause, CommandOutput, EventKind, Fence, HoldOptions, HolderSummary, LockName,
    Outcome, QuotaKind, Rejection, SessionId, Share, Ttl,
};

use super::{Attempt, Model, ORIGINS_MAX, State, rejection_for};
use crate::rules::cycles::Party;
use crate::rules::options::OptionsExt;
use crate::rules::periods::Call;

impl Model {
    pub(super) fn acquire(
        &mut self,
        new: &Acquire,
        share: Share,
        session: Option<SessionId>,
        options: HoldOptions,
        is_campaign: bool,
        call: Option<Call>,
    ) -> Outcome {
        self.attempts.retain(|attempt| attempt.asked.key != new.key || attempt.is_known(self.now));
        if let Some(run) = self.dismissed_by(&new.key)
            && options.period_ms().is_some()
            && self.find_live(&new.key).is_none()
        {
            return Err(self.rejection_by(run, call));
        }
        let Some(at) = self.find(&new.key).filter(|_| !self.may_restart(&new.key)) else {
            return self.acquire_new(new, share, session, options, is_campaign, call);
        };
        if self.attempts[at].is_releasing() {
            return Err(Rejection::LeaseReleased);
        }
        let known = &mut self.attempts[at];
        if let State::Ended { cause, fence, .. } = known.state {
            return Err(rejection_for(cause, fence));
        }
        let as_before = &known.asked;
        let (renewed_to, proclaimed) = match &known.state {
            State::Holds(hold) => (hold.ttl, &hold.metadata),
            _ => (as_before.ttl, &as_before.metadata),
        };
        let is_ttl_known = session.is_some() || new.ttl == as_before.ttl || new.ttl == renewed_to;
        let is_metadata_known = new.metadata == as_before.metadata || new.metadata == *proclaimed;
        let is_part_of_a_wait = known.many.is_some() && !known.holds();
        if share != known.share
            || is_part_of_a_wait
            || session != known.session
            || options != known.options
            || !is_ttl_known
            || !is_metadata_known
            || new.owner != as_before.owner
        {
            return Err(Rejection::TokenConflict);
        }
        if let State::Waits { until, .. } = &mut known.state {
            if !known.origins.contains(&new.origin) {
                known.origins.push(new.origin);
            }
            if known.origins.len() > ORIGINS_MAX {
                known.origins.remove(0);
            }
            known.is_campaign |= is_campaign;
            *until = self.now + new.wait.ms();
            self.node_heartbeat(new.origin.node, new.origin.boot);
            self.grant_next(&new.lock);
        }
        self.outcome_of(new)
    }

    fn acquire_new(
        &mut self,
        new: &Acquire,
        share: Share,
        session: Option<SessionId>,
        options: HoldOptions,
        is_campaign: bool,
        call: Option<Call>,
    ) -> Outcome {
        self.check_owned(&new.lock)?;
        if let Some(done) = self.covering_run(&new.lock, call).filter(|_| options.period_ms().is_some()) {
            return Err(self.rejection_by(done, call));
        }
        let is_used = self.is_used(&new.lock);
        if is_used && self.limit(&new.lock) != share.limit() {
            return Err(Rejection::LimitConflict { limit: self.limit(&new.lock) });
        }
        self.limits.retain(|(lock, _)| is_used || *lock != new.lock);
        if let (false, Some(limit)) = (is_used, share.limit()) {
            self.limits.push((new.lock.clone(), limit));
        }
        let is_free = self.is_free(&new.lock, share);
        if !is_free && new.wait.ms() == 0 {
            return Err(self.held(&new.lock));
        }
        self.check_quota(&new.owner, if is_free { QuotaKind::Holds } else { QuotaKind::Waits }, 1)?;
        if !is_free
            && !is_campaign
            && self.closes_a_cycle(&Party::of(&new.owner, session), &[(&new.lock, share)])
        {
            return Err(Rejection::Deadlock { cycle: Vec::new() });
        }
        self.attempts.retain(|attempt| attempt.asked.key != new.key);
        self.numbers += 1;
        let state = State::Waits { since: self.now, until: self.now + new.wait.ms() };
        let origins = vec![new.origin];
        let (number, asked) = (self.numbers, new.clone());
        self.attempts.push(Attempt {
            number,
            asked,
            share,
            many: None,
            session,
            options,
            is_campaign,
            call,
            origins,
            state,
        });
        let at = self.attempts.len() - 1;
        if is_free {
            self.grant(at, false, None);
        } else {
            self.emit(at, EventKind::Queued);
            self.node_heartbeat(new.origin.node, new.origin.boot);
        }
        self.outcome_of(new)
    }

    /// The response for a live attempt.
    fn outcome_of(&mut self, new: &Acquire) -> Outcome {
        let at = self.find_live(&new.key).ok_or_else(|| self.quota_rejection(&new.key))?;
        if self.attempts[at].holds() {
            // A grant of several locks is abandoned only as a whole, so a call for one of them makes it final.
            let is_only_call = self.attempts[at].origins == [new.origin] && self.attempts[at].many.is_none();
            let output = self.renew_at(at, None);
            if is_only_call {
                self.attempts[at].origins.push(new.origin);
            }
            return Ok(output);
        }
        if new.wait.ms() == 0 {
            self.end(at, Cause::WaitTimeout);
            let is_held = !self.holders(&new.lock).is_empty() || self.is_closed(&new.lock);
            return Err(if is_held { self.held(&new.lock) } else { Rejection::NotHolder });
        }
        let number = self.attempts[at].number;
        Ok(CommandOutput::Queued {
            place: 1 + self.waiters(&new.lock).filter(|(_, w)| w.number < number).count() as u64,
        })
    }

    pub(super) fn renew(&mut self, key: &AttemptKey, ttl: Option<Ttl>) -> Outcome {
        if self.find(key).is_some_and(|at| self.attempts[at].is_releasing()) {
            return Err(Rejection::LeaseReleased);
        }
        match self.find(key).map(|at| (at, &self.attempts[at].state)) {
            Some((at, State::Holds(_))) => Ok(self.renew_at(at, ttl)),
            Some((_, State::Ended { fence: None, .. })) => Err(Rejection::NotHolder),
            Some((_, State::Ended { cause, fence, .. })) => Err(rejection_for(*cause, *fence)),
            Some((_, State::Waits { .. })) | None => Err(Rejection::NotHolder),
        }
    }

    pub(crate) fn renew_at(&mut self, at: usize, ttl: Option<Ttl>) -> CommandOutput {
        let attempt = &mut self.attempts[at];
        let State::Holds(hold) = &mut attempt.state else { panic!("only a hold is renewed") };
        if attempt.session.is_none() {
            hold.ttl = ttl.unwrap_or(hold.ttl);
            hold.deadline = attempt.options.cap(hold.granted_at, self.now + hold.ttl.ms());
        }
        let output = CommandOutput::Granted(attempt.grant(self.now));
        self.mark_claimed(at);
        output
    }

    /// Any command about a hold proves that the client knows of the attempt's whole grant.
    pub(crate) fn mark_claimed(&mut self, at: usize) {
        for part in self.parts_of(at) {
            self.attempts[part].origins.clear();
            if let State::Holds(hold) = &mut self.attempts[part].state {
                hold.unclaimed_wait = None;
            }
        }
    }

    pub(crate) fn held(&self, lock: &LockName) -> Rejection {
        let holders = self.holders(lock);
        let holder = holders.first().map(|(holder, hold)| HolderSummary {
            owner: holder.asked.owner.clone(),
            fence: Fence(hold.fence),
            expires_in_ms: hold.deadline - self.now,
        });
        let holder = holder.or_else(|| Some(self.key_of(lock)?.summary(self.now)));
        let queue_length = self.present_waiters(lock).len() as u64;
        match self.delay_of(lock) {
            Some(until) => Rejection::Delayed { holder, queue_length, delay_ms: until - self.now },
            None => Rejection::Held { holder, queue_length },
        }
    }
}
