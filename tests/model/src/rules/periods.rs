//! Call times in the model: which period a run belongs to, and which requests a completed run covers.

use holdfast_core::{ClusterVersion, LockName, Run};

use crate::rules::{Attempt, Model, State, TOMBSTONE_TTL_MS};

/// When a client's call began.
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub(crate) unix_ms: u64,
    pub(crate) cluster_ms: u64,
}

/// What a hold with a call time knows of its period, in Unix time.
#[derive(Clone, Copy)]
pub(crate) struct Period {
    pub(crate) granted: u64,
    pub(crate) ends: u64,
}

/// The period of a hold that did not complete its run.
pub(crate) struct Incomplete {
    pub(crate) lock: LockName,
    pub(crate) fence: u64,
    period_ms: u64,
    ends: u64,
    pub(crate) expires: u64,
}

impl Model {
    pub(crate) fn call_of(&self, elapsed_ms: u64) -> Option<Call> {
        let unix_ms = self.unix_ms_at(self.now)?.saturating_sub(elapsed_ms);
        Some(Call { unix_ms, cluster_ms: self.now.saturating_sub(elapsed_ms) })
    }

    pub(crate) fn incomplete_of(&self, lock: &LockName) -> Option<&Incomplete> {
        self.incomplete.iter().find(|run| run.lock == *lock && self.now < run.expires)
    }

    /// The period of an attempt that is granted now.
    pub(crate) fn period_of(&self, attempt: &Attempt) -> Option<Period> {
        let (call, period_ms) = attempt.call.zip(attempt.options.period_ms())?;
        let ends = match self.incomplete_of(&attempt.asked.lock) {
            Some(earlier) if earlier.period_ms == period_ms && call.unix_ms < earlier.ends => earlier.ends,
            _ => call.unix_ms + period_ms,
        };
        Some(Period { granted: self.unix_ms_at(self.now)?, ends })
    }

    /// Returns what the event reports of a hold that ends, and keeps the period of an incomplete run.
    pub(crate) fn end_run(&mut self, at: usize) -> Option<Run> {
        let Attempt { asked, options, state: State::Holds(hold), .. } = self.attempts[at].clone() else {
            panic!("it holds")
        };
        let period_ms = options.period_ms().filter(|_| self.version >= ClusterVersion::CALL_TIMES)?;
        if hold.has_completed || self.done_of(&asked.lock).is_some_and(|done| done.fence == hold.fence) {
            return Some(Run::Done);
        }
        if let Some(Period { ends, .. }) = hold.period {
            let left_ms = period_ms.min(ends.saturating_sub(self.unix_ms_at(self.now).unwrap()));
            let expires = self.now + left_ms + options.delay_ms() + TOMBSTONE_TTL_MS;
            self.incomplete.retain(|run| run.lock != asked.lock);
            self.incomplete.push(Incomplete {
                lock: asked.lock,
                fence: hold.fence,
                period_ms,
                ends,
                expires,
            });
        }
        Some(Run::Incomplete)
    }
}
