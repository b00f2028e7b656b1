//! Releases a token in the background, after its acquire was cancelled or its guard was dropped.

use std::sync::Arc;
use std::time::Duration;

use holdfast_api::{ErrorCode, Token};
use holdfast_core::Run;
use tokio::runtime::Handle;

use super::error::LossReason;
use super::lease::Lease;
use super::log;
use crate::calls::target::Target;
use crate::client::Client;
use crate::model::error::CallError;

/// The pauses between releases of a token that the cluster does not know yet. Together they exceed the 5 s that a node
/// spends on a request.
const OVERTAKEN_PAUSES_MS: [u64; 4] = [100, 400, 1_500, 4_000];
const SESSION_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Everything that a destructor needs to release a token.
#[derive(Clone, Debug)]
pub(super) struct Cleanup {
    client: Client,
    target: Target,
    session: Option<Arc<Lease>>,
    /// The runtime of the acquire, for a drop on a thread that has none.
    runtime: Handle,
}

impl Cleanup {
    pub(super) fn new(client: &Client, target: &Target, session: Option<Arc<Lease>>) -> Self {
        Self { client: client.clone(), target: target.clone(), session, runtime: Handle::current() }
    }

    /// Starts the release. If the runtime shuts down first, the lease expires instead.
    pub(super) fn spawn(&self, token: Token, run: Run) {
        let runtime = Handle::try_current().unwrap_or_else(|_| self.runtime.clone());
        runtime.spawn(self.clone().release(token, run));
    }

    async fn release(self, token: Token, run: Run) {
        let mut overtaken_pauses = OVERTAKEN_PAUSES_MS.into_iter().map(Duration::from_millis);
        while let Err(error) = self.client.release_all(&self.target, &token, run, self.client.policy()).await
        {
            let pause = if error.is_refused_with(ErrorCode::NotHolder) {
                // The release may have overtaken its acquire. The cluster does not remember such a release.
                overtaken_pauses.next()
            } else if LossReason::proven_by(&error).is_some() {
                None
            } else {
                log::despite_panic(|| {
                    tracing::debug!(lock = self.target.first(), %error, "a background release failed");
                });
                // A hold in a session does not expire while the session is renewed.
                let is_transient = !matches!(error, CallError::Refused(_));
                let is_renewed = self.session.as_ref().is_some_and(|session| session.deadline().is_some());
                (is_transient && is_renewed).then_some(SESSION_RETRY_PAUSE)
            };
            let Some(pause) = pause else { return };
            tokio::time::sleep(pause).await;
        }
    }
}

/// A token that may hold a lock, but has no guard yet. Dropping it releases the token.
pub(super) struct PendingToken {
    pub(super) token: Option<Token>,
    pub(super) cleanup: Cleanup,
}

impl Drop for PendingToken {
    fn drop(&mut self) {
        if let Some(token) = self.token.take() {
            self.cleanup.spawn(token, Run::Incomplete);
        }
    }
}
