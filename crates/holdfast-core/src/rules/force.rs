//! Operator commands that revoke holds, remove waiters and close sessions.

use std::sync::Arc;

use crate::commands::outcome::{CommandOutput, Outcome, Rejection};
use crate::events::cause::Cause;
use crate::events::event::{Event, EventKind, Intervention};
use crate::locks::hold::Hold;
use crate::locks::tombstone::TOMBSTONE_TTL_MS;
use crate::planted::{Bug, planted};
use crate::table::LockTable;
use crate::values::ids::{Fence, SessionId};
use crate::values::owner::Owner;
use crate::values::text::LockName;

impl LockTable {
    /// Ends the hold with this fence. A recent identical command is reported as such ([`CommandOutput::is_duplicate`]),
    /// so that a retry learns what its first try did.
    pub(crate) fn force_release(&mut self, name: &LockName, fence: Fence, by: &Intervention) -> Outcome {
        let first = self.entry.events.len();
        let is_match = |hold: &&Hold| hold.fence == fence || planted(Bug::ForceIgnoresFence);
        let hold = self.locks.get(name).and_then(|lock| lock.holders.iter().find(is_match));
        match hold.map(|hold| hold.key) {
            Some(key) => drop(self.give_up(name, &key, Cause::Forced)),
            None if self.force_redis_lock(name, fence) => {}
            None if self.was_forced(name, |what| is_forced_end(what, fence), None) => {
                return Ok(CommandOutput::Left { count: 0 });
            }
            None => return Err(Rejection::NotHolder),
        }
        self.attribute_events(first, by);
        Ok(CommandOutput::Released { fence: Some(fence) })
    }

    /// Removes all of an owner's waiters. Duplicates are handled as in [`LockTable::force_release`].
    pub(crate) fn force_leave(&mut self, name: &LockName, owner: &Owner, by: &Intervention) -> Outcome {
        let first = self.entry.events.len();
        let waiters = self.locks.get(name).into_iter().flat_map(|lock| lock.waiters());
        let tickets: Vec<_> =
            waiters.filter(|waiter| waiter.owner == *owner).map(|waiter| waiter.ticket).collect();
        if tickets.is_empty() {
            let is_theirs = |what: &EventKind| *what == EventKind::Left(Cause::Forced);
            return match self.was_forced(name, is_theirs, Some((owner, by))) {
                true => Ok(CommandOutput::Left { count: 0 }),
                false => Err(Rejection::NoSuchWaiter),
            };
        }
        let count = tickets.len() as u64;
        for ticket in tickets {
            let waiter = self.lock_mut(name).and_then(|lock| lock.remove_waiter(ticket));
            self.end_wait(name, waiter.expect("the waiter is queued"), Cause::Forced);
        }
        self.grant_next(name);
        self.attribute_events(first, by);
        Ok(CommandOutput::Left { count })
    }

    /// Closes a session, unless it has an attempt that the operator has not seen. Duplicates are handled as in
    /// [`LockTable::force_release`].
    pub(crate) fn force_end_session(
        &mut self,
        id: SessionId,
        last_ticket: Option<u64>,
        by: &Intervention,
    ) -> Outcome {
        if self.sessions.get(id).is_none() {
            let ended = self.sessions.ended(id, self.now).filter(|ended| ended.cause == Cause::Forced);
            return ended.map(|_| CommandOutput::Left { count: 0 }).ok_or(Rejection::SessionNotFound);
        }
        let contents = self.sessions.contents(id);
        let newest = contents.holds.keys().next_back().max(contents.waits.keys().next_back());
        if newest.zip(last_ticket).is_some_and(|(newest, seen)| newest.0 > seen) {
            return Ok(CommandOutput::Done);
        }
        let first = self.entry.events.len();
        let released = self.close_session(id, Cause::Forced);
        self.sessions.forced.remove(&id); // No renewal is left to report them.
        self.attribute_events(first, by);
        Ok(CommandOutput::SessionEnded { released })
    }

    /// The number of the last attempt or session that was started.
    pub fn last_ticket(&self) -> u64 {
        self.counters.ticket
    }

    /// Whether a recent event shows that the command is a duplicate.
    fn was_forced(
        &self,
        name: &LockName,
        is_match: impl Fn(&EventKind) -> bool,
        of: Option<(&Owner, &Intervention)>,
    ) -> bool {
        let is_recent = |event: &&Event| event.at.after(TOMBSTONE_TTL_MS) > self.now;
        let is_of = |event: &Event| {
            of.is_none_or(|(owner, by)| event.owner == *owner && event.by.as_deref() == Some(by))
        };
        let kept = self.history.kept().iter().rev().take_while(is_recent);
        let mut events = self.entry.events.iter().chain(kept).filter(|event| event.lock == *name);
        events.any(|event| is_match(&event.what) && is_of(event))
    }

    /// Records the operator on each forced event, starting at index `first`.
    fn attribute_events(&mut self, first: usize, by: &Intervention) {
        let by = Arc::new(by.clone());
        for event in self.entry.events[first..].iter_mut().filter(|event| is_forced(&event.what)) {
            event.by = Some(by.clone());
        }
    }
}

fn is_forced(what: &EventKind) -> bool {
    matches!(what, EventKind::Ended { cause: Cause::Forced, .. } | EventKind::Left(Cause::Forced))
}

fn is_forced_end(what: &EventKind, of: Fence) -> bool {
    matches!(what, EventKind::Ended { cause: Cause::Forced, fence, .. } if *fence == of)
}
