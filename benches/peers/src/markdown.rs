//! The tables of `docs/reference/performance.md`, from the file of a run.

use holdfast_bench::{Placement, Report, median};

use crate::fault::Failover;
use crate::load::Load;
use crate::record::{Cell, Line, Record};

/// The tables of a run. Empty ones are left out.
pub(crate) fn render(record: &Record) -> String {
    let parts = [
        table("operations a second (p99 in ms)", &cells(record, rate_and_p99)),
        table("operations for a second of the servers' processor time", &cells(record, per_server_second)),
        table("the generator's share of one core", &cells(record, |report, _| generator_share(report))),
        table("size", &record.growth),
        record.notes.join("\n\n"),
        table("ms without grants: median (worst)", &failovers(&record.failovers)),
        about(record),
        record.errors.iter().map(|error| format!("Failed: {error}")).collect::<Vec<_>>().join("\n\n"),
    ];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n\n")
}

/// Rows and columns are in the order of their first cells. Cells in the same place are joined.
fn table(corner: &str, cells: &[Cell]) -> String {
    if cells.is_empty() {
        return String::new();
    }
    let columns = distinct(cells.iter().map(|cell| cell.column.as_str()));
    let mut lines = vec![
        format!("| {corner} | {} |", columns.join(" | ")),
        format!("| --- |{}", " ---: |".repeat(columns.len())),
    ];
    for row in distinct(cells.iter().map(|cell| cell.row.as_str())) {
        let text = |column: &&str| {
            let here = cells.iter().filter(|cell| cell.row == row && cell.column == *column);
            here.map(|cell| cell.text.as_str()).collect::<Vec<_>>().join("; ")
        };
        lines.push(format!("| {row} | {} |", columns.iter().map(text).collect::<Vec<_>>().join(" | ")));
    }
    lines.join("\n")
}

fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut seen = std::collections::BTreeSet::new();
    names.filter(|name| seen.insert(*name)).collect()
}

/// `text` formats a cell from a report and the number of operations per call.
fn cells(record: &Record, text: fn(&Report, usize) -> String) -> Vec<Cell> {
    let mut lines: Vec<&Line> = record.lines.iter().collect();
    lines.sort_by_key(|line| line.variant);
    let row = |line: &Line| match line.placement {
        Placement::Leader => line.variant.to_string(),
        Placement::Follower => format!("{}, through a follower", line.variant),
        Placement::All => format!("{}, spread", line.variant),
    };
    let cell = |line: &Line| {
        let column = Load { placement: Placement::Leader, ..line.load() }.to_string();
        Cell { row: row(line), column, text: text(&line.report, line.variant.locks_per_call()) }
    };
    lines.into_iter().map(cell).collect()
}

fn per_server_second(report: &Report, locks_per_call: usize) -> String {
    let (_, servers_us) = report.cpu_us();
    if servers_us > 0.0 { two_digits(1e6 * locks_per_call as f64 / servers_us) } else { "unknown".into() }
}

/// Reports the load generator's CPU usage, because a saturated generator thread limits the throughput.
fn generator_share(report: &Report) -> String {
    const LIMITING_PERCENT: f64 = 80.0;
    let (generator_us, _) = report.cpu_us();
    let percent = generator_us * report.per_second() / 1e4;
    let remark = if percent >= LIMITING_PERCENT { ": the rate is a lower bound" } else { "" };
    format!("{percent:.0} %{remark}")
}

pub(crate) fn rate_and_p99(report: &Report, locks_per_call: usize) -> String {
    let p99 = match report.latency().map(|latency| latency.p99_us as f64 / 1_000.0) {
        Some(ms @ ..1.0) => format!("{ms:.2}"),
        Some(ms @ ..10.0) => format!("{ms:.1}"),
        Some(ms) => two_digits(ms),
        None => "none".into(),
    };
    format!(
        "{} ({p99}){}",
        two_digits(report.per_second() * locks_per_call as f64),
        unless_zero(report.failures().count(), "failed")
    )
}

fn unless_zero(count: u64, what: &str) -> String {
    if count == 0 { String::new() } else { format!(", {} {what}", number(count as f64)) }
}

fn failovers(failovers: &[Failover]) -> Vec<Cell> {
    let cell = |failover: &Failover| {
        let gaps_ms = &failover.without_grants_ms;
        let text = format!(
            "{} ({}){}{}",
            number(median(gaps_ms.clone())? as f64),
            number(*gaps_ms.iter().max()? as f64),
            unless_zero(failover.failures.count(), "failed"),
            unless_zero(failover.lost_holds as u64, "locks lost"),
        );
        let row = format!("{}, {} rounds", failover.system.title(), gaps_ms.len());
        Some(Cell { row, column: format!("leader {}", failover.fault), text })
    };
    failovers.iter().filter_map(cell).collect()
}

fn about(record: &Record) -> String {
    let mut facts: Vec<String> = record.about.iter().map(|(name, value)| format!("{name} {value}")).collect();
    if let Some(line) = record.lines.iter().max_by_key(|line| line.rounds.len()) {
        facts.push(format!(
            "medians of {} rounds of {} s",
            line.rounds.len(),
            line.report.plan.measured.as_secs_f64()
        ));
    }
    let most = record.stolen.iter().copied().max_by(f64::total_cmp);
    if let Some((usual, most)) = median(record.stolen.clone()).zip(most) {
        facts.push(format!("CPU steal {:.1} % in the median, at most {:.1} %", usual * 100.0, most * 100.0));
    }
    if facts.is_empty() { String::new() } else { format!("Run: {}.", facts.join("; ")) }
}

/// Rounds to two significant digits. Further ones differ from round to round.
pub(crate) fn two_digits(value: f64) -> String {
    let step = 10_f64.powf((value.log10().floor() - 1.0).max(0.0));
    number((value / step).round() * step)
}

/// Rounds, and separates thousands by commas.
pub(crate) fn number(value: f64) -> String {
    let digits = format!("{value:.0}");
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_are_separated() {
        assert_eq!(
            ["0", "999", "1,000", "1,234,568"],
            [0.2, 999.0, 999.9, 1_234_567.8].map(number).each_ref().map(String::as_str)
        );
    }

    #[test]
    fn a_rate_keeps_two_digits() {
        assert_eq!(
            ["0", "7", "42", "790", "7,100", "10,000"],
            [0.0, 7.2, 42.4, 785.0, 7_091.0, 9_960.0].map(two_digits).each_ref().map(String::as_str)
        );
    }

    #[test]
    fn the_median_and_the_largest_steal_are_shown() {
        let text = render(&Record { stolen: vec![0.0, 0.25, 0.01], ..Record::default() });
        assert!(text.ends_with("CPU steal 1.0 % in the median, at most 25.0 %."), "{text}");
    }

    #[test]
    fn an_empty_run_has_no_tables() {
        assert_eq!(render(&Record::default()), "");
    }
}
