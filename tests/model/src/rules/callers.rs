//! The rules of version 2 in the model. Usage is counted from scratch each time.

use holdfast_core::{
    AccessPolicy, AccessText, AttemptKey, Caller, Cause, CommandOutput, Op, Outcome, Owner, QuotaKind,
    Rejection, Usage,
};

use crate::rules::keys::{bytes_of, redis_locks_of};
use crate::rules::{Model, State};

impl Model {
    pub(crate) fn set_access(&mut self, replaces: u64, text: &AccessText) -> Outcome {
        let current = self.access.revision;
        if current == replaces {
            self.access = AccessPolicy { revision: current + 1, text: text.clone() };
        } else if current != replaces + 1 || self.access.text != *text {
            return Err(Rejection::RevisionConflict { current });
        }
        Ok(CommandOutput::Done)
    }

    pub(crate) fn run_as(&mut self, caller: &Caller, op: &Op) -> Outcome {
        self.callers.push(caller.clone());
        let mut op = op.clone();
        let owner = match &mut op {
            Op::Acquire(new) | Op::AcquireShare(new, _) | Op::AcquireInSession(new, ..) => &mut new.owner,
            Op::AcquireWithOptions(new) | Op::Campaign(new) | Op::AcquireRun(new, _) => {
                &mut new.acquire.owner
            }
            Op::AcquireMany(new) => &mut new.owner,
            Op::OpenSession { owner, .. } => owner,
            Op::Transact(transaction) | Op::TransactWithQuota { transaction, .. } => {
                &mut transaction.author.owner
            }
            _ => return self.run(&op),
        };
        *owner = owner.with_caller(&caller.name);
        self.run(&op)
    }

    pub(crate) fn usage(&self, caller: &str) -> Usage {
        let attempts = self.attempts.iter().filter(|attempt| attempt.asked.owner.caller() == Some(caller));
        let sessions = self.sessions.iter().filter(|session| session.owner.caller() == Some(caller));
        Usage {
            holds: (attempts.clone().filter(|attempt| attempt.holds()).count()
                + redis_locks_of(&self.keys, caller)) as u64,
            waits: attempts.filter(|attempt| matches!(attempt.state, State::Waits { .. })).count() as u64,
            sessions: sessions.filter(|session| session.lives()).count() as u64,
            key_bytes: bytes_of(&self.keys, Some(caller)),
        }
    }

    /// The quota in a caller's latest command applies.
    pub(crate) fn check_quota(&self, owner: &Owner, which: QuotaKind, more: usize) -> Result<(), Rejection> {
        let latest = self.callers.iter().rfind(|caller| Some(caller.name.as_str()) == owner.caller());
        let Some(Caller { name, quota }) = latest else { return Ok(()) };
        let usage = self.usage(name.as_str());
        let limit = [quota.holds, quota.waits, quota.sessions][which as usize].unwrap_or(u64::MAX);
        let used = [usage.holds, usage.waits, usage.sessions][which as usize];
        if used + more as u64 <= limit { Ok(()) } else { Err(Rejection::QuotaFull { which, limit, used }) }
    }

    /// The response to a waiter whose own request made it next in line, but whose quota is used up.
    pub(crate) fn quota_rejection(&self, key: &AttemptKey) -> Rejection {
        let left = self.history.iter().rfind(|event| event.key == *key).unwrap();
        self.check_quota(&left.owner, QuotaKind::Holds, 1_000).unwrap_err()
    }

    pub(crate) fn may_restart(&self, key: &AttemptKey) -> bool {
        let state = self.attempt(key).map(|attempt| &attempt.state);
        self.version.0 >= 2 && matches!(state, Some(State::Ended { cause: Cause::Abandoned, .. }))
    }

    /// After a release, an abandoned grant counts as released.
    pub(crate) fn forbid_restart(&mut self, key: &AttemptKey) {
        let single = self.attempts.iter_mut().filter_map(|attempt| match &mut attempt.state {
            State::Ended { cause, .. } if attempt.asked.key == *key => Some(cause),
            _ => None,
        });
        let whole = self.ends_of_many.iter_mut().filter(|end| end.0 == *key).map(|end| &mut end.1);
        for cause in single.chain(whole).filter(|cause| **cause == Cause::Abandoned && self.version.0 >= 2) {
            *cause = Cause::Released;
        }
    }
}
