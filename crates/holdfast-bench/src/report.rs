//! Results, as tables and as JSON.

use std::fmt::Write;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::failures::Failures;
use crate::latency::Latency;
use crate::plan::Plan;
use crate::process::Cpu;

/// The result of one repetition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measurement {
    /// The operations completed in the measured phase.
    pub operations: u64,
    /// The duration of the measured phase.
    #[serde(rename = "elapsed_ms", with = "crate::millis")]
    pub elapsed: Duration,
    /// The latency of renewals or reads in those workloads, and of acquires in all others.
    pub latency: Option<Latency>,
    /// How evenly the clients were served.
    pub served: Served,
    /// The failed requests, including those of the warm-up.
    pub failures: Failures,
    /// The CPU time of the measured phase.
    pub cpu: Cpu,
}

/// The range of operations per client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    /// The minimum.
    pub least: u64,
    /// The maximum.
    pub most: u64,
}

impl Served {
    /// The ratio of the maximum to the minimum.
    pub fn unfairness(self) -> f64 {
        self.most as f64 / self.least.max(1) as f64
    }
}

impl Measurement {
    /// Operations a second.
    pub fn per_second(&self) -> f64 {
        self.operations as f64 / self.elapsed.as_secs_f64()
    }

    fn to_json(&self) -> Value {
        let mut json = serde_json::to_value(self).expect("all JSON keys are strings");
        json["per_second"] = rounded(self.per_second()).into();
        json
    }
}

/// All repetitions of one plan against one target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The name of the system under test.
    pub target: String,
    /// The plan that was run.
    #[serde(flatten)]
    pub plan: Plan,
    /// The repetitions, in chronological order. Never empty.
    pub runs: Vec<Measurement>,
}

/// The median; the lower one for an even count.
pub fn median<T: PartialOrd + Copy>(mut values: Vec<T>) -> Option<T> {
    values.sort_by(|a, b| a.partial_cmp(b).expect("measurements are numbers"));
    values.get(values.len().saturating_sub(1) / 2).copied()
}

impl Report {
    /// The median of `number` over all repetitions.
    pub fn median(&self, number: impl Fn(&Measurement) -> f64) -> f64 {
        median(self.runs.iter().map(number).collect()).expect("a report has at least one run")
    }

    /// The median of the repetitions' rates, per second.
    pub fn per_second(&self) -> f64 {
        self.median(Measurement::per_second)
    }

    /// The median of each percentile over the repetitions.
    pub fn latency(&self) -> Option<Latency> {
        let all: Vec<Latency> = self.runs.iter().filter_map(|run| run.latency).collect();
        let of = |get: fn(&Latency) -> u64| median(all.iter().map(get).collect());
        Some(Latency {
            p50_us: of(|l| l.p50_us)?,
            p99_us: of(|l| l.p99_us)?,
            p999_us: of(|l| l.p999_us)?,
            max_us: of(|l| l.max_us)?,
        })
    }

    /// The failures of all repetitions.
    pub fn failures(&self) -> Failures {
        let mut all = Failures::default();
        self.runs.iter().for_each(|run| all.add(&run.failures));
        all
    }

    /// CPU time of an operation in microseconds: the generator's, and that of the system's processes.
    pub fn cpu_us(&self) -> (f64, f64) {
        let each =
            |of: fn(&Cpu) -> u64| self.median(|run| of(&run.cpu) as f64 / run.operations.max(1) as f64);
        (each(|cpu| cpu.generator_us), each(|cpu| cpu.system_us))
    }

    /// The lowest and the highest rate.
    fn range(&self) -> (f64, f64) {
        let rates = || self.runs.iter().map(Measurement::per_second);
        (rates().fold(f64::INFINITY, f64::min), rates().fold(0.0, f64::max))
    }

    /// The full report as JSON, from which it can be deserialized.
    pub fn to_json(&self) -> Value {
        let mut json = serde_json::to_value(self).expect("all JSON keys are strings");
        json["unit"] = self.plan.workload.unit().into();
        json["median"] = json!({ "per_second": rounded(self.per_second()), "latency": self.latency() });
        json["runs"] = self.runs.iter().map(Measurement::to_json).collect();
        json
    }

    fn row(&self) -> [String; HEAD.len()] {
        let (low, high) = self.range();
        let latency = self.latency();
        let shown = |get: fn(&Latency) -> u64| latency.map_or("-".into(), |latency| millis(get(&latency)));
        let (generator_us, system_us) = self.cpu_us();
        [
            self.plan.workload.to_string(),
            self.target.clone(),
            self.plan.clients.to_string(),
            format!("{:.0} {}", self.per_second(), self.plan.workload.unit()),
            format!("{low:.0} to {high:.0}"),
            shown(|latency| latency.p50_us),
            shown(|latency| latency.p99_us),
            shown(|latency| latency.p999_us),
            format!("{:.2}", self.median(|run| run.served.unfairness())),
            format!("{generator_us:.0}"),
            if system_us > 0.0 { format!("{system_us:.0}") } else { "-".into() },
            self.failures().count().to_string(),
        ]
    }
}

const HEAD: [&str; 12] = [
    "workload",
    "target",
    "clients",
    "per second",
    "range",
    "p50 ms",
    "p99 ms",
    "p99.9 ms",
    "most/least",
    "client µs",
    "system µs",
    "failures",
];

/// The reports as a table for people: medians, and the range of the rates. `most/least` compares the clients that were
/// served most and least; the columns in µs are CPU time of an operation.
pub fn table<'a>(reports: impl IntoIterator<Item = &'a Report>) -> String {
    let mut rows = vec![HEAD.map(String::from)];
    rows.extend(reports.into_iter().map(Report::row));
    let widths: Vec<usize> = (0..HEAD.len())
        .map(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0))
        .collect();
    rows.iter().map(|row| line(row, &widths)).collect::<Vec<_>>().join("\n")
}

fn line(row: &[String], widths: &[usize]) -> String {
    let mut text = String::new();
    for (at, (cell, &width)) in row.iter().zip(widths).enumerate() {
        // Text is aligned left, numbers right.
        match at {
            0 | 1 => write!(text, "{cell:<width$}  "),
            _ => write!(text, "{cell:>width$}  "),
        }
        .expect("writing to a string cannot fail");
    }
    text.truncate(text.trim_end().len());
    text
}

fn millis(us: u64) -> String {
    format!("{:.2}", us as f64 / 1_000.0)
}

/// Rounds to one decimal place.
fn rounded(rate: f64) -> f64 {
    (rate * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Workload;

    fn run(operations: u64, p50_us: u64) -> Measurement {
        Measurement {
            operations,
            elapsed: Duration::from_secs(2),
            latency: Some(Latency { p50_us, p99_us: 2 * p50_us, p999_us: 3 * p50_us, max_us: 4 * p50_us }),
            served: Served { least: 2, most: 3 },
            failures: Failures::default(),
            cpu: Cpu { generator_us: 1_000 * operations, system_us: 0 },
        }
    }

    fn report(runs: Vec<Measurement>) -> Report {
        let (warm_up, measured) = (Duration::from_secs(1), Duration::from_secs(2));
        let plan = Plan { workload: Workload::Pairs, clients: 64, rate: None, warm_up, measured };
        Report { target: "holdfast".into(), plan, runs }
    }

    #[test]
    fn a_report_shows_medians() {
        let report = report(vec![run(200, 9_000), run(1_000, 1_000), run(600, 2_000)]);
        assert_eq!(report.per_second(), 300.0);
        let latency = Latency { p50_us: 2_000, p99_us: 4_000, p999_us: 6_000, max_us: 8_000 };
        assert_eq!(report.latency(), Some(latency));
    }

    #[test]
    fn the_median_of_two_repetitions_is_the_lower_rate() {
        assert_eq!(report(vec![run(400, 1), run(200, 1)]).per_second(), 100.0);
    }

    #[test]
    fn failures_of_all_runs_are_counted_by_kind() {
        let mut runs = vec![run(1, 1), run(1, 1), run(1, 1)];
        runs[1].failures.by_kind.insert("no_leader".into(), 2);
        runs[1].failures.first = Some("refused".into());
        runs[2].failures.by_kind.insert("no_leader".into(), 3);
        runs[2].failures.by_kind.insert("broken".into(), 1);
        let failures = report(runs).failures();
        assert_eq!((failures.count(), failures.by_kind["no_leader"]), (6, 5));
        assert_eq!(failures.first.as_deref(), Some("refused"));
    }

    #[test]
    fn the_table_lines_its_columns_up() {
        let table = table([&report(vec![run(200, 1_500)])]);
        let row = "pairs holdfast 64 100 pairs 100 to 100 1.50 3.00 4.50 1.50 1000 - 0";
        let lines: Vec<&str> = table.lines().collect();
        assert_eq!(lines[1].split_whitespace().collect::<Vec<_>>().join(" "), row);
        assert_eq!(lines[0].chars().count(), lines[1].chars().count(), "{table}");
    }

    #[test]
    fn a_json_report_has_every_run_and_round_trips() {
        let report = report(vec![run(200, 1_500), run(300, 1_500)]);
        let json = report.to_json();
        assert_eq!(json["runs"][1]["per_second"], 150.0);
        assert_eq!(json["median"]["latency"]["p50_us"], 1_500);
        assert_eq!(json["workload"], "pairs");
        assert_eq!(serde_json::from_value::<Report>(json).unwrap(), report);
    }
}
