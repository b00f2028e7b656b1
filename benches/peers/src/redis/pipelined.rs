//! One server, with several commands in each write.

use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::{LockClient, Settings, Target, TargetError};

use super::master::{Master, Request, value};

/// The number of locks in each acquire or release pipeline.
pub(crate) const PIPELINE_LEN: usize = 16;

/// The server with these URLs. Each client uses one of them.
#[derive(Clone, Debug)]
pub(crate) struct Pipelined(pub(crate) Arc<[String]>);

impl Target for Pipelined {
    type Client = PipelinedClient;

    fn name(&self) -> &str {
        "redis-pipelined"
    }

    async fn connect(&self, settings: Settings) -> Result<PipelinedClient, TargetError> {
        let master = Master::connect(&self.0[settings.number % self.0.len()]).await?;
        Ok(PipelinedClient { master, ttl: settings.ttl, names: Vec::new(), value: String::new() })
    }
}

#[derive(Debug)]
pub(crate) struct PipelinedClient {
    master: Master,
    ttl: Duration,
    /// The locks that were acquired last.
    names: Vec<String>,
    value: String,
}

impl PipelinedClient {
    async fn send(&mut self, request: Request) -> Result<(), TargetError> {
        super::held(self.master.send_pipeline(request, &self.names, &self.value, self.ttl).await?)
    }
}

impl LockClient for PipelinedClient {
    async fn acquire(&mut self, name: &str, _wait: Duration) -> Result<(), TargetError> {
        self.names = (0..PIPELINE_LEN).map(|number| format!("{name}.{number}")).collect();
        self.value = value();
        self.send(Request::SetIfAbsent).await
    }

    async fn renew(&mut self) -> Result<(), TargetError> {
        self.send(Request::Extend).await
    }

    async fn read(&mut self) -> Result<(), TargetError> {
        self.send(Request::IsHeld).await
    }

    async fn release(&mut self) -> Result<(), TargetError> {
        self.send(Request::Remove).await
    }
}
