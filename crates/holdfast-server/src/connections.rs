//! Client connections: the accept loop, its limits, and the HTTP protocol on each stream.

mod acceptor;
mod connection;
mod driver;
mod handshake;
mod handshake_threads;
mod limits;
mod long_calls;
mod parked;
mod probe;
mod registry;
mod rewind;
mod wake_filter;

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;

use self::acceptor::Acceptor;
pub(crate) use self::connection::{BUFFERED_BODY_BYTES_MAX, Connection};
pub(crate) use self::driver::{ConnectionDriver, stop_requested};
use self::limits::ConnectionLimits;
pub(crate) use self::long_calls::LongCalls;
pub(crate) use self::probe::{AcceptLoopProbe, ProbeResponder};
use self::registry::ConnectionRegistry;
pub(crate) use self::wake_filter::next_frame;
use crate::listen::ClientListeners;
use crate::metrics::{CloseReason, HttpMetrics};

/// How often idle connections are closed and the limits of the process are read.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);
/// How many idle connections one sweep closes when the process is out of file descriptors.
const EVICTION_BATCH: usize = 16;
/// How long requests in flight may take when the node stops.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// What the accept loop needs to serve clients.
pub(crate) struct Connections {
    pub(crate) driver: ConnectionDriver,
    pub(crate) metrics: Arc<HttpMetrics>,
    pub(crate) long_calls: Arc<LongCalls>,
    pub(crate) idle_timeout: Duration,
}

impl Connections {
    /// Serves clients until `stop` turns true, then drains the requests in flight.
    pub(crate) async fn run(
        self: Arc<Self>,
        listeners: ClientListeners,
        mut probes: ProbeResponder,
        mut stop: watch::Receiver<bool>,
    ) {
        let mut tasks = JoinSet::new();
        let mut acceptor = Acceptor::new(listeners);
        let registry = ConnectionRegistry::new(self.idle_timeout);
        let mut sweep = tokio::time::interval(SWEEP_INTERVAL);
        self.update_limits().await;
        let mut follow_limits = pin!(self.follow_limits());
        loop {
            tokio::select! {
                biased;
                () = stop_requested(&mut stop) => break,
                () = probes.answer_next() => {}
                never = &mut follow_limits => match never {},
                Some(ended) = tasks.join_next() => log_panic(ended),
                _ = sweep.tick() => {
                    registry.close_invalid();
                    self.metrics.count_closed(CloseReason::Idle, registry.close_idle(SWEEP_INTERVAL));
                    let batch = if acceptor.is_out_of_descriptors() { EVICTION_BATCH } else { 0 };
                    self.metrics.count_closed(CloseReason::Limit, registry.evict(batch.max(self.excess(&tasks))));
                }
                // One connection over the limit is accepted. An idle one is then closed for it.
                stream = acceptor.next(), if self.excess(&tasks) == 0 => {
                    let connection = Arc::new(Connection::of(&stream));
                    let (this, mut stop) = (self.clone(), stop.clone());
                    registry.register(connection.clone(), |registration| tasks.spawn(async move {
                        let _open = (registration, this.metrics.connected());
                        if let Err(error) = this.driver.serve(stream, &connection, &mut stop).await {
                            tracing::debug!(%error, "a connection ended with an error");
                            this.metrics.count_closed(CloseReason::Malformed, error.is_parse().into());
                        }
                    }));
                    self.metrics.count_closed(CloseReason::Limit, registry.evict(self.excess(&tasks)));
                }
            }
        }
        drop(acceptor);
        drain(tasks).await;
    }

    /// How many connections are open above the limit.
    fn excess(&self, tasks: &JoinSet<()>) -> usize {
        let (_, max) = self.metrics.connections();
        tasks.len().saturating_sub(usize::try_from(max).unwrap_or(usize::MAX))
    }

    /// An operator can change the limits of a running process.
    async fn follow_limits(&self) -> Infallible {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            self.update_limits().await;
        }
    }

    async fn update_limits(&self) {
        let tls = self.driver.transport.mode();
        if let Ok(limits) = tokio::task::spawn_blocking(move || ConnectionLimits::now(tls)).await {
            self.metrics.set_connections_max(limits.connections);
            self.long_calls.set_max(limits.long_calls);
        }
    }
}

async fn drain(mut tasks: JoinSet<()>) {
    let drained = async {
        while let Some(ended) = tasks.join_next().await {
            log_panic(ended);
        }
    };
    if tokio::time::timeout(DRAIN_TIMEOUT, drained).await.is_err() {
        tracing::warn!(connections = tasks.len(), "closing connections that did not drain in time");
    }
}

fn log_panic(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended
        && error.is_panic()
    {
        tracing::error!(%error, "the task of a connection panicked");
    }
}
