//! Campaigns in an election, and observes its leader.

use std::time::Duration;

use holdfast_api::Leader;
use serde_json::Value;
use tokio::time::{Interval, MissedTickBehavior};

use super::error::AcquireError;
use super::leadership::Leadership;
use super::request::{LockRequest, WaitNotice};
use super::session::Session;
use crate::calls::target::Target;
use crate::client::{Client, TIMEOUTS_AFTER_CONTACT};
use crate::http::request::lock_name;
use crate::model::error::CallError;
use crate::model::options::{Consistency, Wait};
use crate::time::backoff;

/// The polling interval of an [`Observer`].
pub const OBSERVE_EVERY: Duration = Duration::from_millis(500);

impl Client {
    /// An election, to campaign in or to observe. It is the lock of the same name.
    pub fn election(&self, name: impl Into<String>) -> Election {
        let name = name.into();
        let retry_for = self.shared.timeout.saturating_mul(TIMEOUTS_AFTER_CONTACT);
        Election { request: self.lock(name.clone()).wait_forever(), name, retry_for }
    }
}

/// An election with the options of one candidate. It can campaign any number of times.
#[derive(Clone, Debug)]
pub struct Election {
    name: String,
    request: LockRequest,
    retry_for: Duration,
}

impl Election {
    /// See [`LockRequest::ttl`].
    #[must_use]
    pub fn ttl(self, ttl: Duration) -> Self {
        Self { request: self.request.ttl(ttl), ..self }
    }

    /// How long to wait while another candidate leads. Zero tries once. By default the wait has no end.
    #[must_use]
    pub fn wait(self, wait: Duration) -> Self {
        Self { request: self.request.wait(wait), ..self }
    }

    /// How long, from its start, a campaign without a wait limit keeps retrying when the cluster is unreachable. The
    /// default is six times the client's timeout. Use [`Duration::MAX`] for a standby that must survive any outage.
    #[must_use]
    pub fn retry_for(self, retry_for: Duration) -> Self {
        Self { retry_for, ..self }
    }

    /// See [`LockRequest::owner`].
    #[must_use]
    pub fn owner(self, owner: impl Into<String>) -> Self {
        Self { request: self.request.owner(owner), ..self }
    }

    /// See [`LockRequest::session`].
    #[must_use]
    pub fn session(self, session: &Session) -> Self {
        Self { request: self.request.session(session), ..self }
    }

    /// See [`LockRequest::on_wait`].
    #[must_use]
    pub fn on_wait(self, notify: impl Fn(WaitNotice) + Send + Sync + 'static) -> Self {
        Self { request: self.request.on_wait(notify), ..self }
    }

    /// Waits until this candidate leads, like [`LockRequest::acquire`]. `value` is public: any JSON of at most 1024 bytes.
    pub async fn campaign(&self, value: Value) -> Result<Leadership, AcquireError> {
        self.campaign_until(value, std::future::pending()).await
    }

    /// Campaigns until `stop` completes, like [`LockRequest::acquire_until`].
    pub async fn campaign_until(
        &self,
        value: Value,
        stop: impl Future<Output = ()>,
    ) -> Result<Leadership, AcquireError> {
        let name = lock_name(&self.name).map_err(|error| self.request.acquire_error(error))?;
        let client = &self.request.client;
        let retry_end = client.now().after(self.retry_for);
        let is_endless = self.request.acquire.wait == Wait::Forever;
        let mut stop = std::pin::pin!(stop);
        loop {
            match self.request.acquire_guard(Target::Election(name.clone(), value.clone()), &mut stop).await {
                Err(AcquireError::Unreachable(outage)) if is_endless && client.now() < retry_end => {
                    tracing::warn!(election = self.name, %outage, "the cluster is unreachable; restarting the campaign");
                    tokio::time::sleep(backoff::PAUSE_MAX).await;
                }
                result => return result.map(|guard| Leadership { guard }),
            }
        }
    }

    /// The current leader, from a linearizable read.
    pub async fn leader(&self) -> Result<Option<Leader>, CallError> {
        Ok(self.request.client.get_election(&self.name, Consistency::Linearizable).await?.value.leader)
    }

    /// Follows the leader. Call it inside a Tokio runtime.
    pub fn observe(&self) -> Observer {
        let mut polls = tokio::time::interval(OBSERVE_EVERY);
        polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Observer { election: self.clone(), polls, reported: None }
    }
}

/// Polls an election every [`OBSERVE_EVERY`]. It misses a leader or a value that lasts less than that.
#[derive(Debug)]
pub struct Observer {
    election: Election,
    polls: Interval,
    /// The fence and the value of the last result.
    reported: Option<Option<(u64, Value)>>,
}

impl Observer {
    /// Returns the leader: immediately on the first call, later when the leader or its value has changed.
    ///
    /// It is cancel safe. After its first result, it retries through an outage of six times the client's timeout. After an
    /// error, the next call polls again.
    pub async fn next(&mut self) -> Result<Option<Leader>, CallError> {
        let (client, name) = (&self.election.request.client, &self.election.name);
        loop {
            self.polls.tick().await;
            let policy =
                if self.reported.is_some() { client.policy_after_contact() } else { client.policy() };
            let leader =
                client.get_election_with(name, Consistency::Linearizable, policy).await?.value.leader;
            let current = Some(leader.as_ref().map(|leader| (leader.fence, leader.value.clone())));
            if self.reported != current {
                self.reported = current;
                return Ok(leader);
            }
        }
    }
}
