//! Hold options in the model: delays, minimum and maximum holds, and completed runs.

use holdfast_core::{
    AttemptKey, Cause, ClusterVersion, CommandOutput, Fence, HoldOptions, LockName, Outcome, Owner, Rejection,
};

use crate::rules::periods::Call;
use crate::rules::{Attempt, Model, State, TOMBSTONE_TTL_MS};

/// A lock delay, during which the lock is not granted.
pub(crate) struct Delay {
    lock: LockName,
    until: u64,
}

/// A run that was completed.
#[derive(Clone)]
pub(crate) struct Done {
    lock: LockName,
    pub(crate) owner: Owner,
    pub(crate) fence: u64,
    pub(crate) at: u64,
    pub(crate) until: u64,
    /// The calls before this Unix time are covered.
    covers: Option<u64>,
}

/// A run's dismissal of a `once` attempt.
pub(crate) struct Dismissal {
    pub(crate) key: AttemptKey,
    run: Done,
    at: u64,
}

impl Done {
    fn is_for(&self, since: u64, call: Option<Call>) -> bool {
        match (call, self.covers) {
            (Some(call), Some(covers)) => call.unix_ms < covers && call.cluster_ms < self.until,
            _ => since < self.until,
        }
    }

    pub(crate) fn next_in_ms(&self, now: u64, unix_ms: Option<u64>) -> u64 {
        match (unix_ms, self.covers) {
            (Some(unix_ms), Some(covers)) => {
                covers.saturating_sub(unix_ms).min(self.until.saturating_sub(now))
            }
            _ => self.until.saturating_sub(now),
        }
    }
}

pub(crate) trait OptionsExt {
    /// Caps a deadline at the maximum hold.
    fn cap(&self, granted_at: u64, deadline: u64) -> u64;
}

impl OptionsExt for HoldOptions {
    fn cap(&self, granted_at: u64, deadline: u64) -> u64 {
        self.max_hold_ms().map_or(deadline, |max| deadline.min(granted_at + max))
    }
}

impl Model {
    pub(crate) fn delay_of(&self, lock: &LockName) -> Option<u64> {
        self.delays.iter().filter(|delay| delay.lock == *lock).map(|delay| delay.until).max()
    }

    pub(crate) fn done_of(&self, lock: &LockName) -> Option<&Done> {
        self.done.iter().find(|done| done.lock == *lock)
    }

    pub(crate) fn covering_run(&self, lock: &LockName, call: Option<Call>) -> Option<&Done> {
        let is_kept =
            |run: &&Done| call.is_some() && run.lock == *lock && self.now < run.at + TOMBSTONE_TTL_MS;
        let mut runs = self.done_of(lock).into_iter().chain(self.slow.iter().filter(is_kept));
        runs.find(|run| run.is_for(self.now, call))
    }

    pub(crate) fn rejection_by(&self, run: &Done, call: Option<Call>) -> Rejection {
        Rejection::AlreadyDone {
            owner: run.owner.clone(),
            fence: Fence(run.fence),
            next_in_ms: run.next_in_ms(self.now, call.and(self.unix_ms_at(self.now))),
            done_ms_ago: self.now - run.at,
        }
    }

    pub(crate) fn next_cooldown_end(&self) -> Option<u64> {
        let delays = self.delays.iter().filter_map(|delay| self.delay_of(&delay.lock));
        delays.chain(self.done.iter().map(|done| done.until)).min()
    }

    /// Ends the earliest delay or period if it is due and no other deadline is earlier. Returns whether it did.
    pub(crate) fn end_cooldown_before(&mut self, other: Option<u64>) -> bool {
        let Some(first) = self.next_cooldown_end().filter(|at| *at <= self.now) else { return false };
        if other.is_some_and(|other| other < first) {
            return false;
        }
        let delayed = self.delays.iter().map(|delay| &delay.lock);
        let of_delay = delayed.filter(|lock| self.delay_of(lock) == Some(first)).min();
        let of_period = self.done.iter().filter(|done| done.until == first).map(|done| &done.lock).min();
        let lock = of_delay.or(of_period).expect("one of them ends first").clone();
        self.delays.retain(|delay| delay.lock != lock || delay.until > first);
        self.done.retain(|done| done.lock != lock || done.until > first);
        // A period does not block grants, but a waiter may have become absent.
        self.grant_next(&lock);
        true
    }

    pub(crate) fn start_delay(&mut self, lock: &LockName, options: HoldOptions, cause: Cause) {
        if [Cause::Expired, Cause::SessionExpired, Cause::Forced].contains(&cause) && options.delay_ms() > 0 {
            self.delays.push(Delay { lock: lock.clone(), until: self.now + options.delay_ms() });
        }
    }

    /// Releases a hold, which may have been released before.
    pub(crate) fn release_hold(&mut self, at: usize, done: bool) -> CommandOutput {
        let Attempt { asked, options, .. } = self.attempts[at].clone();
        let State::Holds(hold) = self.attempts[at].state.clone() else { panic!("it holds") };
        let least = hold.granted_at + options.min_hold_ms();
        if let (true, false, Some(period)) = (done, hold.is_releasing, options.period_ms()) {
            self.complete_run(at, hold.granted_at + period);
        }
        let at = self.find_live(&asked.key).unwrap();
        if least <= self.now {
            self.end(at, Cause::Released);
        } else if !hold.is_releasing {
            let attempt = &mut self.attempts[at];
            attempt.origins.clear();
            attempt.session = None;
            let State::Holds(hold) = &mut attempt.state else { panic!("it holds") };
            (hold.deadline, hold.is_releasing, hold.unclaimed_wait) = (least, true, None);
            self.grant_next(&asked.lock);
        }
        self.released(&asked.lock, Some(Fence(hold.fence)), least.saturating_sub(self.now))
    }

    pub(crate) fn released(
        &self,
        lock: &LockName,
        fence: Option<Fence>,
        effective_in_ms: u64,
    ) -> CommandOutput {
        let is_done = self.done_of(lock).is_some_and(|done| Some(Fence(done.fence)) == fence);
        match fence {
            Some(fence) if is_done || effective_in_ms > 0 => {
                CommandOutput::ReleasedWithOptions { fence, effective_in_ms, is_done }
            }
            _ => CommandOutput::Released { fence },
        }
    }

    fn complete_run(&mut self, at: usize, until: u64) {
        let Attempt { asked, call, .. } = self.attempts[at].clone();
        let is_timed = self.version >= ClusterVersion::CALL_TIMES;
        let State::Holds(hold) = &mut self.attempts[at].state else { panic!("it holds") };
        hold.has_completed = is_timed;
        let (granted_at, covers) =
            (hold.granted_at, hold.period.map(|period| period.ends.max(period.granted)));
        let run = Done {
            lock: asked.lock.clone(),
            owner: asked.owner,
            fence: hold.fence,
            at: self.now,
            until,
            covers,
        };
        let is_slow = until <= self.now;
        let keeps_former =
            self.done_of(&run.lock).is_some_and(|done| done.until > until && done.is_for(granted_at, call));
        if (is_slow && self.version < ClusterVersion::DISMISSALS) || (keeps_former && !is_timed) {
            return;
        }
        if !is_slow && !keeps_former {
            self.done.retain(|done| done.lock != run.lock);
            self.done.push(run.clone());
        }
        self.incomplete.retain(|incomplete| incomplete.lock != run.lock);
        if call.is_some() && (keeps_former || until < self.now + TOMBSTONE_TTL_MS) {
            self.slow.retain(|slow| slow.lock != run.lock);
            self.slow.push(run.clone());
        }
        let others =
            self.attempts.iter().filter(|other| other.asked.lock == run.lock && other.asked.key != asked.key);
        let standbys = others.filter(|other| {
            other.is_once() && other.waits_since().is_some_and(|since| run.is_for(since, other.call))
        });
        let mut standbys: Vec<_> = standbys.map(|standby| (standby.number, standby.asked.key)).collect();
        standbys.sort_unstable();
        for (_, key) in standbys {
            self.remember_dismissal(key, run.clone());
            // An unclaimed grant stays until it is taken back.
            if let Some(at) = self.find_live(&key).filter(|at| !self.attempts[*at].holds()) {
                self.finish(at, Cause::AlreadyDone);
            }
        }
    }

    pub(crate) fn remember_dismissal(&mut self, key: AttemptKey, run: Done) {
        if self.version >= ClusterVersion::DISMISSALS {
            self.dismissals.retain(|dismissal| dismissal.key != key);
            self.dismissals.push(Dismissal { key, run, at: self.now });
        }
    }

    /// The run that has recently dismissed this attempt.
    pub(crate) fn dismissed_by(&self, key: &AttemptKey) -> Option<&Done> {
        let dismissal = self.dismissals.iter().find(|dismissal| dismissal.key == *key)?;
        (self.now < dismissal.at + TOMBSTONE_TTL_MS).then_some(&dismissal.run)
    }

    pub(crate) fn clear_run(&mut self, lock: &LockName, fence: Fence) -> CommandOutput {
        if self.incomplete_of(lock).is_some_and(|run| run.fence == fence.0) {
            self.incomplete.retain(|run| run.lock != *lock);
            return CommandOutput::Done;
        }
        if self.done_of(lock).is_none_or(|done| done.fence != fence.0) {
            return CommandOutput::Left { count: 0 };
        }
        self.done.retain(|done| done.lock != *lock);
        self.slow.retain(|run| run.lock != *lock);
        self.incomplete.retain(|run| run.lock != *lock);
        self.dismissals.retain(|dismissal| dismissal.run.fence != fence.0);
        CommandOutput::Done
    }

    /// The run of a requeued attempt, if it was completed in the meantime.
    pub(crate) fn run_done_for(&self, at: usize) -> Option<Done> {
        let attempt = Some(&self.attempts[at]).filter(|attempt| attempt.is_once())?;
        self.dismissed_by(&attempt.asked.key)
            .or(self.covering_run(&attempt.asked.lock, attempt.call))
            .cloned()
    }

    pub(crate) fn is_free_or_unused(&self, lock: &LockName, share: holdfast_core::Share) -> bool {
        !self.is_closed(lock) && (!self.is_used(lock) || self.is_free(lock, share))
    }

    /// Rejects the renewal of a hold that was already released.
    pub(crate) fn check_not_releasing(&self, key: &AttemptKey) -> Outcome {
        match self.find(key).is_some_and(|at| self.attempts[at].is_releasing()) {
            true => Err(Rejection::LeaseReleased),
            false => Ok(CommandOutput::Done),
        }
    }
}

impl Attempt {
    pub(crate) fn is_once(&self) -> bool {
        self.options.period_ms().is_some()
    }

    /// When the attempt joined the queue, if it is still there or may return to it.
    fn waits_since(&self) -> Option<u64> {
        match &self.state {
            State::Waits { since, .. } => Some(*since),
            State::Holds(hold) => hold.unclaimed_wait.map(|(since, _)| since),
            State::Ended { .. } => None,
        }
    }

    pub(crate) fn is_releasing(&self) -> bool {
        matches!(&self.state, State::Holds(hold) if hold.is_releasing)
    }

    /// Whether only the end of its session can end the hold.
    pub(crate) fn ends_only_with_session(&self) -> bool {
        self.holds() && self.session.is_some() && self.options.max_hold_ms().is_none()
    }

    pub(crate) fn cause_at_deadline(&self) -> Cause {
        match &self.state {
            State::Holds(hold) if hold.is_releasing => Cause::Released,
            State::Holds(_) => Cause::Expired,
            _ => Cause::WaitTimeout,
        }
    }

    pub(crate) fn max_left_ms(&self, now: u64) -> Option<u64> {
        let State::Holds(hold) = &self.state else { return None };
        self.options.max_hold_ms().map(|max| (hold.granted_at + max).saturating_sub(now))
    }
}
