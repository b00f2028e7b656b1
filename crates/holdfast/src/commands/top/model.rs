//! The state of the view: the last two samples, recent events and the selection.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use holdfast_api::{Cluster, LockEvent, LockSummary, Overview};

use super::metrics::{Fsyncs, Metrics, RedisPort};

/// Events that are kept.
const EVENTS_MAX: usize = 200;

/// One sample of the cluster.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    /// On the view's own clock.
    pub(super) at: Duration,
    /// The cluster's status, or the error.
    pub(super) cluster: Result<Cluster, String>,
    /// The metrics of the members that answered.
    pub(super) nodes: BTreeMap<u64, Metrics>,
    /// A node's counts and rankings over all locks, or the error.
    pub(super) overview: Result<Overview, String>,
    /// The order of its locks.
    pub(super) order: Order,
}

/// What the locks that are held are sorted by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Order {
    /// Longest held first.
    #[default]
    Held,
    /// Earliest expiry first.
    Left,
    /// By name.
    Name,
}

/// An event, as the view shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct EventRow {
    pub(super) seq: u64,
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) owner: String,
    pub(super) fence: Option<u64>,
}

/// A rate per second, if it is known.
pub(super) type Rate = Option<f64>;

/// The cluster's rates per second.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Totals {
    pub(super) grants: Rate,
    pub(super) endings: Rate,
    /// The rates that are not zero, by cause, the highest first.
    pub(super) causes: Vec<(String, f64)>,
    pub(super) held: u64,
    pub(super) waiting: u64,
    pub(super) sessions: u64,
}

/// The log's fsync latency.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum FsyncTime {
    /// The 99th percentile, in seconds.
    P99(f64),
    /// The mean in seconds, if the node reports no buckets.
    Mean(f64),
}

/// Everything that is shown.
#[derive(Debug, Default)]
pub(super) struct Model {
    last: Option<Sample>,
    before: Option<Sample>,
    pub(super) events: VecDeque<EventRow>,
    /// The index of the selected held lock.
    pub(super) selected: Option<usize>,
    pub(super) is_paused: bool,
}

impl Model {
    pub(super) fn take_sample(&mut self, sample: Sample) {
        self.before = self.last.replace(sample);
        if self.selected.is_some() {
            self.select(0);
        }
    }

    pub(super) fn take_event(&mut self, kind: &str, event: &LockEvent) {
        self.events.push_front(EventRow {
            seq: event.seq,
            kind: kind.into(),
            name: event.name.clone(),
            owner: crate::output::print::with_caller(&event.owner, event.caller.as_deref()),
            fence: event.fence,
        });
        self.events.truncate(EVENTS_MAX);
    }

    pub(super) fn order(&self) -> Order {
        self.last.as_ref().map(|sample| sample.order).unwrap_or_default()
    }

    /// The counts and rankings, or the error.
    pub(super) fn overview(&self) -> Result<&Overview, &str> {
        let sample = self.last.as_ref().ok_or("no data yet")?;
        sample.overview.as_ref().map_err(String::as_str)
    }

    /// The cluster's status, or the error.
    pub(super) fn cluster(&self) -> Result<&Cluster, &str> {
        match &self.last {
            Some(Sample { cluster: Ok(cluster), .. }) => Ok(cluster),
            Some(Sample { cluster: Err(why), .. }) => Err(why),
            None => Err("no data yet"),
        }
    }

    pub(super) fn held(&self) -> Vec<&LockSummary> {
        self.overview()
            .into_iter()
            .flat_map(|overview| &overview.locks)
            .filter(|lock| lock.holders > 0)
            .collect()
    }

    /// Moves the selection. The first move selects the first lock.
    pub(super) fn select(&mut self, by: isize) {
        let last = self.held().len().checked_sub(1);
        let wanted = self.selected.map_or(0, |at| at.saturating_add_signed(by));
        self.selected = last.map(|last| wanted.min(last));
    }

    /// A node's latest metrics.
    pub(super) fn metrics(&self, node: u64) -> Option<&Metrics> {
        self.last.as_ref()?.nodes.get(&node)
    }

    /// A node's previous and latest metrics, and the seconds between them.
    fn both(&self, node: u64) -> Option<(&Metrics, &Metrics, f64)> {
        let (before, last) = (self.before.as_ref()?, self.last.as_ref()?);
        let seconds = last.at.checked_sub(before.at)?.as_secs_f64();
        let both = (before.nodes.get(&node)?, last.nodes.get(&node)?, seconds);
        (seconds > 0.0).then_some(both)
    }

    fn rate(&self, node: u64, count: impl Fn(&Metrics) -> f64) -> Rate {
        let (before, last, seconds) = self.both(node)?;
        increase(count(before), count(last)).map(|more| more / seconds)
    }

    /// Requests that a node answers in a second.
    pub(super) fn requests(&self, node: u64) -> Rate {
        self.rate(node, |metrics| metrics.requests)
    }

    /// The Redis port with the lowest limit, and the connections and errors per second of all. None if no node has one.
    pub(super) fn redis(&self) -> Option<(&RedisPort, u64, Rate)> {
        let nodes = &self.last.as_ref()?.nodes;
        let ports = nodes.values().map(|metrics| &metrics.redis).filter(|port| port.bytes_max > 0);
        let connections = ports.clone().map(|port| port.connections).sum();
        let errors = nodes.keys().map(|node| self.rate(*node, |metrics| metrics.redis.errors)).sum();
        Some((ports.min_by_key(|port| port.bytes_max)?, connections, errors))
    }

    /// A node's fsync latency since the previous sample.
    pub(super) fn fsync_time(&self, node: u64) -> Option<FsyncTime> {
        let (before, last, _) = self.both(node)?;
        fsync_time(&before.syncs, &last.syncs)
    }

    /// The node whose metrics represent the cluster: the leader, or any node that answered.
    fn reporting_node(&self) -> Option<u64> {
        let nodes = &self.last.as_ref()?.nodes;
        let leader = self.cluster().ok().and_then(|cluster| cluster.leader_id);
        let preferred = leader.filter(|leader| self.both(*leader).is_some());
        preferred.or_else(|| nodes.keys().copied().max_by_key(|node| self.both(*node).is_some()))
    }

    pub(super) fn totals(&self) -> Totals {
        let Some(node) = self.reporting_node() else { return Totals::default() };
        let Some(metrics) = self.metrics(node) else { return Totals::default() };
        let rate_of =
            |cause: &str| self.rate(node, |metrics| metrics.endings.get(cause).copied().unwrap_or_default());
        let causes = metrics.endings.keys().filter_map(|cause| Some((cause.clone(), rate_of(cause)?)));
        let mut causes: Vec<_> = causes.filter(|(_, rate)| *rate > 0.0).collect();
        causes.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        Totals {
            grants: self.rate(node, |metrics| metrics.grants),
            endings: self.rate(node, |metrics| metrics.endings.values().sum()),
            causes,
            held: metrics.held,
            waiting: metrics.waiting,
            sessions: metrics.sessions,
        }
    }

    /// For each metric prefix, if there are several: name, holds, waiters, ended holds per second.
    pub(super) fn groups(&self) -> Vec<(&str, f64, f64, Rate)> {
        let Some(node) = self.reporting_node() else { return Vec::new() };
        let Some(metrics) = self.metrics(node).filter(|metrics| metrics.groups.len() > 1) else {
            return Vec::new();
        };
        let rate = |name: &str| {
            self.rate(node, |metrics| metrics.groups.get(name).map_or(0.0, |group| group.endings))
        };
        let groups = metrics.groups.iter();
        groups.map(|(name, group)| (&**name, group.holders, group.queued, rate(name))).collect()
    }
}

/// The increase of a counter, or `None` after a reset.
fn increase(before: f64, now: f64) -> Option<f64> {
    (now >= before).then_some(now - before)
}

fn fsync_time(before: &Fsyncs, now: &Fsyncs) -> Option<FsyncTime> {
    let new_in = |(bound, count): &(f64, f64)| {
        let known = before.buckets.iter().find(|(other, _)| other == bound);
        Some((*bound, increase(known.map_or(0.0, |(_, count)| *count), *count)?))
    };
    let grown_buckets: Option<Vec<_>> = now.buckets.iter().map(new_in).collect();
    let grown_buckets = grown_buckets?;
    if let Some((_, all)) = grown_buckets.last().filter(|(_, all)| *all > 0.0) {
        let within = grown_buckets.iter().find(|(_, count)| *count >= all * 0.99);
        // Beyond the last bound nothing more is known.
        let last = grown_buckets.iter().rev().map(|(bound, _)| *bound).find(|bound| bound.is_finite());
        let bound = within.map(|(bound, _)| *bound).filter(|bound| bound.is_finite()).or(last);
        return bound.map(FsyncTime::P99);
    }
    let (syncs, seconds) = (increase(before.count, now.count)?, increase(before.seconds, now.seconds)?);
    (syncs > 0.0).then(|| FsyncTime::Mean(seconds / syncs))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(at_s: u64, nodes: &[(u64, Metrics)]) -> Sample {
        Sample {
            at: Duration::from_secs(at_s),
            cluster: Err("not asked".into()),
            nodes: nodes.iter().cloned().collect(),
            overview: Err("not asked".into()),
            order: Order::Held,
        }
    }

    fn metrics(grants: f64, expired: f64) -> Metrics {
        let endings = BTreeMap::from([("expired".into(), expired)]);
        Metrics { grants, endings, requests: grants * 2.0, held: 7, ..Metrics::default() }
    }

    #[test]
    fn rates_are_the_difference_of_two_samples() {
        let mut model = Model::default();
        model.take_sample(sample(10, &[(1, metrics(100.0, 4.0))]));
        assert_eq!(model.totals(), Totals { held: 7, ..Totals::default() });
        model.take_sample(sample(12, &[(1, metrics(130.0, 5.0))]));
        let totals = model.totals();
        assert_eq!((totals.grants, totals.endings), (Some(15.0), Some(0.5)));
        assert_eq!(totals.causes, [("expired".to_owned(), 0.5)]);
        assert_eq!(model.requests(1), Some(30.0));
    }

    #[test]
    fn a_restarted_node_has_no_rate_until_its_next_sample() {
        let mut model = Model::default();
        model.take_sample(sample(1, &[(1, metrics(100.0, 4.0)), (2, metrics(100.0, 4.0))]));
        model.take_sample(sample(2, &[(1, metrics(3.0, 0.0)), (2, metrics(101.0, 4.0))]));
        assert_eq!((model.requests(1), model.requests(2)), (None, Some(2.0)));
        model.take_sample(sample(3, &[(1, metrics(4.0, 0.0))]));
        assert_eq!((model.requests(1), model.requests(2)), (Some(2.0), None));
    }

    #[test]
    fn the_fsync_histogram_gives_the_99th_percentile() {
        let buckets =
            |counts: [f64; 3]| vec![(0.001, counts[0]), (0.01, counts[1]), (f64::INFINITY, counts[2])];
        let syncs = |counts| Fsyncs { buckets: buckets(counts), count: 0.0, seconds: 0.0 };
        let time = |counts| fsync_time(&syncs([50.0, 60.0, 60.0]), &syncs(counts));
        assert_eq!(time([149.0, 160.0, 160.0]), Some(FsyncTime::P99(0.001)));
        assert_eq!(time([148.0, 160.0, 160.0]), Some(FsyncTime::P99(0.01)));
        assert_eq!(time([50.0, 60.0, 160.0]), Some(FsyncTime::P99(0.01)));
        assert_eq!(time([50.0, 60.0, 60.0]), None);
        let plain = |count, seconds| Fsyncs { count, seconds, buckets: Vec::new() };
        assert_eq!(fsync_time(&plain(1.0, 1.0), &plain(5.0, 1.5)), Some(FsyncTime::Mean(0.125)));
    }

    #[test]
    fn the_selection_stays_within_the_list() {
        let mut model = Model::default();
        model.select(5);
        assert_eq!(model.selected, None);
        let locks = vec![LockSummary { holders: 1, ..LockSummary::default() }; 2];
        model.take_sample(Sample {
            overview: Ok(Overview { locks, ..Overview::default() }),
            ..sample(1, &[])
        });
        for (by, selected) in [(-1, 0), (1, 1), (5, 1), (isize::MIN, 0), (isize::MAX, 1)] {
            model.select(by);
            assert_eq!(model.selected, Some(selected), "{by}");
        }
    }
}
