//! Clients that hold and wait for several locks within one session.

use std::sync::Mutex;

use holdfast_core::{Rejection, SessionKey, SessionRef, Slots, Ttl, command};

use super::{AttemptSpec, CALL_TIMEOUT, Client, any_lock, pause_ms, result_of, session_key};
use crate::executor::{Nanos, below, now, one_in};
use crate::history::{Action, CallResult, client_label};
use crate::lock_kind::LockKind;

/// A session, as its client knows it.
struct Session {
    id: SessionRef,
    ttl_ms: u64,
    kept: Mutex<Vec<SessionHold>>,
}

/// An attempt within a session.
#[derive(Clone, Copy)]
struct SessionHold {
    spec: AttemptSpec,
    /// `None` once the hold may have been released separately.
    fence: Option<u64>,
}

impl Session {
    fn kept(&self) -> Vec<SessionHold> {
        self.kept.lock().expect("one thread").clone()
    }

    /// The locks that the session is known to hold while it is alive.
    fn held(&self) -> Vec<(AttemptSpec, u64)> {
        self.kept().iter().filter_map(|kept| Some((kept.spec, kept.fence?))).collect()
    }

    fn note(&self, spec: AttemptSpec, fence: Option<u64>) {
        let mut kept = self.kept.lock().expect("one thread");
        kept.retain(|kept| kept.spec.attempt != spec.attempt);
        kept.push(SessionHold { spec, fence });
    }
}

/// What a client does with its session while it waits.
#[derive(Clone, Copy)]
enum WhileWaiting {
    Renews,
    /// Ends the session during the wait.
    Ends,
    /// Lets the session expire during the wait.
    Nothing,
}

impl Client {
    pub(super) async fn use_session(&mut self, lock_kinds: &[LockKind], until: Nanos) {
        let key = session_key(self.new_attempt());
        let ttl_ms = super::pick(&[400, 1_000, 1_000, 2_500]);
        let Some(session) = self.open_session(key, ttl_ms).await else {
            return pause_ms(10 + below(100)).await;
        };
        for _ in 0..1 + below(4) {
            if now() >= until || !self.acquire_in(&session, lock_kinds).await {
                break;
            }
            if one_in(4) {
                self.give_one_back_of(&session).await;
            }
            if one_in(2) && !self.renew_session(&session).await {
                break;
            }
        }
        if !one_in(3) || now() >= until {
            self.end_session(&session).await;
        } else if one_in(2) {
            pause_ms(ttl_ms + below(1_500)).await; // The client goes silent.
        }
    }

    /// Retries at other nodes with the same token while the outcome is unknown.
    async fn open_session(&self, key: SessionKey, ttl_ms: u64) -> Option<Session> {
        let ttl = Ttl::from_ms(ttl_ms).expect("within the limits");
        let (owner, client) = (client_label(self.id), self.id);
        for _ in 0..3 {
            let call = self.begin_all(&[], &Action::RenewSession);
            let owner = owner.clone();
            let response = self
                .ask(&call, CALL_TIMEOUT, move |replica| {
                    let owner = owner.clone();
                    async move {
                        replica
                            .propose(command::OpenSession {
                                key,
                                owner,
                                ttl,
                                caller: super::caller_of(client),
                            })
                            .await
                    }
                })
                .await;
            if let Ok(Ok(opened)) = &response {
                let id = SessionRef { id: opened.id, key };
                return Some(Session { id, ttl_ms, kept: Mutex::default() });
            }
            pause_ms(below(200)).await;
        }
        None
    }

    /// Takes one more lock, or waits for it. False if the session is over.
    async fn acquire_in(&mut self, session: &Session, lock_kinds: &[LockKind]) -> bool {
        // Occasionally wait for a lock that this session already holds.
        let own = session.held().first().map(|(spec, _)| spec.lock).filter(|_| one_in(4));
        let (lock, lock_kind) = match own {
            Some(lock) => (lock, lock_kinds[usize::try_from(lock).expect("few")]),
            None => any_lock(lock_kinds),
        };
        let spec = self.new_spec(lock, lock_kind);
        let wait_ms_min = if own.is_some() { 800 } else { 0 };
        let (ttl_ms, wait_ms) = (session.ttl_ms, spec.wait_ms.clamp(wait_ms_min, 4_000));
        let spec = AttemptSpec { session: Some(session.id), ttl_ms, wait_ms, ..spec };
        session.note(spec, None);
        let meanwhile = match below(6) {
            0 => WhileWaiting::Ends,
            2 | 3 if own.is_some() => WhileWaiting::Ends,
            1 => WhileWaiting::Nothing,
            _ => WhileWaiting::Renews,
        };
        let result = self.acquire_meanwhile(session, spec, meanwhile).await;
        self.old.push(spec);
        match &result {
            CallResult::Granted(fence, ..) => session.note(spec, Some(*fence)),
            result => self.learn(lock, result),
        }
        let is_over = matches!(meanwhile, WhileWaiting::Ends)
            || matches!(result, CallResult::Refused(Rejection::SessionExpired | Rejection::SessionNotFound));
        if !is_over && matches!(result, CallResult::Granted(..)) && spec.value.is_some() {
            self.lead_in_session(session, spec).await;
        }
        !is_over
    }

    async fn acquire_meanwhile(
        &self,
        session: &Session,
        spec: AttemptSpec,
        meanwhile: WhileWaiting,
    ) -> CallResult {
        let pause = below(spec.wait_ms.max(100));
        match meanwhile {
            WhileWaiting::Nothing => self.acquire(spec).await,
            WhileWaiting::Ends => {
                let ends = async {
                    pause_ms(pause).await;
                    self.end_session(session).await;
                };
                tokio::join!(self.acquire(spec), ends).0
            }
            WhileWaiting::Renews => {
                let renews = async {
                    loop {
                        pause_ms(session.ttl_ms / 3).await;
                        self.renew_session(session).await;
                    }
                };
                tokio::select! {
                    biased;
                    result = self.acquire(spec) => result,
                    () = renews => unreachable!("it goes on until the other is over"),
                }
            }
        }
    }

    /// Acts as an elected leader within a session.
    async fn lead_in_session(&self, session: &Session, spec: AttemptSpec) {
        if one_in(3) {
            self.proclaim(spec, 200).await;
        }
        if one_in(4) {
            session.note(spec, None);
            self.hand_over_to_any_candidate(spec).await;
        }
    }

    /// Releases one hold, or renews it although the session keeps it.
    async fn give_one_back_of(&self, session: &Session) {
        let Some((spec, _)) = session.held().first().copied() else { return };
        if one_in(3) {
            self.renew(spec).await;
        } else {
            session.note(spec, None);
            self.release(spec).await;
        }
    }

    /// Returns false if the session has ended.
    async fn renew_session(&self, session: &Session) -> bool {
        let held = session.held();
        let specs: Vec<_> = held.iter().map(|(spec, _)| *spec).collect();
        let call = self.begin_all(&specs, &Action::RenewSession);
        let id = session.id;
        let response = self
            .ask(&call, CALL_TIMEOUT, move |replica| async move {
                replica.propose(command::RenewSession { session: id }).await
            })
            .await;
        let mut expires_in_ms = None;
        let result = result_of(response, |(grant, _)| {
            expires_in_ms = Some(grant.expires_in_ms);
            CallResult::Unknown
        });
        self.complete_each(&call, |line| {
            let fence = held.iter().find(|(spec, _)| spec.attempt == line.attempt).map(|(_, fence)| *fence);
            match (fence, expires_in_ms) {
                (Some(fence), Some(expires_in_ms)) => CallResult::Granted(fence, expires_in_ms, Slots::NONE),
                _ => result.clone(),
            }
        });
        !matches!(result, CallResult::Refused(_))
    }

    async fn end_session(&self, session: &Session) {
        for _ in 0..3 {
            let kept = session.kept();
            let specs: Vec<_> = kept.iter().map(|kept| kept.spec).collect();
            let call = self.begin_all(&specs, &Action::EndSession);
            let id = session.id;
            let response = self
                .ask(&call, CALL_TIMEOUT, move |replica| async move {
                    replica.propose(command::EndSession { session: id }).await
                })
                .await;
            let result = result_of(response, |_| CallResult::Released(None));
            self.complete_each(&call, |line| {
                let of_line = kept.iter().find(|kept| kept.spec.attempt == line.attempt);
                match (of_line.and_then(|kept| kept.fence), &result) {
                    (Some(fence), CallResult::Released(_)) => CallResult::Released(Some(fence)),
                    // The client does not know whether it held or waited.
                    (None, CallResult::Released(_) | CallResult::Refused(_)) => CallResult::Unknown,
                    (_, result) => result.clone(),
                }
            });
            let is_over = !matches!(result, CallResult::Unknown | CallResult::NotDone);
            if is_over && !one_in(10) {
                return; // One in ten repeats the request.
            }
            pause_ms(below(300)).await;
        }
    }
}
