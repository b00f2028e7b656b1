//! Prometheus metrics. No label ever carries the name of a lock.

mod access;
mod backups;
mod http;
mod locks;
mod node;
mod out;
mod process;
mod tls;

use std::sync::Arc;

use holdfast_replica::apply::PrefixMetrics;
use holdfast_replica::requests::NodeStatus;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::registry::Registry;

pub(crate) use self::access::{AccessMetrics, CALLER_SERIES_MAX, Refusals};
use self::backups::BackupMetrics;
pub(crate) use self::http::{CloseReason, HttpMetrics, RouteMetrics};
pub(crate) use self::locks::LockMetrics;
use self::locks::LockScrape;
use self::node::NodeMetrics;
use self::process::ProcessMetrics;
pub(crate) use self::tls::TlsMetrics;
use crate::backups::BackupStats;
use crate::process::{Process, Stalls};

/// The content type of the output of [`encode`].
pub(crate) const CONTENT_TYPE: &str = prometheus_text::CONTENT_TYPE;

/// The sources of one scrape.
pub(crate) struct Scrape<'a> {
    pub(crate) status: NodeStatus,
    pub(crate) access: AccessMetrics,
    pub(crate) version: &'a str,
    /// Of the whole cluster.
    pub(crate) groups: Vec<PrefixMetrics>,
    /// Of this node's own calls.
    pub(crate) locks: &'a Arc<LockMetrics>,
    pub(crate) backups: &'a Arc<BackupStats>,
    pub(crate) http: &'a Arc<HttpMetrics>,
    pub(crate) tls: &'a Arc<TlsMetrics>,
    /// The number and total duration of process stalls.
    pub(crate) stalls: Stalls,
    /// Each possible warning, and whether it is active.
    pub(crate) warnings: Vec<(&'static str, bool)>,
}

/// Encodes all metrics of a node in the Prometheus text format.
pub(crate) fn encode(numbers: Scrape<'_>) -> String {
    let Scrape { status, access, version, groups, locks, backups, http, tls, stalls, warnings } = numbers;
    let mut registry = Registry::default();
    registry.register_collector(Box::new(NodeMetrics { status, version: version.into(), stalls, warnings }));
    registry.register_collector(Box::new(LockScrape { calls: locks.clone(), groups }));
    registry.register_collector(Box::new(BackupMetrics(backups.clone())));
    registry.register_collector(Box::new(http.clone()));
    registry.register_collector(Box::new(tls.clone()));
    registry.register_collector(Box::new(access));
    registry.register_collector(Box::new(ProcessMetrics(Process::sample())));
    let mut text = String::new();
    prometheus_text::encode(&mut text, &registry).expect("writing to a string does not fail");
    text
}
