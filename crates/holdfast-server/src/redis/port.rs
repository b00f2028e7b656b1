//! State shared by all connections to the Redis port and the Sentinel port.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, Instant};

use holdfast_service::redis::RedisService;
use holdfast_service::redis::upstream::Upstream;
use holdfast_tls::TlsMode;
use tokio::sync::watch;
use tokio::time::timeout;

use super::clients::Clients;
use crate::listener::{Connection, InFlight, Waiting, WaitingConnections};

/// How long a node that shuts down waits for its Redis clients to release their locks.
pub(crate) const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);
/// The first part of [`RELEASE_TIMEOUT`], during which clients and load balancers can move away on their own.
const NOTICE: Duration = Duration::from_secs(1);

/// The protocol of both ports.
#[derive(Debug)]
pub(crate) struct RedisPort {
    pub(super) upstream: Arc<Upstream>,
    pub(super) redis: Arc<RedisService>,
    pub(super) tls: Option<TlsMode>,
    pub(super) clients: Arc<Clients>,
    pub(super) started: Instant,
    /// The memory of the large script calls of all connections.
    pub(super) large_script_bytes: AtomicUsize,
    /// Turns true when idle connections must close. Each connection of the Redis port has a receiver.
    pub(super) draining: watch::Sender<bool>,
    /// The node's connections that are never closed for being idle, of any protocol.
    waiting: Arc<WaitingConnections>,
    /// The subset of `waiting` that belongs to these two ports.
    established: Arc<WaitingConnections>,
}

/// Keeps a connection open however long it is idle, as Redis clients expect.
#[derive(Debug)]
pub(super) struct Established {
    _busy: InFlight,
    _counted: Waiting,
}

impl RedisPort {
    pub(crate) fn new(
        redis: Arc<RedisService>,
        upstream: Arc<Upstream>,
        tls: Option<TlsMode>,
        waiting: Arc<WaitingConnections>,
    ) -> Self {
        upstream.guard_absent_keys(&redis);
        let clients = Arc::new(Clients::of_node(redis.node_id()));
        let listed = clients.clone();
        redis.list_connections_with(move || listed.all().iter().map(|entry| entry.summary()).collect());
        Self {
            clients,
            redis,
            upstream,
            tls,
            started: Instant::now(),
            large_script_bytes: AtomicUsize::new(0),
            draining: watch::Sender::new(false),
            waiting,
            established: Arc::default(),
        }
    }

    /// Sends clients to other nodes, calls `stop_accepting`, and closes each connection once it is idle.
    pub(crate) async fn drain(&self, stop_accepting: impl FnOnce()) {
        let drained = async {
            self.redis.announce_shutdown().await;
            let _ = timeout(NOTICE, self.draining.closed()).await;
            stop_accepting();
            self.draining.send_replace(true);
            self.draining.closed().await;
        };
        if !self.draining.is_closed() && timeout(RELEASE_TIMEOUT, drained).await.is_err() {
            tracing::info!(
                "some Redis clients are still busy or hold locks: they must reconnect to another node"
            );
        }
        self.draining.send_replace(true);
    }

    /// Whether this node should receive client traffic.
    pub(super) async fn is_serving(&self) -> bool {
        self.redis.is_serving().await && !self.upstream.serves_nothing()
    }

    /// The connection limit. A quarter of the long-lived connections is reserved for HTTP waiters.
    pub(super) fn connections_max(&self) -> usize {
        let descriptors = self.waiting.max() - self.waiting.max() / 4;
        // Each client may need a second file descriptor, for its connection to the old Redis.
        if self.upstream.is_configured() { descriptors / 2 } else { descriptors }
    }

    /// Marks a connection as long-lived. Returns `None` at the connection limit.
    pub(super) fn establish(&self, connection: &Arc<Connection>) -> Option<Established> {
        self.established.set_max(self.connections_max());
        let established = Established { _counted: self.established.begin()?, _busy: connection.begin() };
        connection.begin_wait(&self.waiting).then_some(established)
    }
}
