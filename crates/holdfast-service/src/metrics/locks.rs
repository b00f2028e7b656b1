//! Metrics of locks by name prefix: the replica's counts for the cluster, and this node's counts of its own calls.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use holdfast_api::ErrorCode;
use holdfast_core::{Cause, Progress};
use holdfast_replica::apply::{MetricPrefixes, PrefixMetrics};
use holdfast_replica::runtime::histogram::{Histogram, Scale};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::writer::{Labels, MetricWriter};

/// Bucket bounds for the remaining lease, in thousandths of the TTL.
const MARGINS: [u64; 10] = [10, 50, 100, 200, 300, 400, 500, 600, 700, 800];
/// The number of acquire outcomes: granted, client disconnected, and one per error code.
const OUTCOMES: usize = ErrorCode::ALL.len() + 2;
const GRANTED: usize = 0;
const HUNG_UP: usize = 1;
/// The outcomes that are exported even while their count is zero.
const ALWAYS_EXPORTED: [usize; 4] =
    [GRANTED, HUNG_UP, of_code(ErrorCode::Held), of_code(ErrorCode::WaitTimeout)];

const fn of_code(code: ErrorCode) -> usize {
    code as usize + 2
}

/// The outcomes of this node's own calls.
#[derive(Debug)]
pub(crate) struct LockMetrics {
    groups: Arc<MetricPrefixes>,
    /// In the order of the groups.
    calls: Vec<CallMetrics>,
}

#[derive(Debug)]
struct CallMetrics {
    acquires: Arc<[AtomicU64; OUTCOMES]>,
    margin: Histogram<{ MARGINS.len() }>,
}

impl LockMetrics {
    pub(crate) fn new(groups: Arc<MetricPrefixes>) -> Self {
        let none = || CallMetrics {
            acquires: Arc::new(std::array::from_fn(|_| AtomicU64::new(0))),
            margin: Histogram::new(Scale::Thousandths, &MARGINS),
        };
        let calls = groups.names().map(|_| none()).collect();
        Self { groups, calls }
    }

    fn of(&self, lock: &str) -> &CallMetrics {
        &self.calls[self.groups.of(lock)]
    }

    pub(crate) fn begin_acquire(&self, lock: &str) -> AcquireCounter {
        AcquireCounter { acquires: self.of(lock).acquires.clone(), outcome: HUNG_UP }
    }

    /// Counts a renewal. `margin` is the remaining lease in thousandths of the TTL, if known.
    pub(crate) fn renewed(&self, lock: &str, margin: Option<u64>) {
        margin.iter().for_each(|margin| self.of(lock).margin.count(*margin));
    }

    fn named(&self) -> impl Iterator<Item = (&str, &CallMetrics)> {
        self.groups.names().zip(&self.calls)
    }
}

/// An acquire in flight. If it is dropped without a response, the client has disconnected.
#[derive(Debug)]
pub(crate) struct AcquireCounter {
    acquires: Arc<[AtomicU64; OUTCOMES]>,
    outcome: usize,
}

impl AcquireCounter {
    /// Records the outcome. `None` means that the lock was granted.
    pub(crate) fn record_response(mut self, code: Option<ErrorCode>) {
        self.outcome = code.map_or(GRANTED, of_code);
    }
}

impl Drop for AcquireCounter {
    fn drop(&mut self) {
        self.acquires[self.outcome].fetch_add(1, Ordering::Relaxed);
    }
}

/// The values of one scrape.
#[derive(Debug)]
pub(crate) struct LockScrape {
    pub(crate) calls: Arc<LockMetrics>,
    pub(crate) groups: Vec<PrefixMetrics>,
    /// In the order of the groups. Empty while the node catches up.
    pub(crate) progress: Arc<Vec<Progress>>,
}

impl LockScrape {
    fn encode_progress(&self, out: &mut MetricWriter<'_>) -> fmt::Result {
        let each = || self.calls.groups.names().map(|name| [("group", name)]).zip(self.progress.iter());
        let seconds = |ms: u64| ms as f64 / 1e3;
        let waits = each().map(|(labels, group)| (labels, seconds(group.longest_wait_ms)));
        let help = "The longest current wait in a queue or at a Redis port, excluding waiters on standby.";
        out.gauges("holdfast_lock_longest_wait_seconds", help, waits)?;
        let stalls = each().map(|(labels, group)| (labels, seconds(group.no_progress_ms)));
        let help = "The longest time that clients have been trying to acquire a lock without a new grant.";
        out.gauges("holdfast_lock_no_progress_seconds", help, stalls)?;
        let overdue = each().map(|(labels, group)| (labels, group.overdue));
        out.gauges("holdfast_lock_overdue_holds", "Holds whose renewal is overdue.", overdue)?;
        let waiters = each().map(|(labels, group)| (labels, group.redis_waiters));
        out.gauges("holdfast_lock_redis_waiters", "Redis clients waiting for a lock, cluster-wide.", waiters)
    }
}

impl Collector for LockScrape {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = MetricWriter(encoder);
        self.encode_progress(&mut out)?;
        let each = || self.groups.iter().map(|group| ([("group", &*group.group)], group));
        let held = each().map(|(labels, group)| (labels, group.held.clone()));
        out.histograms(
            "holdfast_lock_held_seconds",
            "Duration of the cluster's holds, from grant to end.",
            held,
        )?;
        let waited = each().map(|(labels, group)| (labels, group.waited.clone()));
        let help = "Time that waiters spent in the queue before being granted the lock, cluster-wide.";
        out.histograms("holdfast_lock_waited_seconds", help, waited)?;
        let endings = self.groups.iter().flat_map(|group| by_cause(&group.group, &group.endings));
        out.counters("holdfast_lock_endings", "Holds in the cluster that have ended, by cause.", endings)?;
        let left = self.groups.iter().flat_map(|group| by_cause(&group.group, &group.left));
        let help = "Waits in the cluster that have ended without a grant, by cause.";
        out.counters("holdfast_lock_left", help, left)?;
        let holders = each().map(|(labels, group)| (labels, group.holders));
        out.gauges("holdfast_lock_holders", "Current holds in the cluster.", holders)?;
        let waiters = each().map(|(labels, group)| (labels, group.waiters));
        let help = "Waiters in the queues of the cluster; a request for multiple locks counts in each queue.";
        out.gauges("holdfast_lock_queue_length", help, waiters)?;
        let completed =
            each().filter_map(|(labels, group)| Some((labels, group.last_completed_ms? as f64 / 1e3)));
        let help = "When a `once` job last completed a run, in Unix time. Absent until the node knows of such a run.";
        out.gauges("holdfast_last_run_completed_timestamp_seconds", help, completed)?;
        let acquires = self.calls.named().flat_map(|(group, calls)| by_outcome(group, calls));
        let help = "Acquires at this node, by outcome: granted, hung_up, or an error code.";
        out.counters("holdfast_lock_acquires", help, acquires)?;
        let margins = self.calls.named().map(|(group, calls)| ([("group", group)], calls.margin.read()));
        let help = "Remaining lease at each successful renewal through this node, as a fraction of the TTL.";
        out.histograms("holdfast_lock_renew_margin_ratio", help, margins)
    }
}

fn by_cause<'a>(group: &'a str, counts: &[(Cause, u64)]) -> impl Iterator<Item = (Labels<'a, 2>, u64)> {
    counts.iter().map(move |(cause, count)| ([("group", group), ("cause", cause.as_str())], *count))
}

fn by_outcome<'a>(group: &'a str, calls: &CallMetrics) -> impl Iterator<Item = (Labels<'a, 2>, u64)> {
    let errors = ErrorCode::ALL.map(|code| (of_code(code), code.as_str()));
    [(GRANTED, "granted"), (HUNG_UP, "hung_up")].into_iter().chain(errors).filter_map(move |(at, outcome)| {
        let count = calls.acquires[at].load(Ordering::Relaxed);
        (count > 0 || ALWAYS_EXPORTED.contains(&at))
            .then_some(([("group", group), ("outcome", outcome)], count))
    })
}

#[cfg(test)]
mod tests {
    use holdfast_replica::runtime::histogram::Distribution;

    use super::*;

    fn text_of(metrics: LockMetrics, groups: Vec<PrefixMetrics>) -> String {
        let mut registry = prometheus_client::registry::Registry::default();
        registry.register_collector(Box::new(LockScrape {
            calls: Arc::new(metrics),
            groups,
            progress: Arc::default(),
        }));
        let mut text = String::new();
        prometheus_client::encoding::prometheus_text::encode(&mut text, &registry).unwrap();
        text
    }

    fn metrics() -> LockMetrics {
        LockMetrics::new(Arc::new(MetricPrefixes::new(["jobs/", "a \"b\""]).unwrap()))
    }

    #[test]
    fn every_outcome_of_an_acquire_is_counted_by_group() {
        let metrics = metrics();
        metrics.begin_acquire("jobs/1").record_response(None);
        metrics.begin_acquire("jobs/2").record_response(Some(ErrorCode::TooLarge));
        drop(metrics.begin_acquire("a \"b\"!"));
        for code in ErrorCode::ALL {
            metrics.begin_acquire("else").record_response(Some(code));
        }
        let text = text_of(metrics, Vec::new());
        for line in [
            "holdfast_lock_acquires_total{group=\"jobs/\",outcome=\"granted\"} 1\n",
            "holdfast_lock_acquires_total{group=\"jobs/\",outcome=\"held\"} 0\n",
            "holdfast_lock_acquires_total{group=\"jobs/\",outcome=\"too_large\"} 1\n",
            "holdfast_lock_acquires_total{group=\"a \\\"b\\\"\",outcome=\"hung_up\"} 1\n",
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
        for code in ErrorCode::ALL {
            let line = format!("{{group=\"other\",outcome=\"{}\"}} 1\n", code.as_str());
            assert!(text.contains(&line), "{line}\n{text}");
        }
    }

    #[test]
    fn the_renewal_margin_is_recorded_as_a_fraction_of_the_ttl() {
        let metrics = metrics();
        metrics.renewed("jobs/1", Some(666));
        metrics.renewed("jobs/1", Some(40));
        metrics.renewed("jobs/1", None);
        let text = text_of(metrics, Vec::new());
        for line in [
            "holdfast_lock_renew_margin_ratio_bucket{group=\"jobs/\",le=\"0.05\"} 1\n",
            "holdfast_lock_renew_margin_ratio_bucket{group=\"jobs/\",le=\"0.7\"} 2\n",
            "holdfast_lock_renew_margin_ratio_sum{group=\"jobs/\"} 0.706\n",
            "holdfast_lock_renew_margin_ratio_count{group=\"jobs/\"} 2\n",
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
    }

    #[test]
    fn cluster_wide_lock_metrics_are_exported_by_group() {
        let group = PrefixMetrics {
            group: "jobs/".into(),
            endings: vec![(Cause::Expired, 3)],
            left: vec![(Cause::WaitTimeout, 4)],
            held: Distribution { buckets: vec![(1.0, 2), (f64::INFINITY, 1)], sum: 7.5 },
            holders: 5,
            waiters: 6,
            ..PrefixMetrics::default()
        };
        let text = text_of(metrics(), vec![group]);
        for line in [
            "holdfast_lock_endings_total{group=\"jobs/\",cause=\"expired\"} 3\n",
            "holdfast_lock_left_total{group=\"jobs/\",cause=\"wait_timeout\"} 4\n",
            "holdfast_lock_held_seconds_sum{group=\"jobs/\"} 7.5\n",
            "holdfast_lock_held_seconds_count{group=\"jobs/\"} 3\n",
            "holdfast_lock_holders{group=\"jobs/\"} 5\n",
            "holdfast_lock_queue_length{group=\"jobs/\"} 6\n",
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
    }
}
