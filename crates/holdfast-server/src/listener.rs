//! Client connections for any [`Protocol`]: sockets, the accept loop, limits, TLS, and the eviction of idle connections.

mod acceptor;
pub(crate) mod auxiliary;
mod connection;
mod handshake;
mod handshake_threads;
mod limits;
mod pacing;
mod port;
mod probe;
mod proxy;
mod queued_hello;
mod registry;
pub(crate) mod sockets;
#[cfg(test)]
mod tests;
mod waiting;

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use self::acceptor::Acceptor;
pub(crate) use self::acceptor::KEEPALIVE_TIME;
pub(crate) use self::connection::{Connection, Flag, InFlight, PortKind};
use self::limits::ConnectionLimits;
use self::pacing::Pacing;
pub(crate) use self::port::{ClientStream, Ended, Port, Protocol, stop_requested};
pub(crate) use self::probe::{AcceptLoopProbe, ProbeResponder};
use self::registry::ConnectionRegistry;
use self::sockets::ClientListeners;
pub(crate) use self::waiting::{Waiting, WaitingConnections};
use crate::metrics::{CloseReason, ConnectionMetrics};

/// How often idle connections are closed and the limits of the process are read.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);
/// At the connection limit, how often to check whether the handshakes in progress have ended.
const EVICTION_RETRY: Duration = Duration::from_millis(5);
/// How many idle connections one sweep closes when the process is out of file descriptors.
const EVICTION_BATCH: usize = 16;
/// How long requests in flight may take when the node stops.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// What the accept loop needs to serve clients.
pub(crate) struct Listener<P> {
    pub(crate) port: Port<P>,
    pub(crate) metrics: Arc<ConnectionMetrics>,
    pub(crate) waiting: Arc<WaitingConnections>,
    pub(crate) idle_timeout: Duration,
}

impl<P: Protocol> Listener<P> {
    /// Serves clients until `stop` turns true, then drains the requests in flight. A port from `ports_to_close`
    /// rejects new clients before that.
    pub(crate) async fn run(
        self: Arc<Self>,
        listeners: ClientListeners,
        mut probes: ProbeResponder,
        mut ports_to_close: mpsc::Receiver<PortKind>,
        mut stop: watch::Receiver<bool>,
    ) {
        let mut tasks = JoinSet::new();
        let http_pacing = Arc::<Pacing>::default();
        let redis_pacing = Arc::<Pacing>::default();
        let mut acceptor = Acceptor::new(listeners);
        let registry = ConnectionRegistry::new(self.idle_timeout);
        let mut sweep = tokio::time::interval(SWEEP_INTERVAL);
        self.update_limits().await;
        let mut follow_limits = pin!(self.follow_limits());
        loop {
            tokio::select! {
                biased;
                () = stop_requested(&mut stop) => break,
                Some(port) = ports_to_close.recv() => acceptor.close(port),
                () = probes.respond_to_next() => {}
                never = &mut follow_limits => match never {},
                Some(ended) = tasks.join_next() => log_panic(ended),
                _ = sweep.tick() => {
                    registry.check_certificates(&self.port.transport.expiring_clients);
                    self.metrics.count_closed(CloseReason::Idle, registry.close_idle(SWEEP_INTERVAL));
                    let batch = if acceptor.is_out_of_descriptors() { EVICTION_BATCH } else { 0 };
                    self.metrics.count_closed(CloseReason::Limit, registry.evict(batch.max(self.excess(&tasks))));
                }
                () = async { tokio::time::sleep(EVICTION_RETRY).await }, if registry.is_eviction_postponed() => {
                    self.metrics.count_closed(CloseReason::Limit, registry.evict(self.excess(&tasks)));
                }
                // Accept one connection over the limit, then evict another to make room.
                (stream, port) = acceptor.next(), if self.excess(&tasks) == 0 => {
                    let connection = Arc::new(Connection::of(&stream, port));
                    connection.is_handshaking.set(self.port.transport.tls.is_some());
                    let (this, mut stop) = (self.clone(), stop.clone());
                    let pacing = match port {
                        PortKind::Http | PortKind::Health => http_pacing.clone(),
                        PortKind::Redis | PortKind::Sentinel => redis_pacing.clone(),
                    };
                    registry.register(connection.clone(), |registration| tasks.spawn(async move {
                        let _open = (registration, this.metrics.connected());
                        if pacing.run(pin!(this.port.serve(stream, &connection, &mut stop))).await == Ended::Malformed {
                            this.metrics.count_closed(CloseReason::Malformed, 1);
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

    /// Refreshes the limits periodically, because an operator can change them while the process runs.
    async fn follow_limits(&self) -> Infallible {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            self.update_limits().await;
        }
    }

    async fn update_limits(&self) {
        let tls = self.port.transport.mode();
        if let Ok(limits) = tokio::task::spawn_blocking(move || ConnectionLimits::now(tls)).await {
            self.metrics.set_connections_max(limits.connections);
            self.waiting.set_max(limits.waiting);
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
        tracing::error!(%error, "a connection task panicked");
    }
}
