//! Prometheus metrics. No label ever carries the name of a lock.

mod connections;
mod http;
mod node;
mod process;
mod tls;

use std::sync::Arc;

use holdfast_service::ServiceMetrics;
use holdfast_service::node::NodeStatus;
use holdfast_service::redis::upstream::UpstreamMetrics;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::registry::Registry;

pub(crate) use self::connections::{CloseReason, ConnectionMetrics};
pub(crate) use self::http::{HttpMetrics, RouteMetrics};
use self::node::NodeMetrics;
use self::process::ProcessMetrics;
pub(crate) use self::tls::TlsMetrics;
use crate::process::{Process, Stalls};

/// The content type of the output of [`encode`].
pub(crate) const CONTENT_TYPE: &str = prometheus_text::CONTENT_TYPE;

/// The sources of one scrape.
pub(crate) struct Scrape<'a> {
    pub(crate) status: NodeStatus,
    pub(crate) service: ServiceMetrics,
    pub(crate) upstream: UpstreamMetrics,
    pub(crate) version: &'a str,
    pub(crate) http: &'a Arc<HttpMetrics>,
    pub(crate) tls: &'a Arc<TlsMetrics>,
    /// The number and total duration of process stalls.
    pub(crate) stalls: Stalls,
    /// Each possible warning, and whether it is active.
    pub(crate) warnings: Vec<(&'static str, bool)>,
}

/// Encodes all metrics of a node in the Prometheus text format.
pub(crate) fn encode(numbers: Scrape<'_>) -> String {
    let Scrape { status, service, upstream, version, http, tls, stalls, warnings } = numbers;
    let mut registry = Registry::default();
    registry.register_collector(Box::new(NodeMetrics { status, version: version.into(), stalls, warnings }));
    service.register(&mut registry);
    registry.register_collector(Box::new(upstream));
    registry.register_collector(Box::new(http.clone()));
    registry.register_collector(Box::new(tls.clone()));
    registry.register_collector(Box::new(ProcessMetrics(Process::sample())));
    let mut text = String::new();
    prometheus_text::encode(&mut text, &registry).expect("writing to a string does not fail");
    text
}
