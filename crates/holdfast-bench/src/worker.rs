//! One client in its loop.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::counters::Counters;
use crate::pace::Pace;
use crate::plan::Workload;
use crate::target::{LockClient, Settings, Target, TargetError};

/// How long a client of the hot lock waits for its turn: longer than any measurement's queue.
const HOT_WAIT: Duration = Duration::from_secs(60);
/// The delay before a retry, to avoid flooding a system that is down.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);
/// The number of times that the `Mix` workload renews and reads each lock.
const MIX_ROUNDS: usize = 3;

/// One client, its connection and its part of the measurement.
pub(crate) struct Worker<T: Target> {
    target: Arc<T>,
    client: T::Client,
    settings: Settings,
    counters: Arc<Counters>,
    /// The prefix of all lock names.
    prefix: Arc<str>,
    /// The number of failures. It is part of the lock's name, so a lock in an unknown state is not reused.
    generation: u64,
}

impl<T: Target> Worker<T> {
    pub(crate) async fn connect(
        target: Arc<T>,
        settings: Settings,
        counters: Arc<Counters>,
        prefix: Arc<str>,
    ) -> Result<Self, TargetError> {
        let client = target.connect(settings.clone()).await?;
        Ok(Self { target, client, settings, counters, prefix, generation: 0 })
    }

    /// Runs until the measurement is over, reconnecting after each failure.
    pub(crate) async fn run(mut self, workload: Workload, mut pace: Pace) {
        while !self.counters.is_over() {
            match self.work(workload, &mut pace).await {
                Ok(()) => return,
                Err(error) => self.counters.failed(&error),
            }
            self.reconnect().await;
        }
    }

    /// Runs operations until the measurement is over or an operation fails.
    async fn work(&mut self, workload: Workload, pace: &mut Pace) -> Result<(), TargetError> {
        let name = match workload {
            Workload::Hot => format!("{}.hot", self.prefix),
            _ => format!("{}.{}.{}", self.prefix, self.settings.number, self.generation),
        };
        let holds_on = matches!(workload, Workload::Renew | Workload::Reads);
        if holds_on {
            // This acquire is not measured.
            self.client.acquire(&name, Duration::ZERO).await?;
        }
        while let Some(start) = pace.turn().await
            && !self.counters.is_over()
        {
            self.operation(workload, &name, start).await?;
        }
        if holds_on { self.client.release().await } else { Ok(()) }
    }

    async fn operation(&mut self, workload: Workload, name: &str, start: Instant) -> Result<(), TargetError> {
        match workload {
            Workload::Single | Workload::Pairs => {
                self.client.acquire(name, Duration::ZERO).await?;
                self.counters.record_latency(start.elapsed());
                self.client.release().await?;
            }
            Workload::Hot => {
                self.client.acquire(name, HOT_WAIT).await?;
                self.counters.record_latency(start.elapsed());
                // The hand-over is done; the release is part of the next one.
                self.counters.done(self.settings.number);
                return self.client.release().await;
            }
            Workload::Renew => {
                self.client.renew().await?;
                self.counters.record_latency(start.elapsed());
            }
            Workload::Reads => {
                self.client.read().await?;
                self.counters.record_latency(start.elapsed());
            }
            Workload::Mix => {
                self.client.acquire(name, Duration::ZERO).await?;
                self.counters.record_latency(start.elapsed());
                for _ in 0..MIX_ROUNDS {
                    self.client.renew().await?;
                    self.client.read().await?;
                }
                self.client.release().await?;
            }
        }
        self.counters.done(self.settings.number);
        Ok(())
    }

    /// Takes a new connection and a new lock, because the state of the old ones is unknown.
    async fn reconnect(&mut self) {
        self.generation += 1;
        tokio::time::sleep(PAUSE_AFTER_FAILURE).await;
        match self.target.connect(self.settings.clone()).await {
            Ok(client) => self.client = client,
            Err(error) => self.counters.failed(&error),
        }
    }
}
