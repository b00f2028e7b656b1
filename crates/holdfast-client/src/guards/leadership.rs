//! The guard of an election's leader.

use std::ops::Deref;

use holdfast_api::ErrorCode;
use serde_json::Value;

use super::error::{HandOverError, LossReason, ReleaseError};
use super::guard::Guard;
use super::lease::LeaseState;
use super::renewal::Pace;
use crate::http::retry::RetryPolicy;
use crate::model::error::CallError;

/// A won election: a [`Guard`] that can also proclaim and hand over.
///
/// End it with [`Leadership::resign`] or [`Leadership::hand_over`]. If it is dropped, no new leader is elected until the lease expires.
#[derive(Debug)]
#[must_use = "dropping it leaves the election without a leader until the lease expires; call `resign` instead"]
pub struct Leadership {
    pub(super) guard: Guard,
}

impl Deref for Leadership {
    type Target = Guard;

    fn deref(&self) -> &Guard {
        &self.guard
    }
}

impl Leadership {
    /// The guard of the election's lock.
    pub fn into_guard(self) -> Guard {
        self.guard
    }

    /// Resigns in the background when this value is dropped. See [`Guard::release_on_drop`].
    pub fn release_on_drop(self) -> Self {
        Self { guard: self.guard.release_on_drop() }
    }

    /// Publishes a new value: any JSON of at most 1024 bytes. If the response reports a loss, the guard is lost too.
    pub async fn proclaim(&self, value: &Value) -> Result<(), CallError> {
        let response = self.lease.client.proclaim(self.target.first(), self.token(), value).await;
        if let Some(reason) = response.as_ref().err().and_then(LossReason::proven_by) {
            self.lease.lose(reason);
        }
        response.map(drop)
    }

    /// Gives up leadership to the next candidate. It works like [`Guard::release`].
    pub async fn resign(&mut self) -> Result<(), ReleaseError> {
        self.guard.release().await
    }

    /// Passes leadership to the first candidate of the owner `to`, ahead of all others.
    ///
    /// Stop the leader's work first: the successor may lead before this returns. Renewals pause during the call and
    /// resume after an error. They do not resume if the call is cancelled: call it again, or resign.
    pub async fn hand_over(&mut self, to: &str) -> Result<(), HandOverError> {
        let deadline = match self.state() {
            LeaseState::Held { deadline } => deadline,
            LeaseState::Lost(reason) => return Err(HandOverError::Lost(reason)),
            LeaseState::Released => return Err(HandOverError::Lost(LossReason::Released)),
        };
        // A concurrent renewal would report the hand-over as a loss.
        self.guard.renewing.stop().await;
        let client = self.lease.client.clone();
        let policy = RetryPolicy::until(client.policy().until.min(deadline));
        let Err(error) = client.hand_over_with(self.target.first(), self.token(), to, policy).await else {
            self.lease.end(LeaseState::Released);
            self.guard.watching.stop().await;
            return Ok(());
        };
        if let Some(reason) = LossReason::proven_by(&error) {
            self.lease.lose(reason);
            return Err(HandOverError::Lost(reason));
        }
        self.guard.start_renewing(client.now(), Pace::Usual);
        Err(match error.is_refused_with(ErrorCode::NoSuchCandidate) {
            true => HandOverError::NoSuchCandidate,
            false => HandOverError::NotConfirmed(error),
        })
    }
}
