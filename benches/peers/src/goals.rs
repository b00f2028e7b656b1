//! What Holdfast is to reach against its peers, against the machine's limits, and against itself.

mod failover;

use holdfast_bench::{Measurement, Placement, Workload, median};

use crate::contestant::Contestant::{
    self, Baseline, EtcdLockApi, EtcdTransactions, Holdfast, HoldfastTls, OneNode, Redlock, ZookeeperNode,
    ZookeeperRecipe,
};
use crate::load::Load;
use crate::outcome::{Bound, Outcome};
use crate::record::Record;

/// A number of one measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Number {
    /// Operations a second.
    Rate,
    /// Calls a second where an operation is two of them.
    CallsOfPairs,
    P50,
    P99,
    /// How many times as much the most served client had as the least served one.
    Unfairness,
}

impl Number {
    fn of(self, run: &Measurement) -> Option<f64> {
        match self {
            Self::Rate => Some(run.per_second()),
            Self::CallsOfPairs => Some(2.0 * run.per_second()),
            Self::P50 => run.latency.map(|latency| latency.p50_us as f64),
            Self::P99 => run.latency.map(|latency| latency.p99_us as f64),
            Self::Unfairness => Some(run.served.unfairness()),
        }
    }

    /// The one of two that is harder to beat.
    fn better(self, a: f64, b: f64) -> f64 {
        match self {
            Self::Rate | Self::CallsOfPairs => a.max(b),
            Self::P50 | Self::P99 | Self::Unfairness => a.min(b),
        }
    }
}

/// What Holdfast's number is divided by: that of the best of these in the same round.
struct Rival {
    name: &'static str,
    contestants: &'static [Contestant],
    load: Load,
    number: Number,
}

struct Goal {
    load: Load,
    number: Number,
    rival: Option<Rival>,
    bound: Bound,
}

const fn leader(workload: Workload, clients: usize) -> Load {
    Load::new(workload, clients, Placement::Leader)
}

const fn follower(workload: Workload, clients: usize) -> Load {
    Load::new(workload, clients, Placement::Follower)
}

const ETCD: (&str, &[Contestant]) = ("etcd's", &[EtcdTransactions, EtcdLockApi]);
const ZOOKEEPER_NODE: (&str, &[Contestant]) = ("ZooKeeper's bare node's", &[ZookeeperNode]);
const ZOOKEEPER: (&str, &[Contestant]) = ("ZooKeeper's", &[ZookeeperNode, ZookeeperRecipe]);
const REDLOCK: (&str, &[Contestant]) = ("Redlock's", &[Redlock]);
const ONE_NODE: (&str, &[Contestant]) = ("the one-node limit's", &[OneNode]);
const TLS: (&str, &[Contestant]) = ("its own with TLS", &[HoldfastTls]);
const BASELINE: (&str, &[Contestant]) = ("the baseline's", &[Baseline]);

/// The same number under the same load.
const fn against(
    load: Load,
    number: Number,
    (name, contestants): (&'static str, &'static [Contestant]),
    bound: Bound,
) -> Goal {
    Goal { load, number, rival: Some(Rival { name, contestants, load, number }), bound }
}

/// Holdfast under another load.
const fn against_itself(
    load: Load,
    number: Number,
    (name, other, other_number): (&'static str, Load, Number),
    bound: Bound,
) -> Goal {
    let rival = Rival { name, contestants: &[Holdfast], load: other, number: other_number };
    Goal { load, number, rival: Some(rival), bound }
}

fn all() -> Vec<Goal> {
    use Bound::{AtLeast, AtMost};
    use Number::{CallsOfPairs, P50, P99, Rate, Unfairness};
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
        Goal { load: hot, number: Unfairness, rival: None, bound: AtMost(1.1) },
        against(renew, Rate, ETCD, AtLeast(1.3)),
        against(renew, Rate, ZOOKEEPER, AtLeast(0.8)),
        against(pairs_64, Rate, TLS, AtMost(1.17)),
        against(pairs_64, Rate, BASELINE, AtLeast(0.97)),
        against(hot, Rate, BASELINE, AtLeast(0.97)),
        against(renew, Rate, BASELINE, AtLeast(0.97)),
        against_itself(
            follower(Reads, 64),
            Rate,
            ("acquire and release calls", pairs_64, CallsOfPairs),
            AtLeast(2.0),
        ),
        against_itself(follower(Single, 1), P50, ("the leader's", leader(Single, 1), P50), AtMost(1.5)),
        against_itself(follower(Pairs, 64), Rate, ("the leader's", pairs_64, Rate), AtLeast(0.8)),
    ]
}

/// The goals of what was measured.
pub(crate) fn outcomes(record: &Record) -> Vec<Outcome> {
    let loads = all().into_iter().filter_map(|goal| goal.outcome(record));
    loads.chain(failover::outcomes(&record.failovers)).chain(record.outcomes.iter().cloned()).collect()
}

impl Goal {
    fn outcome(&self, record: &Record) -> Option<Outcome> {
        let ours = numbers(record, Holdfast, self.load, self.number)?;
        let values = match &self.rival {
            None => ours,
            Some(rival) => {
                ours.iter().zip(rival.numbers(record)?).map(|(ours, theirs)| ours / theirs).collect()
            }
        };
        let value = median(values)?;
        let unit = self.rival.as_ref().map_or(String::new(), |rival| format!("x {}", rival.name));
        Some(Outcome { what: self.what(), value, unit, bound: self.bound })
    }

    fn what(&self) -> String {
        let number = match self.number {
            Number::Rate | Number::CallsOfPairs => format!("{} a second", self.load.workload.unit()),
            Number::P50 => "p50".to_owned(),
            Number::P99 => "p99".to_owned(),
            Number::Unfairness => "most over least served client".to_owned(),
        };
        format!("{}, {number}", self.load)
    }
}

impl Rival {
    /// The best of each round.
    fn numbers(&self, record: &Record) -> Option<Vec<f64>> {
        let all = self.contestants.iter();
        let all = all.filter_map(|&contestant| numbers(record, contestant, self.load, self.number));
        all.reduce(|a, b| a.into_iter().zip(b).map(|(a, b)| self.number.better(a, b)).collect())
    }
}

/// Of each round.
fn numbers(record: &Record, contestant: Contestant, load: Load, number: Number) -> Option<Vec<f64>> {
    record.line(contestant, load)?.report.runs.iter().map(|run| number.of(run)).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use holdfast_bench::process::Cpu;
    use holdfast_bench::{Failures, Latency, Plan, Report, Served};

    use super::*;
    use crate::record::Line;

    /// A line whose rounds had these rates, and a latency of `p50_us` each.
    fn line(contestant: Contestant, load: Load, rates: &[u64], p50_us: u64) -> Line {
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
        let report = Report { target: contestant.to_string(), plan, runs: rates.iter().map(run).collect() };
        Line { contestant, placement, report }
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
            "reached  pairs:64, pairs a second: 4.00 x etcd's (at least 4 is the goal)"
        );
    }

    #[test]
    fn of_latencies_the_lower_one_is_hard_to_beat() {
        let load = leader(Workload::Single, 1);
        let lines = vec![
            line(Holdfast, load, &[1], 900),
            line(EtcdTransactions, load, &[1], 1_000),
            line(EtcdLockApi, load, &[1], 2_000),
        ];
        assert_eq!(shown(lines), ["MISSED   single:1, p50: 0.90 x etcd's (at most 0.4 is the goal)"]);
    }

    #[test]
    fn fairness_needs_nobody_else() {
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
        assert!(shown[0].contains("1.50 x acquire and release calls"), "{shown:?}");
    }
}
