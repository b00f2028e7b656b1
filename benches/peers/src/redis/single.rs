//! Locks on a single Redis server, one command at a time.

use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::{LockClient, Settings, Target, TargetError};

use super::held;
use super::master::{Master, Request, value};

/// The default retry delay of redis-py's lock.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The server with these URLs. Each client uses one of them.
#[derive(Clone, Debug)]
pub(crate) struct Redis(pub(crate) Arc<[String]>, pub(crate) Read);

/// What the workload `reads` sends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Read {
    Get,
    /// A failed acquire of a held lock, as a polling client sends.
    RefusedTake,
}

impl Target for Redis {
    type Client = SingleClient;

    fn name(&self) -> &str {
        "redis"
    }

    async fn connect(&self, settings: Settings) -> Result<SingleClient, TargetError> {
        let master = Master::connect(&self.0[settings.number % self.0.len()]).await?;
        Ok(SingleClient {
            master,
            read: self.1,
            ttl: settings.ttl,
            name: String::new(),
            value: String::new(),
        })
    }
}

#[derive(Debug)]
pub(crate) struct SingleClient {
    master: Master,
    read: Read,
    ttl: Duration,
    /// The lock that was acquired last.
    name: String,
    value: String,
}

impl SingleClient {
    async fn send(&mut self, request: Request) -> Result<bool, TargetError> {
        self.master.send(request, &self.name, &self.value, self.ttl).await
    }

    async fn wait_for_lock(&mut self) -> Result<(), TargetError> {
        while !self.send(Request::SetIfAbsent).await? {
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        Ok(())
    }
}

impl LockClient for SingleClient {
    async fn acquire(&mut self, name: &str, wait: Duration) -> Result<(), TargetError> {
        name.clone_into(&mut self.name);
        self.value = value();
        if wait.is_zero() {
            return held(self.send(Request::SetIfAbsent).await?);
        }
        let late = |_| TargetError::Refused("the wait is over".into());
        tokio::time::timeout(wait, self.wait_for_lock()).await.map_err(late)?
    }

    async fn renew(&mut self) -> Result<(), TargetError> {
        held(self.send(Request::Extend).await?)
    }

    async fn read(&mut self) -> Result<(), TargetError> {
        held(match self.read {
            Read::Get => self.send(Request::IsHeld).await?,
            Read::RefusedTake => !self.send(Request::SetIfAbsent).await?,
        })
    }

    async fn release(&mut self) -> Result<(), TargetError> {
        held(self.send(Request::Remove).await?)
    }
}
