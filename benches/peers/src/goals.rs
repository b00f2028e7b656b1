//! The performance goals, as ratios to peers, to limits and to other loads.

mod failover;

use std::collections::BTreeMap;

use holdfast_bench::{Measurement, Placement, Workload, median};

use crate::load::Load;
use crate::outcome::{Bound, Outcome};
use crate::record::Record;
use crate::variant::Variant::{
    self, EtcdGo, EtcdLockApi, EtcdTransactions, Holdfast, HoldfastTls, OneNode, Redlock, TwoNodes,
    ZookeeperCurator, ZookeeperNode, ZookeeperRecipe,
};

/// A metric of one measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Metric {
    /// Operations a second.
    Rate,
    /// Calls a second: twice the rate of pairs.
    CallsOfPairs,
    P50,
    P99,
    /// The ratio of the most served client's operations to the least served one's.
    Unfairness,
}

impl Metric {
    fn of(self, run: &Measurement) -> Option<f64> {
        match self {
            Self::Rate => Some(run.per_second()),
            Self::CallsOfPairs => Some(2.0 * run.per_second()),
            Self::P50 => run.latency.map(|latency| latency.p50_us as f64),
            Self::P99 => run.latency.map(|latency| latency.p99_us as f64),
            Self::Unfairness => Some(run.served.unfairness()),
        }
    }

    /// The higher rate, or the lower latency.
    fn better(self, a: f64, b: f64) -> f64 {
        match self {
            Self::Rate | Self::CallsOfPairs => a.max(b),
            Self::P50 | Self::P99 | Self::Unfairness => a.min(b),
        }
    }
}

/// The denominator of a ratio: the best of these variants in the same round.
struct Reference {
    name: &'static str,
    variants: &'static [Variant],
    load: Load,
    metric: Metric,
}

struct Goal {
    subject: Variant,
    load: Load,
    metric: Metric,
    reference: Option<Reference>,
    bound: Bound,
}

const fn leader(workload: Workload, clients: usize) -> Load {
    Load::new(workload, clients, Placement::Leader)
}

const fn follower(workload: Workload, clients: usize) -> Load {
    Load::new(workload, clients, Placement::Follower)
}

const ETCD: (&str, &[Variant]) = ("etcd", &[EtcdTransactions, EtcdLockApi, EtcdGo]);
const ZOOKEEPER_NODE: (&str, &[Variant]) = ("ZooKeeper's bare node", &[ZookeeperNode]);
const ZOOKEEPER: (&str, &[Variant]) = ("ZooKeeper", &[ZookeeperNode, ZookeeperRecipe, ZookeeperCurator]);
const REDLOCK: (&str, &[Variant]) = ("Redlock", &[Redlock]);
const ONE_NODE: (&str, &[Variant]) = ("the one-node limit", &[OneNode]);
const PLAIN: (&str, &[Variant]) = ("plain", &[Holdfast]);

/// The same metric under the same load.
const fn against(
    load: Load,
    metric: Metric,
    (name, variants): (&'static str, &'static [Variant]),
    bound: Bound,
) -> Goal {
    Goal {
        subject: Holdfast,
        load,
        metric,
        reference: Some(Reference { name, variants, load, metric }),
        bound,
    }
}

/// Holdfast under another load.
const fn against_itself(
    load: Load,
    metric: Metric,
    (name, other, other_metric): (&'static str, Load, Metric),
    bound: Bound,
) -> Goal {
    let reference = Reference { name, variants: &[Holdfast], load: other, metric: other_metric };
    Goal { subject: Holdfast, load, metric, reference: Some(reference), bound }
}

fn all() -> Vec<Goal> {
    use Bound::{AtLeast, AtMost};
    use Metric::{CallsOfPairs, P50, P99, Rate, Unfairness};
    use Workload::{Hot, Pairs, Reads, Renew, Single};
    let (pairs_64, pairs_256, hot) = (leader(Pairs, 64), leader(Pairs, 256), leader(Hot, 64));
    let (single, renew) = (leader(Single, 1), leader(Renew, 64));
    vec![
        against(pairs_64, Rate, ETCD, AtLeast(4.0)),
        against(pairs_64, Rate, ZOOKEEPER_NODE, AtLeast(3.0)),
        against(pairs_64, Rate, REDLOCK, AtLeast(1.2)),
        against(pairs_64, Rate, ONE_NODE, AtLeast(0.6)),
        against(pairs_256, Rate, ETCD, AtLeast(5.0)),
        against(pairs_256, Rate, REDLOCK, AtLeast(1.5)),
        against(pairs_64, P99, ETCD, AtMost(0.3)),
        against(pairs_64, P99, REDLOCK, AtMost(1.0)),
        against(single, P50, ETCD, AtMost(0.4)),
        against(single, P50, ONE_NODE, AtMost(1.7)),
        against(hot, Rate, ETCD, AtLeast(5.0)),
        against(hot, Rate, ZOOKEEPER, AtLeast(2.5)),
        against(hot, Rate, ONE_NODE, AtLeast(0.65)),
        Goal { subject: Holdfast, load: hot, metric: Unfairness, reference: None, bound: AtMost(1.1) },
        against(renew, Rate, ETCD, AtLeast(1.3)),
        against(renew, Rate, ZOOKEEPER, AtLeast(0.8)),
        Goal { subject: HoldfastTls, ..against(pairs_64, Rate, PLAIN, AtLeast(0.85)) },
        Goal { subject: HoldfastTls, ..against(hot, Rate, PLAIN, AtLeast(0.85)) },
        Goal { subject: HoldfastTls, ..against(renew, Rate, PLAIN, AtLeast(0.85)) },
        against_itself(
            follower(Reads, 64),
            Rate,
            ("acquire and release calls", pairs_64, CallsOfPairs),
            AtLeast(2.0),
        ),
        against_itself(follower(Single, 1), P50, ("the leader", leader(Single, 1), P50), AtMost(1.5)),
        against_itself(follower(Pairs, 64), Rate, ("the leader", pairs_64, Rate), AtLeast(0.8)),
    ]
}

/// Evaluates the goals for which the record has measurements.
pub(crate) fn outcomes(record: &Record) -> Vec<Outcome> {
    let loads = load_outcomes(record).into_iter().map(|(outcome, _)| outcome);
    loads.chain(failover::outcomes(&record.failovers)).chain(record.outcomes.iter().cloned()).collect()
}

/// The goals for loads, each with the value that the two-node limit gets in Holdfast's place.
pub(crate) fn load_outcomes(record: &Record) -> Vec<(Outcome, Option<f64>)> {
    let limit = |goal: &Goal| goal.value(record, TwoNodes).filter(|_| goal.subject == Holdfast);
    all().iter().filter_map(|goal| Some((goal.outcome(record)?, limit(goal)))).collect()
}

impl Goal {
    /// The median over the rounds.
    fn value(&self, record: &Record, subject: Variant) -> Option<f64> {
        let ours = values(record, subject, self.load, self.metric);
        let values = match &self.reference {
            None => ours.into_values().collect(),
            Some(reference) => {
                let theirs = reference.values(record);
                ours.iter().filter_map(|(round, ours)| Some(ours / theirs.get(round)?)).collect()
            }
        };
        median(values)
    }

    fn outcome(&self, record: &Record) -> Option<Outcome> {
        let value = self.value(record, self.subject)?;
        let tls = if self.subject == HoldfastTls { ", with TLS" } else { "" };
        let unit =
            self.reference.as_ref().map_or(String::new(), |reference| format!("× {}{tls}", reference.name));
        Some(Outcome { what: self.what(), value, unit, bound: self.bound })
    }

    fn what(&self) -> String {
        let metric = match self.metric {
            Metric::Rate | Metric::CallsOfPairs => format!("{} a second", self.load.workload.unit()),
            Metric::P50 => "p50".to_owned(),
            Metric::P99 => "p99".to_owned(),
            Metric::Unfairness => "most over least served client".to_owned(),
        };
        format!("{}, {metric}", self.load)
    }
}

impl Reference {
    /// The best of each round.
    fn values(&self, record: &Record) -> BTreeMap<u32, f64> {
        let mut best = BTreeMap::new();
        for (round, value) in
            self.variants.iter().flat_map(|&variant| values(record, variant, self.load, self.metric))
        {
            best.entry(round).and_modify(|best| *best = self.metric.better(*best, value)).or_insert(value);
        }
        best
    }
}

/// The metric by round.
fn values(record: &Record, variant: Variant, load: Load, metric: Metric) -> BTreeMap<u32, f64> {
    let runs =
        record.line(variant, load).into_iter().flat_map(|line| line.rounds.iter().zip(&line.report.runs));
    runs.filter_map(|(&round, run)| Some((round, metric.of(run)?))).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use holdfast_bench::process::Cpu;
    use holdfast_bench::{Failures, Latency, Plan, Report, Served};

    use super::*;
    use crate::record::Line;

    /// A line whose rounds had these rates, and a latency of `p50_us` each.
    fn line(variant: Variant, load: Load, rates: &[u64], p50_us: u64) -> Line {
        let second = Duration::from_secs(1);
        let run = |&operations: &u64| Measurement {
            operations,
            elapsed: second,
            latency: Latency::of([p50_us]),
            served: Served { least: 10, most: 12 },
            failures: Failures::default(),
            cpu: Cpu::default(),
        };
        let Load { workload, clients, placement } = load;
        let plan = Plan { workload, clients, rate: None, warm_up: second, measured: second };
        let report = Report { target: variant.to_string(), plan, runs: rates.iter().map(run).collect() };
        Line { variant, placement, rounds: (1..).take(rates.len()).collect(), report }
    }

    fn shown(lines: Vec<Line>) -> Vec<String> {
        let record = Record { lines, ..Record::default() };
        outcomes(&record).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_round_is_compared_with_itself_and_with_the_best_way_of_using_a_peer() {
        let load = leader(Workload::Pairs, 64);
        let lines = vec![
            line(Holdfast, load, &[800, 4_000, 400], 1),
            line(EtcdTransactions, load, &[100, 1_000, 200], 1),
            line(EtcdLockApi, load, &[200, 500, 100], 1),
        ];
        // 800 / 200, 4,000 / 1,000, 400 / 200.
        assert_eq!(
            shown(lines)[0],
            "reached  pairs:64, pairs a second: 4.00 × etcd (at least 4 is the goal)"
        );
    }

    #[test]
    fn the_lowest_latency_of_a_peer_is_the_reference() {
        let load = leader(Workload::Single, 1);
        let lines = vec![
            line(Holdfast, load, &[1], 900),
            line(EtcdTransactions, load, &[1], 1_000),
            line(EtcdLockApi, load, &[1], 2_000),
        ];
        assert_eq!(shown(lines), ["MISSED   single:1, p50: 0.90 × etcd (at most 0.4 is the goal)"]);
    }

    #[test]
    fn the_two_node_limit_is_compared_with_the_same_reference() {
        let load = leader(Workload::Renew, 64);
        let lines = [(Holdfast, 100), (EtcdTransactions, 200), (TwoNodes, 300)];
        let lines = lines.map(|(variant, rate)| line(variant, load, &[rate], 1)).into();
        let outcomes = load_outcomes(&Record { lines, ..Record::default() });
        assert_eq!((outcomes[0].0.value, outcomes[0].1), (0.5, Some(1.5)));
    }

    #[test]
    fn a_failed_round_does_not_shift_the_comparison() {
        let load = leader(Workload::Renew, 64);
        let second_only = Line { rounds: vec![2], ..line(ZookeeperNode, load, &[100], 1) };
        let shown = shown(vec![line(Holdfast, load, &[900, 50], 1), second_only]);
        assert!(shown[0].contains("0.50 × ZooKeeper"), "{shown:?}");
    }

    #[test]
    fn the_default_loads_cover_every_comparison_at_the_leader() {
        for goal in all().into_iter().filter(|goal| goal.load.placement == Placement::Leader) {
            let has_load = |variant: &Variant| {
                variant.default_loads().contains(&goal.load) && variant.supports(goal.load)
            };
            assert!(has_load(&goal.subject), "{}", goal.what());
            assert!(
                goal.reference.iter().all(|other| other.variants.iter().any(has_load)),
                "{}",
                goal.what()
            );
        }
    }

    #[test]
    fn fairness_needs_no_reference() {
        let lines = vec![line(Holdfast, leader(Workload::Hot, 64), &[1], 1)];
        assert_eq!(
            shown(lines),
            ["MISSED   hot:64, most over least served client: 1.20 (at most 1.1 is the goal)"]
        );
    }

    #[test]
    fn reads_are_counted_against_calls_and_not_against_pairs() {
        let lines = vec![
            line(Holdfast, leader(Workload::Pairs, 64), &[100], 1),
            line(Holdfast, follower(Workload::Reads, 64), &[300], 1),
        ];
        let shown = shown(lines);
        assert!(shown[0].contains("1.50 × acquire and release calls"), "{shown:?}");
    }
}
