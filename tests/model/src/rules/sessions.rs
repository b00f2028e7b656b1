//! Sessions in the model. Each hold of a session has a copy of the session's deadline.

use std::sync::Arc;

use holdfast_core::{
    Cause, CommandOutput, Intervention, Outcome, Owner, QuotaKind, Rejection, SessionGrant, SessionId,
    SessionKey, SessionRef, Ttl,
};

use crate::rules::options::OptionsExt;
use crate::rules::{Model, State, TOMBSTONE_TTL_MS};

#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) id: SessionId,
    pub(crate) key: SessionKey,
    pub(crate) owner: Owner,
    pub(crate) ttl: Ttl,
    pub(crate) deadline: u64,
    /// Why the session ended, how many holds it had, and when it ended.
    ended: Option<(Cause, u64, u64)>,
}

impl Session {
    fn is_known(&self, now: u64) -> bool {
        self.ended.is_none_or(|(_, _, at)| at + TOMBSTONE_TTL_MS > now)
    }

    pub(crate) fn lives(&self) -> bool {
        self.ended.is_none()
    }
}

impl Model {
    pub(crate) fn session(&self, id: SessionId) -> Option<&Session> {
        self.sessions.iter().find(|session| session.id == id)
    }

    pub(crate) fn check_session(&self, session_use: &SessionRef) -> Result<(), Rejection> {
        match self.session(session_use.id).filter(|session| session.is_known(self.now)) {
            None => Err(Rejection::SessionNotFound),
            Some(session) if session.key != session_use.key => Err(Rejection::SessionNotYours),
            Some(session) if !session.lives() => Err(Rejection::SessionExpired),
            Some(_) => Ok(()),
        }
    }

    pub(crate) fn open_session(&mut self, key: SessionKey, owner: &Owner, ttl: Ttl) -> Outcome {
        let known = self.sessions.iter().find(|session| session.key == key && session.is_known(self.now));
        let id = match known {
            Some(session) if !session.lives() => return Err(Rejection::SessionExpired),
            Some(session) if (&session.owner, session.ttl) != (owner, ttl) => {
                return Err(Rejection::TokenConflict);
            }
            Some(session) => session.id,
            None => {
                self.check_quota(owner, QuotaKind::Sessions, 1)?;
                self.numbers += 1;
                let id = SessionId(self.numbers);
                let (owner, deadline) = (owner.clone(), self.now + ttl.ms());
                self.sessions.push(Session { id, key, owner, ttl, deadline, ended: None });
                id
            }
        };
        self.renew_session(&SessionRef { id, key })
    }

    pub(crate) fn renew_session(&mut self, session_use: &SessionRef) -> Outcome {
        self.check_session(session_use)?;
        let session = self.sessions.iter_mut().find(|session| session.id == session_use.id).unwrap();
        session.deadline = self.now + session.ttl.ms();
        let Session { id, owner, ttl, deadline, .. } = session.clone();
        for attempt in self.attempts.iter_mut().filter(|attempt| attempt.session == Some(id)) {
            if let State::Holds(hold) = &mut attempt.state {
                hold.deadline = attempt.options.cap(hold.granted_at, deadline);
            }
        }
        let grant = SessionGrant { id, owner, ttl, expires_in_ms: ttl.ms() };
        let recent = self
            .forced
            .iter()
            .filter(|(of, .., at)| *of == id && self.now <= at + ttl.ms().max(TOMBSTONE_TTL_MS));
        let forced: Vec<_> = recent.map(|(_, lock, fence, _)| (lock.clone(), *fence)).collect();
        Ok(if forced.is_empty() {
            CommandOutput::Session(grant)
        } else {
            CommandOutput::SessionWithForced(grant, forced)
        })
    }

    pub(crate) fn end_session(&mut self, session_use: &SessionRef) -> Outcome {
        let checked = self.check_session(session_use);
        let ended = self.session(session_use.id).and_then(|session| session.ended);
        if let (Err(Rejection::SessionExpired), Some((Cause::SessionEnded, released, _))) = (&checked, ended)
        {
            return Ok(CommandOutput::SessionEnded { released });
        }
        checked?;
        Ok(CommandOutput::SessionEnded { released: self.close_session(session_use.id, Cause::SessionEnded) })
    }

    pub(crate) fn force_end_session(
        &mut self,
        id: SessionId,
        last_seen: Option<u64>,
        by: &Intervention,
    ) -> Outcome {
        let session = self.session(id).filter(|session| session.is_known(self.now));
        match session.ok_or(Rejection::SessionNotFound)?.ended {
            Some((Cause::Forced, ..)) => return Ok(CommandOutput::Left { count: 0 }),
            Some(_) => return Err(Rejection::SessionNotFound),
            None => {}
        }
        let mut live = self.attempts.iter().filter(|a| a.session == Some(id) && a.deadline().is_some());
        if live.any(|attempt| last_seen.is_some_and(|seen| attempt.number > seen)) {
            return Ok(CommandOutput::Done);
        }
        self.operator = Some(Arc::new(by.clone()));
        let released = self.close_session(id, Cause::Forced);
        self.operator = None;
        Ok(CommandOutput::SessionEnded { released })
    }

    /// Ends the session's waits, then its holds, and only then grants the locks.
    pub(crate) fn close_session(&mut self, id: SessionId, cause: Cause) -> u64 {
        let live = self.attempts.iter().filter(|a| a.session == Some(id) && a.deadline().is_some());
        let mut its: Vec<_> =
            live.map(|a| (a.holds(), a.number, a.asked.key, a.asked.lock.clone())).collect();
        its.sort_unstable();
        let released = its.iter().filter(|(holds, ..)| *holds).count() as u64;
        for (_, number, ..) in &its {
            let at = self.attempts.iter().position(|attempt| attempt.number == *number).unwrap();
            self.finish(at, cause);
        }
        let at = self.now;
        let session = self.sessions.iter_mut().find(|session| session.id == id).unwrap();
        session.ended = Some((cause, released, at));
        let mut locks: Vec<_> = its.into_iter().map(|(.., lock)| lock).collect();
        locks.sort_unstable();
        locks.iter().for_each(|lock| self.grant_next(lock));
        released
    }

    /// The deadline and number of the session that expires first.
    pub(crate) fn first_due_session(&self) -> Option<(u64, u64)> {
        let live = self.sessions.iter().filter(|session| session.lives());
        live.map(|session| (session.deadline, session.id.0)).min()
    }
}
