//! Builds the requests of an attempt at one lock, at several locks or at an election.

use std::time::Duration;

use holdfast_api::{
    AcquireManyRequest, AcquireRequest, CampaignRequest, Grant, GrantMany, LockItem, Mode,
    ReleaseManyRequest, ReleaseRequest, Released, ReleasedMany, RenewManyRequest, RenewRequest, Token,
};
use holdfast_core::{LockName, MANY_MAX, Run};
use serde_json::Value;

use super::grant::{ConfirmedGrant, GrantBody, granted, verify};
use crate::client::Client;
use crate::http::request::{Request, election_path, lock_name, lock_path};
use crate::http::retry::RetryPolicy;
use crate::model::error::CallError;
use crate::model::options::Share;
use crate::model::response::Answer;
use crate::time::clock::whole_ms;

/// What one token holds or waits for.
#[derive(Clone, Debug)]
pub(crate) enum Target {
    One(LockName),
    /// An election, with the candidate's value.
    Election(LockName, Value),
    /// 1 to 64 locks, all or none.
    Many(Vec<(LockName, Share)>),
}

impl Target {
    /// Checks the names and their number. The service checks for duplicates.
    pub(crate) fn many<'a>(locks: impl Iterator<Item = (&'a str, Share)>) -> Result<Self, CallError> {
        let checked = locks.map(|(name, share)| Ok((lock_name(name)?, share)));
        let locks: Vec<_> = checked.collect::<Result<_, CallError>>()?;
        if !(1..=MANY_MAX).contains(&locks.len()) {
            let detail = format!("1 to {MANY_MAX} locks can be acquired together, not {}", locks.len());
            return Err(CallError::invalid_argument(detail));
        }
        Ok(Self::Many(locks))
    }

    /// The name of the first lock.
    pub(crate) fn first(&self) -> &str {
        match self {
            Self::One(name) | Self::Election(name, _) => name.as_str(),
            Self::Many(locks) => locks[0].0.as_str(),
        }
    }

    /// Each lock with its share. `share` applies to [`Target::One`].
    pub(crate) fn shares(&self, share: Share) -> Vec<(&str, Share)> {
        match self {
            Self::One(name) => vec![(name.as_str(), share)],
            Self::Election(name, _) => vec![(name.as_str(), Share::Exclusive)],
            Self::Many(locks) => locks.iter().map(|(name, share)| (name.as_str(), *share)).collect(),
        }
    }

    pub(crate) fn acquire(&self, body: AcquireRequest) -> Request {
        match self {
            Self::One(name) => Request::post(lock_path(name, "/acquire"), &body),
            Self::Election(name, value) => {
                let AcquireRequest { owner, token, ttl_ms, wait_ms, session, session_token, .. } = body;
                let rest = CampaignRequest { value: value.clone(), ..CampaignRequest::default() };
                let body = CampaignRequest { owner, token, ttl_ms, wait_ms, session, session_token, ..rest };
                Request::post(election_path(name, "/campaign"), &body)
            }
            Self::Many(locks) => {
                let AcquireRequest { owner, token, ttl_ms, wait_ms, .. } = body;
                let locks = locks.iter().map(item).collect();
                Request::post("/v1/acquire", &AcquireManyRequest { locks, owner, token, ttl_ms, wait_ms })
            }
        }
    }

    /// The service rejects it unless the token holds all the locks.
    pub(crate) fn renew(&self, token: &Token, ttl: Option<Duration>) -> Request {
        let (token, ttl_ms) = (token.expose().into(), ttl.map(whole_ms));
        match self {
            Self::One(name) | Self::Election(name, _) => {
                Request::post(lock_path(name, "/renew"), &RenewRequest { token, ttl_ms })
            }
            Self::Many(locks) => {
                Request::post("/v1/renew", &RenewManyRequest { token, names: Some(names(locks)), ttl_ms })
            }
        }
    }

    /// Builds a release, which the service rejects unless the token holds all the locks. `run` only applies to a single
    /// lock.
    pub(crate) fn release(&self, token: &Token, run: Run) -> Request {
        let (token, done) = (token.expose().into(), run == Run::Done);
        match self {
            Self::One(name) | Self::Election(name, _) => {
                Request::post(lock_path(name, "/release"), &ReleaseRequest { token, done })
            }
            Self::Many(locks) => {
                Request::post("/v1/release", &ReleaseManyRequest { token, names: Some(names(locks)) })
            }
        }
    }
}

fn item((name, share): &(LockName, Share)) -> LockItem {
    LockItem {
        name: name.as_str().into(),
        mode: (*share == Share::Shared).then_some(Mode::Shared),
        limit: share.permits().map(|(limit, _)| limit.into()),
        permits: share.permits().map(|(_, permits)| permits.into()),
    }
}

fn names(locks: &[(LockName, Share)]) -> Vec<String> {
    locks.iter().map(|(name, _)| name.as_str().into()).collect()
}

impl Client {
    /// Renews with the current TTL.
    pub(crate) async fn renew_target(
        &self,
        target: &Target,
        token: &Token,
        policy: RetryPolicy,
    ) -> Result<ConfirmedGrant, CallError> {
        let request = target.renew(token, None);
        match target {
            Target::One(_) | Target::Election(..) => {
                self.send_renewal::<Grant>(request, token, policy).await.map(granted)
            }
            Target::Many(_) => self.send_renewal::<GrantMany>(request, token, policy).await.map(granted),
        }
    }

    pub(crate) async fn send_renewal<T: GrantBody>(
        &self,
        request: Request,
        token: &Token,
        policy: RetryPolicy,
    ) -> Result<Answer<T>, CallError> {
        verify(self.call_with(request, policy).await?, token).map_err(CallError::Protocol)
    }

    pub(crate) async fn release_target(
        &self,
        target: &Target,
        token: &Token,
        run: Run,
    ) -> Result<(), CallError> {
        let request = target.release(token, run);
        match target {
            Target::One(_) | Target::Election(..) => self.call::<Released>(request).await.map(drop),
            Target::Many(_) => self.call::<ReleasedMany>(request).await.map(drop),
        }
    }

    /// Releases whatever the token still holds or waits for, even if it has lost some of its locks.
    pub(crate) async fn release_all(
        &self,
        target: &Target,
        token: &Token,
        run: Run,
        policy: RetryPolicy,
    ) -> Result<(), CallError> {
        let request = match target {
            Target::One(_) | Target::Election(..) => target.release(token, run),
            Target::Many(_) => Request::post(
                "/v1/release",
                &ReleaseManyRequest { token: token.expose().into(), names: None },
            ),
        };
        self.call_with::<Value>(request, policy).await.map(drop)
    }

    /// Tries [`Client::release_all`] for a short time, and returns whether the cluster confirmed the release.
    pub(crate) async fn abandon(&self, target: &Target, token: &Token, timeout: Duration) -> bool {
        let release =
            self.release_all(target, token, Run::Incomplete, RetryPolicy::until(self.now().after(timeout)));
        // The second timeout ends the call even if a test has stopped the client's clock.
        let Ok(result) = tokio::time::timeout(timeout, release).await else { return false };
        if let Err(error) = &result {
            tracing::debug!(lock = target.first(), %error, "an abandoned attempt was not released");
        }
        result.is_ok()
    }
}
