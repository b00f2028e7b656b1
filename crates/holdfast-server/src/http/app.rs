//! The state that all requests of a node share.

use std::sync::Arc;

use axum::extract::State;
use axum::http::request::Parts;
use holdfast_api::ErrorCode;
use holdfast_service::redis::upstream::Upstream;
use holdfast_service::{Service, ServiceError, ServiceResult};
use holdfast_tls::TlsMode;

use super::call::Call;
use super::cors::{self, PageOrigin};
use super::origin::PageHosts;
use super::request_id::RequestIds;
use super::request_log::RequestLog;
use crate::health::HealthMonitor;
use crate::listener::WaitingConnections;
use crate::metrics::{CloseReason, HttpMetrics};
use crate::tls::Transport;
use crate::traces::Traces;

/// The extractor of [`App`].
pub(crate) type AppState = State<Arc<App>>;

/// The state of the router.
#[derive(Debug)]
pub(crate) struct App {
    pub(crate) service: Arc<Service>,
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) version: &'static str,
    pub(crate) health: HealthMonitor,
    pub(crate) transport: Arc<Transport>,
    pub(crate) metrics: Arc<HttpMetrics>,
    pub(crate) waiting: Arc<WaitingConnections>,
    /// None if no collector is configured.
    pub(crate) traces: Option<Traces>,
    pub(super) request_ids: RequestIds,
    pub(super) page_hosts: PageHosts,
    pub(super) log: RequestLog,
}

impl App {
    pub(crate) fn new(
        service: Arc<Service>,
        upstream: Arc<Upstream>,
        version: &'static str,
        transport: Arc<Transport>,
        page_hosts: PageHosts,
        log: RequestLog,
        traces: Option<Traces>,
    ) -> Self {
        Self {
            service,
            upstream,
            transport,
            version,
            health: HealthMonitor::default(),
            metrics: Arc::default(),
            waiting: Arc::default(),
            traces,
            // Request ids must differ between starts, but they are not secret.
            request_ids: RequestIds::new(getrandom::u32().unwrap_or_else(|_| std::process::id())),
            page_hosts,
            log,
        }
    }

    /// The origins under which the browser that sent this request reaches the members.
    pub(crate) fn page_origins(&self, head: &Parts) -> Vec<PageOrigin> {
        match &self.page_hosts.page_urls[..] {
            [] => cors::origins_for(head, self.service.member_urls().iter().map(String::as_str)),
            urls => cors::origins_for(head, urls.iter().map(String::as_str)),
        }
    }

    /// Rejects a plaintext request under `tls = "only"`. Under `tls = "both"`, records its sender.
    pub(super) fn check_tls(&self, call: &Call) -> ServiceResult<()> {
        let connection = &call.connection.shared;
        match self.transport.mode().filter(|_| !connection.is_tls() && !connection.is_health_port()) {
            None => {}
            Some(TlsMode::Both) => self.service.record_plain_call(&call.context),
            Some(TlsMode::Only) => {
                call.connection.must_close.set(true);
                let detail = "This port requires TLS, but the request used plain HTTP. Use https:// with a certificate \
                              directory (--certs), or at least the cluster's ca.crt.";
                return Err(ServiceError::new(ErrorCode::TlsRequired, detail));
            }
        }
        Ok(())
    }

    /// Admits a request that may wait for a lock or for events. At the limit of waiting connections, rejects the request and
    /// closes its connection, which frees a descriptor for another client.
    pub(crate) fn begin_wait(&self, call: &Call) -> ServiceResult<()> {
        let has_room = call.connection.shared.begin_wait(&self.waiting);
        call.connection.must_close.set(!has_room);
        if has_room {
            return Ok(());
        }
        self.metrics.connections.count_closed(CloseReason::Limit, 1);
        let detail = format!(
            "This node has reached its limit of {} waiting connections. Try another node.",
            self.waiting.max()
        );
        Err(ServiceError::new(ErrorCode::NoLeader, detail))
    }
}
