//! Renew, release, abandon and unclaim for attempts at several locks.

use crate::commands::outcome::{CommandOutput, Outcome, Rejection};
use crate::events::cause::Cause;
use crate::locks::hold::Unclaimed;
use crate::locks::many::MultiLock;
use crate::locks::tombstone::Tombstone;
use crate::table::LockTable;
use crate::time::units::Ttl;
use crate::values::ids::{AttemptKey, Origin};
use crate::values::lock_list::{AttemptRef, LockList};

impl LockTable {
    /// Renews the listed leases, or all of the attempt's leases if none are listed.
    pub(crate) fn renew_many(
        &mut self,
        key: &AttemptKey,
        named: Option<&LockList<AttemptRef>>,
        ttl: Option<Ttl>,
    ) -> Outcome {
        let parts = self.parts_for(key, named).ok_or_else(|| self.why_not_held(key))?;
        for AttemptRef { lock, key } in &parts {
            self.check_not_releasing(lock, key).map_err(|rejection| rejection.at(lock))?;
        }
        if let Some(lost) = parts.iter().find(|part| self.hold(part).is_none()) {
            return Err(self.why_not_held(&lost.key).at(&lost.lock));
        }
        self.extend_all(&parts, ttl);
        self.granted_many(&parts)
    }

    pub(crate) fn extend_all(&mut self, parts: &[AttemptRef], ttl: Option<Ttl>) {
        for AttemptRef { lock, key } in parts {
            self.extend(lock, key, ttl, None);
        }
    }

    /// Frees the locks, or takes the attempt out of all queues.
    pub(crate) fn release_many(&mut self, key: &AttemptKey, named: Option<&LockList<AttemptRef>>) -> Outcome {
        let Some(parts) = self.parts_for(key, named) else {
            self.released_before(key)?;
            self.forbid_restart(key);
            return Ok(CommandOutput::ReleasedMany { fences: Vec::new() });
        };
        for part in &parts {
            let is_present = self.hold(part).is_some() || self.waiter(&part.lock, &part.key).is_some();
            if !is_present {
                self.released_before(&part.key).map_err(|rejection| rejection.at(&part.lock))?;
            }
        }
        let released = |part: &AttemptRef| {
            self.forbid_restart(&part.key);
            let fence = match self.release_part(&part.lock, &part.key) {
                Some(fence) => fence,
                None => self.tombstones.get(&part.key, self.now).and_then(|tombstone| tombstone.fence()),
            };
            (part.lock.clone(), fence)
        };
        Ok(CommandOutput::ReleasedMany { fences: parts.iter().map(released).collect() })
    }

    /// Succeeds if the attempt was already released, which makes releases idempotent.
    fn released_before(&self, key: &AttemptKey) -> Result<(), Rejection> {
        match self.tombstones.get(key, self.now).map(Tombstone::rejection) {
            Some(Rejection::LeaseReleased) => Ok(()),
            other => Err(other.unwrap_or(Rejection::NotHolder)),
        }
    }

    fn parts_for(&self, key: &AttemptKey, named: Option<&LockList<AttemptRef>>) -> Option<Vec<AttemptRef>> {
        match named {
            Some(parts) => Some(parts.iter().cloned().collect()),
            None => self.parts_of_many(key).map(<[AttemptRef]>::to_vec),
        }
    }

    /// Handles a client's disconnect for a multi-lock attempt. See [`LockTable::abandon`].
    pub(crate) fn abandon_many(&mut self, many: &MultiLock, origin: Origin) {
        let first = &many.parts[0];
        if self.hold(first).is_some() {
            if self.hold_mut(first).abandon_call(origin) {
                for AttemptRef { lock, key } in &many.parts {
                    self.give_up(lock, key, Cause::Abandoned);
                }
            }
            return;
        }
        let is_last = |part: &AttemptRef| self.waiter_mut(part).origins.remove(origin);
        if many.parts.iter().map(is_last).fold(false, |is_last, too| is_last | too) {
            self.leave(first, Cause::Abandoned);
            self.grant_next(&first.lock);
        } else {
            // The remaining calls may all be at absent nodes.
            many.parts.iter().for_each(|part| self.grant_next(&part.lock));
        }
    }

    /// Takes back grants that were not delivered. The attempt resumes its queue positions and its wait.
    pub(crate) fn unclaim_many(&mut self, many: &MultiLock) {
        let Some(Unclaimed { waiting, origins }) = self.hold_mut(&many.parts[0]).take_unclaimed() else {
            return;
        };
        for origin in origins.iter() {
            self.cluster.nodes.mark_absent(origin, self.now);
        }
        for part in &many.parts {
            let hold =
                self.lock_mut(&part.lock).and_then(|lock| lock.holders.remove(|hold| hold.key == part.key));
            let hold = hold.expect("an unclaimed grant holds all its locks");
            let waiter = hold.to_waiter(waiting, origins.clone());
            self.end_hold(&part.lock, hold, Cause::Unclaimed);
            self.enqueue(&part.lock, waiter);
            self.entry.grant_pending.push_back(part.lock.clone());
        }
        // In the meantime, the wait may have timed out, the cluster may have stopped owning a name, or a limit may have been
        // lowered.
        if waiting.until <= self.now {
            self.leave(&many.parts[0], Cause::WaitTimeout);
        } else if many.parts.iter().any(|part| self.check_owned(&part.lock).is_err()) {
            self.leave(&many.parts[0], Cause::WrongCluster);
        } else if many.parts.iter().any(|part| self.exceeds_limit(part)) {
            self.leave(&many.parts[0], Cause::LimitChanged);
        }
    }

    fn exceeds_limit(&self, part: &AttemptRef) -> bool {
        let limit = self.limit_of(&part.lock);
        let waiter = self.waiter(&part.lock, &part.key);
        waiter.zip(limit).is_some_and(|(waiter, limit)| waiter.share.permits() > limit)
    }
}
