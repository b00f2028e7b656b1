//! Proclamations and hand-overs in the model.

use holdfast_core::{
    AttemptKey, Cause, ClusterVersion, CommandOutput, EventKind, Fence, LockName, Metadata, Outcome, Owner,
    QuotaKind, Rejection, Share,
};

use super::{Attempt, Model, State};

impl Model {
    pub(super) fn proclaim(&mut self, key: &AttemptKey, metadata: &Metadata) -> Outcome {
        let is_held = |at: &usize| self.attempts[*at].holds() && !self.attempts[*at].is_releasing();
        let Some(at) = self.find(key).filter(is_held) else {
            return self.renew(key, None);
        };
        if self.version >= ClusterVersion::PROCLAIM_CLAIMS_ALL_LOCKS {
            self.mark_claimed(at);
        }
        let attempt = &mut self.attempts[at];
        attempt.origins.clear();
        let State::Holds(hold) = &mut attempt.state else { panic!("it holds") };
        hold.unclaimed_wait = None;
        if hold.metadata != *metadata {
            hold.metadata = metadata.clone();
            let fence = Fence(hold.fence);
            self.emit(at, EventKind::Changed { fence, metadata: metadata.clone() });
        }
        Ok(CommandOutput::Granted(self.attempts[at].grant(self.now)))
    }

    pub(super) fn hand_over_to(&mut self, lock: &LockName, key: &AttemptKey, to: &Owner) -> Outcome {
        let is_held = |at: &usize| self.attempts[*at].holds() && !self.attempts[*at].is_releasing();
        let Some(at) = self.find(key).filter(is_held) else {
            return match self.find(key).map(|at| &self.attempts[at].state) {
                Some(State::Ended { successor: Some(known), fence, .. }) if known == to => {
                    Ok(CommandOutput::Released { fence: *fence })
                }
                _ => self.renew(key, None),
            };
        };
        self.check_owned(lock)?;
        let is_alone = |attempt: &Attempt| attempt.share == Share::Exclusive;
        let waiting = self.present_waiters(lock);
        // A waiter for several locks cannot be granted only this one.
        let can_lead = |waiter: &Attempt| is_alone(waiter) && waiter.many.is_none();
        let caller = self.attempts[at].asked.owner.caller();
        let has_quota =
            |owner: &Owner| owner.caller() == caller || self.check_quota(owner, QuotaKind::Holds, 1).is_ok();
        let mut chosen = waiting.iter().filter(|(waiter, _)| {
            can_lead(waiter) && waiter.asked.owner == *to && has_quota(&waiter.asked.owner)
        });
        let next = chosen.next().map(|(waiter, _)| waiter.asked.key);
        let next = next.filter(|_| is_alone(&self.attempts[at])).ok_or(Rejection::NoSuchCandidate)?;
        self.finish(at, Cause::HandedOver);
        let State::Ended { successor, fence, .. } = &mut self.attempts[at].state else { panic!("it ended") };
        *successor = Some(to.clone());
        let fence = *fence;
        self.grant_waiter(self.find_live(&next).unwrap(), true);
        Ok(CommandOutput::Released { fence })
    }
}
