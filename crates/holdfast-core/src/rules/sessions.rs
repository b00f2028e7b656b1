//! Sessions: one lease that covers all of a client's holds and waits.
//!
//! A hold in a session has no lease of its own. When the session expires or is closed, all its waits and
//! holds are removed in one log entry, before any of its locks is granted to another client.

use std::collections::BTreeSet;

use crate::commands::op::{Acquire, SessionRef};
use crate::commands::outcome::{CommandOutput, Outcome, Rejection, SessionGrant};
use crate::events::cause::Cause;
use crate::locks::hold::Hold;
use crate::locks::memory::session_bytes;
use crate::locks::tombstone::TOMBSTONE_TTL_MS;
use crate::locks::waiter::WaitKind;
use crate::sessions::session::{EndedSession, Session};
use crate::table::LockTable;
use crate::time::lease::{LeaseRequest, LeaseSpan};
use crate::time::units::Ttl;
use crate::values::caller::QuotaKind;
use crate::values::ids::{SessionId, SessionKey};
use crate::values::owner::Owner;
use crate::values::share::Share;

/// The maximum number of holds and waits per session, so that one log entry can end them all.
pub const SESSION_LEN_MAX: usize = 10_000;

impl LockTable {
    /// Opens a session, or renews the one that this key opened.
    pub(crate) fn open_session(&mut self, key: SessionKey, owner: &Owner, ttl: Ttl) -> Outcome {
        let Some(id) = self.sessions.id_of(&key, self.now) else {
            self.callers.check(owner, QuotaKind::Sessions, 1)?;
            self.callers.count(owner, |usage| usage.sessions += 1);
            self.indexes.bytes.sessions += session_bytes(owner);
            let id = SessionId(self.next_ticket().0);
            let session = Session { key, owner: owner.clone(), span: LeaseSpan::begin(self.now, ttl) };
            self.indexes.timers.set_session(session.span.deadline, id);
            self.sessions.open(id, session);
            return Ok(self.session_output(id));
        };
        let session = self.sessions.get(id).ok_or(Rejection::SessionExpired)?;
        if session.owner != *owner || session.span.ttl != ttl {
            return Err(Rejection::TokenConflict);
        }
        self.renew_session(&SessionRef { id, key })
    }

    pub(crate) fn renew_session(&mut self, session: &SessionRef) -> Outcome {
        self.check_session(session)?;
        let now = self.now;
        let span = &mut self.sessions.get_mut(session.id).expect("the session exists").span;
        let former = std::mem::replace(span, span.renewed(now, None));
        let deadline = span.deadline;
        self.indexes.timers.clear_session(former.deadline, session.id);
        self.indexes.timers.set_session(deadline, session.id);
        Ok(self.session_output(session.id))
    }

    /// Ends a session. A repeated call gets the same response.
    pub(crate) fn end_session(&mut self, session: &SessionRef) -> Outcome {
        match (self.check_session(session), self.sessions.ended(session.id, self.now)) {
            (Err(Rejection::SessionExpired), Some(ended)) if ended.cause == Cause::SessionEnded => {
                Ok(CommandOutput::SessionEnded { released: ended.released })
            }
            (checked, _) => {
                checked?;
                Ok(CommandOutput::SessionEnded {
                    released: self.close_session(session.id, Cause::SessionEnded),
                })
            }
        }
    }

    /// Ends all waits and holds of a session, and only then grants their locks. Returns the number of holds.
    pub(crate) fn close_session(&mut self, id: SessionId, cause: Cause) -> u64 {
        let (session, contents) = self.sessions.take(id).expect("the session to close exists");
        self.indexes.timers.clear_session(session.span.deadline, id);
        self.callers.count(&session.owner, |usage| usage.sessions -= 1);
        self.indexes.bytes.sessions -= session_bytes(&session.owner);
        let released = contents.holds.len() as u64;
        let mut changed = BTreeSet::new();
        for (ticket, lock) in contents.waits {
            let waiter = self.lock_mut(&lock).and_then(|lock| lock.remove_waiter(ticket));
            self.end_wait(&lock, waiter.expect("the session's waiter exists"), cause);
            changed.insert(lock);
        }
        for (ticket, lock) in contents.holds {
            let is_match = |hold: &Hold| hold.ticket == ticket && hold.lease.session() == Some(id);
            let hold = self.lock_mut(&lock).and_then(|lock| lock.holders.remove(is_match));
            self.end_hold(&lock, hold.expect("the session's hold exists"), cause);
            changed.insert(lock);
        }
        self.sessions.insert_ended(id, EndedSession { key: session.key, cause, released, at: self.now });
        changed.iter().for_each(|lock| self.grant_next(lock));
        released
    }

    pub(crate) fn acquire_in(&mut self, session: &SessionRef, attempt: &Acquire, share: Share) -> Outcome {
        self.check_session(session)?;
        self.acquire(attempt, share, LeaseRequest::Session(session.id), None, WaitKind::Lock, None)
    }

    pub(crate) fn check_session(&self, session: &SessionRef) -> Result<(), Rejection> {
        let live = self.sessions.get(session.id).map(|live| live.key);
        let ended = self.sessions.ended(session.id, self.now).map(|ended| ended.key);
        match live.or(ended) {
            None => Err(Rejection::SessionNotFound),
            Some(key) if key != session.key => Err(Rejection::SessionNotYours),
            Some(_) if live.is_none() => Err(Rejection::SessionExpired),
            Some(_) => Ok(()),
        }
    }

    /// Rejects a new attempt in a full session.
    pub(crate) fn check_room_in(&self, requested: LeaseRequest) -> Result<(), Rejection> {
        match requested.session() {
            Some(session) if self.sessions.len_of(session) >= SESSION_LEN_MAX => Err(Rejection::SessionFull),
            _ => Ok(()),
        }
    }

    fn session_output(&mut self, id: SessionId) -> CommandOutput {
        let session = self.sessions.get(id).expect("the session exists");
        let grant = SessionGrant {
            id,
            owner: session.owner.clone(),
            ttl: session.span.ttl,
            expires_in_ms: session.span.left_ms(self.now),
        };
        // A client must renew its session at least once per TTL, so it learns of every revoked hold.
        let forced = self.sessions.recently_forced(id, grant.ttl.ms().max(TOMBSTONE_TTL_MS), self.now);
        if forced.is_empty() {
            CommandOutput::Session(grant)
        } else {
            CommandOutput::SessionWithForced(grant, forced)
        }
    }
}
