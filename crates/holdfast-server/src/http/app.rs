//! The state that all requests of a node share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::extract::State;
use axum::http::request::Parts;
use holdfast_api::latest::ErrorCode;
use holdfast_replica::network::PeerStats;
use holdfast_replica::start::NodeReplica;
use holdfast_tls::TlsMode;
use tokio::sync::Semaphore;

use super::call::Call;
use super::cors::{self, PageOrigin};
use super::error::{ApiError, ApiResult};
use super::origin::PageHosts;
use super::request_id::RequestIds;
use super::request_log::RequestLog;
use crate::access::{AccessControl, AuditLog};
use crate::backups::BackupStats;
use crate::connections::{Connection, LongCalls};
use crate::health::HealthMonitor;
use crate::metrics::{CloseReason, HttpMetrics, LockMetrics, Refusals};
use crate::overview::Overview;
use crate::tls::Transport;
use crate::traces::Traces;

/// How many threads may read the data folder for requests. A hung disk must leave threads for `/metrics` and `/readyz`.
const DISK_READERS_MAX: usize = 16;

/// The extractor of [`App`].
pub(crate) type AppState = State<Arc<App>>;

/// The state of the router.
#[derive(Debug)]
pub(crate) struct App {
    pub(crate) replica: NodeReplica,
    pub(crate) version: &'static str,
    pub(crate) health: HealthMonitor,
    pub(crate) access: AccessControl,
    pub(crate) refusals: Arc<Refusals>,
    pub(crate) transport: Arc<Transport>,
    pub(crate) overview: Overview,
    pub(crate) metrics: Arc<HttpMetrics>,
    pub(crate) lock_metrics: Arc<LockMetrics>,
    pub(crate) backups: Arc<BackupStats>,
    pub(crate) long_calls: Arc<LongCalls>,
    /// None if no collector is configured.
    pub(crate) traces: Option<Traces>,
    pub(super) request_ids: RequestIds,
    pub(super) page_hosts: PageHosts,
    pub(super) log: RequestLog,
    /// Admits one search for the locks of a token at a time, because each hashes every lock's name.
    pub(crate) token_searches: Arc<Semaphore>,
    peer_stats: Arc<PeerStats>,
    disk_readers: Arc<Semaphore>,
    is_closing: AtomicBool,
}

impl App {
    pub(crate) fn new(
        replica: NodeReplica,
        version: &'static str,
        transport: Arc<Transport>,
        page_hosts: PageHosts,
        log: RequestLog,
        audit: AuditLog,
        traces: Option<Traces>,
    ) -> Self {
        Self {
            access: AccessControl::new(replica.clone(), transport.mode(), audit),
            refusals: Arc::default(),
            lock_metrics: Arc::new(LockMetrics::new(replica.metric_prefixes().clone())),
            peer_stats: replica.status().peer_stats,
            replica,
            transport,
            version,
            health: HealthMonitor::default(),
            overview: Overview::default(),
            metrics: Arc::default(),
            backups: Arc::default(),
            long_calls: Arc::default(),
            traces,
            // Request ids must differ between starts, but they are not secret.
            request_ids: RequestIds::new(getrandom::u32().unwrap_or_else(|_| std::process::id())),
            page_hosts,
            log,
            token_searches: Arc::new(Semaphore::new(1)),
            disk_readers: Arc::new(Semaphore::new(DISK_READERS_MAX)),
            is_closing: AtomicBool::new(false),
        }
    }

    /// The origins under which the browser that sent this request reaches the members.
    pub(crate) fn page_origins(&self, head: &Parts) -> Vec<PageOrigin> {
        match &self.page_hosts.page_urls[..] {
            [] => cors::origins_for(head, self.overview.cluster.borrow().client_urls()),
            urls => cors::origins_for(head, urls.iter().map(String::as_str)),
        }
    }

    /// Marks the node as shutting down, which makes it not ready.
    pub(crate) fn close(&self) {
        self.is_closing.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing.load(Ordering::Relaxed)
    }

    /// Refuses a plain request under `tls = "only"`.
    pub(super) fn require_tls(&self, connection: &Connection) -> ApiResult<()> {
        if self.transport.mode() != Some(TlsMode::Only) || connection.is_tls() || connection.is_health_port {
            return Ok(());
        }
        connection.must_close.set(true);
        let detail = "This port speaks only TLS, and the request came as plain HTTP. Use https:// and a certificate folder \
                      (--certs), or at least the cluster's ca.crt.";
        Err(ApiError::new(ErrorCode::TlsRequired, detail))
    }

    /// Under `tls = "both"`, lists the sender of a request that `tls = "only"` would refuse.
    pub(super) fn record_if_plain(&self, call: &Call) {
        let connection = &call.connection;
        if self.transport.mode() == Some(TlsMode::Both)
            && !connection.is_tls()
            && !connection.is_health_port
            && let Some(peer) = connection.peer
        {
            let caller = self.access.current().rules.identify(call.credentials()).name().map(str::to_owned);
            self.peer_stats.plain_callers.record(peer.ip(), caller);
        }
    }

    /// Admits a call that waits for a lock or for events, unless too many connections do that already.
    pub(crate) fn begin_long_call(&self, call: &Call) -> ApiResult<()> {
        if call.connection.begin_long_call(&self.long_calls) {
            return Ok(());
        }
        self.metrics.count_closed(CloseReason::Limit, 1);
        let detail = format!(
            "This node has {} connections whose clients wait, and no room for more of them. Ask another node.",
            self.long_calls.max()
        );
        Err(ApiError::new(ErrorCode::NoLeader, detail))
    }

    /// Runs a blocking read of the data folder on another thread.
    pub(crate) async fn read_disk<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> ApiResult<T> {
        let permit = self.disk_readers.clone().acquire_owned().await;
        let reader = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            read()
        });
        Ok(reader.await?)
    }
}
