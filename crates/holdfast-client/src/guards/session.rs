//! A session that renews itself.

use std::sync::Arc;
use std::time::Duration;

use holdfast_api::Token;

use super::error::LossReason;
use super::lease::{Lease, LeaseState};
use super::renewal::{Pace, Renewal, Task, watch_deadline};
use crate::client::Client;
use crate::model::error::CallError;
use crate::model::options::{SessionRef, fresh_token};
use crate::model::owner::DefaultOwner;
use crate::time::margin::local_deadline;

/// The timeout for ending a dropped session.
const DROP_TIMEOUT: Duration = Duration::from_secs(1);

impl Client {
    /// Prepares a session: one lease for many locks.
    pub fn session(&self) -> SessionRequest {
        SessionRequest { client: self.clone(), owner: None, ttl: None }
    }
}

/// The options of a session, from [`Client::session`].
#[derive(Clone, Debug)]
pub struct SessionRequest {
    client: Client,
    owner: Option<String>,
    ttl: Option<Duration>,
}

impl SessionRequest {
    /// How long the session lasts without a renewal, 100 ms to 24 h. The default is 30 s.
    #[must_use]
    pub fn ttl(self, ttl: Duration) -> Self {
        Self { ttl: Some(ttl), ..self }
    }

    /// A public label of 1 to 256 bytes. The default is `anonymous`, unless the client comes from [`Client::from_env`].
    #[must_use]
    pub fn owner(self, owner: impl Into<String>) -> Self {
        Self { owner: Some(owner.into()), ..self }
    }

    /// Opens the session. If the response takes longer than the TTL, the session starts as lost. A session whose response
    /// never arrives expires by itself.
    pub async fn open(&self) -> Result<Session, CallError> {
        let owner = self
            .owner
            .clone()
            .or_else(|| self.client.shared.default_owner.as_ref().map(DefaultOwner::unique));
        let response = self.client.open_session(&fresh_token(), owner, self.ttl).await?;
        let ttl = Duration::from_millis(response.ttl_ms).min(self.ttl.unwrap_or(Duration::MAX));
        let lease = Lease::new(&self.client, ttl, local_deadline(response.sent, ttl), None);
        let session = SessionRef { id: response.value.id, token: response.value.token };
        let renewal =
            Renewal::Session(session.clone()).run(lease.clone(), response.sent.after(ttl / 3), Pace::Usual);
        let (renewing, watching) = (Task::spawn(renewal), Task::spawn(watch_deadline(lease.clone())));
        Ok(Session { session, owner: response.value.owner, lease, renewing, watching })
    }
}

/// One lease for many locks, renewed in the background. [Its guards](crate::LockRequest::session) are lost when it ends.
///
/// Dropping it ends it in a background task, which does not outlive the runtime. Call [`Session::end`] before `main` returns,
/// or the session keeps its locks until its lease expires.
#[derive(Debug)]
#[must_use = "dropping a session stops its renewals and gives up all its locks"]
pub struct Session {
    pub(super) session: SessionRef,
    owner: String,
    pub(super) lease: Arc<Lease>,
    renewing: Task,
    watching: Task,
}

impl Session {
    /// The session's public id.
    pub fn id(&self) -> &str {
        &self.session.id
    }

    /// The secret that acquires in this session, renews it and ends it.
    pub fn token(&self) -> &Token {
        &self.session.token
    }

    /// The public label.
    pub fn owner(&self) -> &str {
        &self.owner
    }

    /// The granted TTL.
    pub fn ttl(&self) -> Duration {
        self.lease.ttl
    }

    /// Whether the lease is still valid.
    pub fn is_alive(&self) -> bool {
        self.lease.deadline().is_some()
    }

    /// The current state of the lease.
    pub fn state(&self) -> LeaseState {
        self.lease.state()
    }

    /// Completes when the session ends: with the reason if it is lost, with `None` after [`Session::end`]. The future does
    /// not borrow the session.
    pub fn lost(&self) -> impl Future<Output = Option<LossReason>> + Send + use<> {
        self.lease.lost()
    }

    /// Stops the renewals, then ends the session with all its holds and waits. Returns the number of released locks.
    ///
    /// If it fails or is cancelled, call it again. `session_expired` and `session_not_found` mean that it was lost before.
    pub async fn end(&mut self) -> Result<u64, CallError> {
        self.renewing.stop().await;
        let ended = self.lease.client.end_session(&self.session).await;
        if let Some(reason) = ended.as_ref().err().and_then(LossReason::proven_by) {
            self.lease.lose(reason);
        }
        let released = ended?.released;
        self.lease.end(LeaseState::Released);
        self.watching.stop().await;
        Ok(released)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if !self.is_alive() {
            return;
        }
        self.lease.lose(LossReason::Dropped);
        // Without a runtime, or if the call fails, the session expires by itself.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let (client, session) = (self.lease.client.clone(), self.session.clone());
        runtime.spawn(async move { tokio::time::timeout(DROP_TIMEOUT, client.end_session(&session)).await });
    }
}
