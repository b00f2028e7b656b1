//! Redlock: a client holds a lock if a majority of the masters grants it within the TTL.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use holdfast_bench::{LockClient, Settings, Target, TargetError};
use tokio::time::Instant;

use super::master::{Master, Request, value};

/// The retry delay of node-redlock. Jitter adds up to half of it.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The URLs of independent masters.
#[derive(Clone, Debug)]
pub(crate) struct Redlock(pub(crate) Vec<String>);

impl Target for Redlock {
    type Client = RedlockClient;

    fn name(&self) -> &str {
        "redlock"
    }

    async fn connect(&self, settings: Settings) -> Result<RedlockClient, TargetError> {
        let masters = try_join_all(self.0.iter().map(|url| Master::connect(url))).await?;
        Ok(RedlockClient { masters, ttl: settings.ttl, name: String::new(), value: String::new() })
    }
}

/// One client, with a connection to each master.
#[derive(Debug)]
pub(crate) struct RedlockClient {
    masters: Vec<Master>,
    ttl: Duration,
    /// The lock that was acquired last.
    name: String,
    value: String,
}

impl RedlockClient {
    /// Sends the request to all masters at once. An error counts as a refusal.
    async fn majority_agrees(&mut self, request: Request) -> bool {
        let (name, value, ttl) = (&self.name, &self.value, self.ttl);
        let responses =
            join_all(self.masters.iter_mut().map(|master| master.send(request, name, value, ttl))).await;
        responses.iter().filter(|response| matches!(response, Ok(true))).count() > self.masters.len() / 2
    }

    /// Releases the partial grants if there is no majority.
    async fn try_once(&mut self) -> bool {
        let start = Instant::now();
        let granted = self.majority_agrees(Request::SetIfAbsent).await;
        // Allow 1 % for clock drift, plus 2 ms for short leases.
        let drift = self.ttl / 100 + Duration::from_millis(2);
        let is_held = granted && start.elapsed() + drift < self.ttl;
        if !is_held {
            self.majority_agrees(Request::Remove).await;
        }
        is_held
    }

    async fn wait_for_lock(&mut self) {
        while !self.try_once().await {
            let random = getrandom::u32().expect("the system gives random numbers");
            let jitter = RETRY_INTERVAL / 2 * (random % 100) / 100;
            tokio::time::sleep(RETRY_INTERVAL + jitter).await;
        }
    }
}

impl LockClient for RedlockClient {
    async fn acquire(&mut self, name: &str, wait: Duration) -> Result<(), TargetError> {
        name.clone_into(&mut self.name);
        self.value = value();
        if wait.is_zero() {
            return agreed(self.try_once().await);
        }
        let late = |_| TargetError::Refused("the wait is over".into());
        tokio::time::timeout(wait, self.wait_for_lock()).await.map_err(late)
    }

    async fn renew(&mut self) -> Result<(), TargetError> {
        agreed(self.majority_agrees(Request::Extend).await)
    }

    async fn read(&mut self) -> Result<(), TargetError> {
        agreed(self.majority_agrees(Request::IsHeld).await)
    }

    async fn release(&mut self) -> Result<(), TargetError> {
        agreed(self.majority_agrees(Request::Remove).await)
    }
}

fn agreed(most: bool) -> Result<(), TargetError> {
    most.then_some(()).ok_or_else(|| TargetError::Refused("most of the masters do not agree".into()))
}
