//! Release, and the cleanup after clients that disconnected: abandon and unclaim.

use crate::commands::outcome::{CommandOutput, Outcome, Rejection};
use crate::events::cause::Cause;
use crate::locks::hold::{Hold, Unclaimed};
use crate::table::LockTable;
use crate::time::hold_options::is_once;
use crate::values::ids::{AttemptKey, Fence, Origin};
use crate::values::run::Run;
use crate::values::text::LockName;
use crate::values::version::ClusterVersion;

impl LockTable {
    /// Frees the lock for the attempt that holds it, or takes the attempt out of the queue.
    pub(crate) fn release(&mut self, lock: &LockName, key: &AttemptKey, run: Run) -> Outcome {
        if let Some(fence) = self.give_up(lock, key, Cause::Released) {
            return Ok(CommandOutput::Released { fence });
        }
        if let Some(output) = self.release_with_options(lock, key, run) {
            return Ok(output);
        }
        self.forbid_restart(key);
        match self.tombstones.get(key, self.now) {
            Some(tombstone)
                if matches!(tombstone.rejection(), Rejection::LeaseReleased | Rejection::HandedOver) =>
            {
                Ok(self.released(lock, tombstone.fence(), 0))
            }
            Some(tombstone) => Err(tombstone.rejection()),
            None => Err(Rejection::NotHolder),
        }
    }

    /// Makes the release of an abandoned grant final, so that a delayed acquire cannot get the lock afterwards.
    pub(crate) fn forbid_restart(&mut self, key: &AttemptKey) {
        if self.tombstones.get(key, self.now).is_some_and(|tombstone| self.allows_restart(tombstone)) {
            self.tombstones.set_released(key);
        }
    }

    /// Releases one of several locks. The result has the same meaning as in [`Self::give_up`].
    pub(crate) fn release_part(&mut self, lock: &LockName, key: &AttemptKey) -> Option<Option<Fence>> {
        self.give_up(lock, key, Cause::Released).or_else(|| {
            match self.release_with_options(lock, key, Run::Incomplete)? {
                CommandOutput::ReleasedWithOptions { fence, .. } => Some(Some(fence)),
                CommandOutput::Released { fence } => Some(fence),
                _ => None,
            }
        })
    }

    /// Removes a call whose client disconnected. The attempt stays while another of its calls may need it.
    pub(crate) fn abandon(&mut self, lock: &LockName, key: &AttemptKey, origin: Origin) -> Outcome {
        if let Some(many) = self.many.of(key).cloned() {
            self.abandon_many(&many, origin);
            return Ok(CommandOutput::Done);
        }
        let ticket = self.indexes.waits.ticket(key);
        let Some(record) = self.lock_mut(lock) else { return Ok(CommandOutput::Done) };
        let is_given_up = match record.hold_mut(key) {
            Some(hold) => hold.abandon_call(origin),
            None => ticket
                .and_then(|ticket| record.waiter_mut(ticket))
                .is_some_and(|waiter| waiter.origins.remove(origin)),
        };
        if is_given_up {
            self.give_up(lock, key, Cause::Abandoned);
        } else {
            self.grant_next(lock); // The calls that are left may be at absent nodes.
        }
        Ok(CommandOutput::Done)
    }

    /// Ends a hold and returns `Some(Some(fence))`, or ends a wait and returns `Some(None)`. Returns `None`
    /// if the attempt has neither, or if [`Self::release_with_options`] has to release it.
    pub(crate) fn give_up(
        &mut self,
        lock: &LockName,
        key: &AttemptKey,
        cause: Cause,
    ) -> Option<Option<Fence>> {
        let ticket = self.indexes.waits.ticket(key);
        let record = self.lock_mut(lock)?;
        if cause == Cause::Released && record.hold(key).is_some_and(|hold| hold.extras.options.is_some()) {
            return None;
        }
        let fence = if let Some(hold) = record.holders.remove(|hold| hold.key == *key) {
            let fence = hold.fence;
            self.end_hold(lock, hold, cause);
            Some(fence)
        } else {
            let waiter = record.remove_waiter(ticket?)?;
            self.end_wait(lock, waiter, cause);
            None
        };
        self.grant_next(lock);
        Some(fence)
    }

    /// Takes back a grant that was not delivered. The attempt resumes its place and its wait.
    ///
    /// The grant stays if a call delivered it after the leader proposed this command.
    pub(crate) fn unclaim(&mut self, lock: &LockName, fence: Fence) -> Outcome {
        let record = self.locks.get(lock);
        let is_match = |hold: &Hold| hold.fence == fence && hold.extras.unclaimed.is_some();
        let hold = record.and_then(|record| record.holders.iter().find(|hold| is_match(hold)));
        let key = hold.ok_or(Rejection::NotHolder)?.key;
        match self.many.of(&key).cloned() {
            Some(many) => self.unclaim_many(&many),
            None => self.unclaim_one(lock, &key),
        }
        self.grant_next(lock);
        // The attempt's nodes are absent now.
        self.grant_after_node_down();
        Ok(CommandOutput::Done)
    }

    fn unclaim_one(&mut self, lock: &LockName, key: &AttemptKey) {
        let record = self.lock_mut(lock).expect("the caller has seen the hold");
        let mut hold = record.holders.remove(|hold| hold.key == *key).expect("the caller has seen the hold");
        let Unclaimed { waiting, origins } = hold.take_unclaimed().expect("the hold is unclaimed");
        for origin in origins.iter() {
            self.cluster.nodes.mark_absent(origin, self.now);
        }
        let waiter = hold.to_waiter(waiting, origins);
        self.end_hold(lock, hold, Cause::Unclaimed);
        // In the meantime, the wait may have timed out, the limit may have been lowered, another client may
        // have completed the run, or the cluster may have stopped owning the name.
        let is_too_large = self.limit_of(lock).is_some_and(|limit| waiter.share.permits() > limit);
        let covering = || self.covering_run(lock, self.periods.call_time(waiter.ticket));
        let done = self.dismissals.get(key, self.now).or_else(covering);
        let done = done.filter(|_| is_once(waiter.options.as_deref())).cloned();
        // A client that is told of a timeout queues again, and would repeat the job.
        let is_dismissed = done.is_some() && self.cluster.version >= ClusterVersion::DISMISSALS;
        if waiter.waiting.until <= self.now && !is_dismissed {
            self.end_wait(lock, waiter, Cause::WaitTimeout);
        } else if self.check_owned(lock).is_err() {
            self.end_wait(lock, waiter, Cause::WrongCluster);
        } else if is_too_large {
            self.end_wait(lock, waiter, Cause::LimitChanged);
        } else if let Some(done) = done {
            self.dismiss(lock, waiter, &done);
        } else {
            self.enqueue(lock, waiter);
        }
    }
}
