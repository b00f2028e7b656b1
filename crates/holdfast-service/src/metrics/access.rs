//! Metrics of access control.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use holdfast_api::ErrorCode;
use holdfast_core::Usage;
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::writer::MetricWriter;

/// The maximum number of per-caller series in one metric.
pub(crate) const CALLER_SERIES_MAX: usize = 1_000;
/// The label of callers beyond that limit. No section of an access policy can have this name.
const OTHERS: &str = "(others)";

/// Counts calls by caller and error code.
#[derive(Debug, Default)]
pub(crate) struct CallerCounter(Mutex<BTreeMap<(String, &'static str), u64>>);

impl CallerCounter {
    pub(crate) fn count(&self, caller: &str, code: ErrorCode) {
        let mut counts = self.0.lock();
        let mut key = (caller.to_owned(), code.as_str());
        if counts.len() >= CALLER_SERIES_MAX && !counts.contains_key(&key) {
            key.0 = OTHERS.into();
        }
        *counts.entry(key).or_default() += 1;
    }

    fn encode(&self, out: &mut MetricWriter<'_>, name: &str, help: &str) -> fmt::Result {
        let counts = self.0.lock().clone();
        out.counters(
            name,
            help,
            counts
                .iter()
                .map(|((caller, code), count)| ([("caller", caller.as_str()), ("code", *code)], *count)),
        )
    }
}

/// The refusals of a node since its start.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    pub(crate) refused: CallerCounter,
    pub(crate) would_refuse: CallerCounter,
}

/// The keys of one issuer of identity tokens.
#[derive(Debug)]
pub(crate) struct IssuerStatus {
    pub(crate) name: String,
    /// The number of keys, or `None` before the first load.
    pub(crate) keys: Option<usize>,
    pub(crate) has_failed: bool,
}

/// The values of one scrape.
#[derive(Debug, Default)]
pub(crate) struct AccessMetrics {
    pub(crate) revision: u64,
    pub(crate) is_enforced: bool,
    pub(crate) audit_dropped: u64,
    pub(crate) refusals: Arc<Refusals>,
    pub(crate) usage: Vec<(String, Usage)>,
    pub(crate) issuers: Vec<IssuerStatus>,
}

impl Collector for AccessMetrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = MetricWriter(encoder);
        out.gauge(
            "holdfast_access_revision",
            "Revision of the access policy at this node; 0 before the first.",
            self.revision,
        )?;
        out.gauge(
            "holdfast_access_enforced",
            "1 while an access policy is enforced.",
            u64::from(self.is_enforced),
        )?;
        out.counter(
            "holdfast_audit_lines_dropped",
            "Audit lines that were not written.",
            self.audit_dropped,
        )?;
        self.refusals.refused.encode(
            &mut out,
            "holdfast_access_refused",
            "Requests rejected by access control.",
        )?;
        let help = "Requests that were allowed only because the access policy is not enforced.";
        self.refusals.would_refuse.encode(&mut out, "holdfast_access_would_refuse", help)?;
        let by_issuer = |value: fn(&IssuerStatus) -> u64| {
            self.issuers.iter().map(move |issuer| ([("issuer", issuer.name.as_str())], value(issuer)))
        };
        let help = "Public keys that this node has loaded for each identity token issuer.";
        out.gauges("holdfast_issuer_keys", help, by_issuer(|issuer| issuer.keys.unwrap_or(0) as u64))?;
        let help = "1 while this node cannot load the keys of an issuer.";
        out.gauges("holdfast_issuer_unreachable", help, by_issuer(|issuer| issuer.has_failed.into()))?;
        let series = self.usage.iter().flat_map(|(caller, Usage { holds, waits, sessions, key_bytes })| {
            [("holds", holds), ("waits", waits), ("sessions", sessions), ("key_bytes", key_bytes)]
                .map(|(which, used)| ([("caller", caller.as_str()), ("which", which)], *used))
        });
        out.gauges(
            "holdfast_caller_usage",
            "Holds, waits, sessions and Redis key bytes used by each caller in the cluster.",
            series,
        )
    }
}
