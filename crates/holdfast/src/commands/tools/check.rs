//! `holdfast check`: the verdict on a history.

use std::fmt::Write;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use clap::builder::FalseyValueParser;
use holdfast_core::format_ms;
use holdfast_history::{Check, Counts, History, Outage, Timeline, Verdict, check, html_report, read};
use serde::Serialize;
use serde_json::json;

use crate::output::exit::{Failure, OTHER};
use crate::output::{self, count};

/// The limit of printed violations for each check. Later ones mostly follow from the first.
const SHOWN_MAX: usize = 3;

const NO_GRANTS: &str = "the history has no grants, so it does not show that locking works. \
Check that the clients could reach a cluster with a leader";

const AFTER_HELP: &str = "\
A history records client requests and responses (docs/internals/history-format.md); holdfast chaos writes one. Files from one
run are checked as one history.

An outage is a period of 5 s or more that is marked as healthy, but in which requests failed and none was served.
Outages, and a history without any grant, are always reported, but change the exit status only with --fail-on-outage.
Without marks (holdfast chaos --marks), outages are not checked.

Exit status:
  0   no guarantee was violated
  1   a guarantee was violated, or --fail-on-outage found an outage or no grant
  64  a history cannot be read; the error reports the line and the field";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct CheckArgs {
    /// History files; `-` is standard input
    #[arg(required = true, value_name = "HISTORY")]
    histories: Vec<PathBuf>,
    /// Print the verdict as one JSON object
    #[arg(long, env = "HOLDFAST_JSON", value_parser = FalseyValueParser::new())]
    json: bool,
    /// Also write an HTML report of any violations to this file
    #[arg(long, env = "HOLDFAST_HTML", value_name = "FILE")]
    html: Option<PathBuf>,
    /// Exit with 1 if the cluster served no request for 5 s while it was marked as healthy, or never granted a lock
    #[arg(long, env = "HOLDFAST_FAIL_ON_OUTAGE", value_parser = FalseyValueParser::new())]
    fail_on_outage: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Summary {
    Clean,
    Unavailable,
    Violated,
}

/// Checks the histories and prints the verdict.
pub(crate) fn run(args: &CheckArgs) -> Result<ExitCode, Failure> {
    let histories = args.histories.iter().map(|path| read_file(path)).collect::<Result<Vec<_>, _>>()?;
    let history = History::merge(histories).expect("clap requires at least one file");
    let verdict = check(&history);
    if let Some(path) = args.html.as_ref().filter(|_| !verdict.is_clean()) {
        let written = std::fs::write(path, html_report(&history, &verdict));
        written.map_err(|error| Failure::other(format!("cannot write {}: {error}", path.display())))?;
    }
    let summary = if !verdict.is_clean() {
        Summary::Violated
    } else if args.fail_on_outage && (!verdict.outages.is_empty() || !verdict.has_grants()) {
        Summary::Unavailable
    } else {
        Summary::Clean
    };
    if args.json {
        output::line(&as_json(summary, &verdict))?;
    } else {
        output::line(&as_text(summary, &verdict))?;
    }
    Ok(if summary == Summary::Clean { ExitCode::SUCCESS } else { ExitCode::from(OTHER) })
}

fn read_file(path: &Path) -> Result<History, Failure> {
    let input: Box<dyn BufRead> = if path == Path::new("-") {
        Box::new(std::io::stdin().lock())
    } else {
        let file = File::open(path);
        let file =
            file.map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))?;
        Box::new(BufReader::new(file))
    };
    read(input).map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
}

fn as_json(summary: Summary, verdict: &Verdict) -> String {
    let Verdict { counts, violations, outages, outages_not_checked, not_made } = verdict;
    let mut not_made: Vec<_> = not_made.iter().map(|skipped| json!(skipped)).collect();
    not_made.extend(outages_not_checked.map(|why| json!({ "check": "outages", "why": why })));
    let warnings: &[&str] = if verdict.has_grants() { &[] } else { &[NO_GRANTS] };
    json!({
        "verdict": summary,
        "counts": counts,
        "violations": violations,
        "outages": outages,
        "not_made": not_made,
        "warnings": warnings,
    })
    .to_string()
}

fn as_text(summary: Summary, verdict: &Verdict) -> String {
    let counts = counted(&verdict.counts);
    let mut text = match (summary, verdict.violations.len()) {
        (Summary::Clean, _) => format!("clean: {counts}"),
        (Summary::Unavailable, _) => format!("UNAVAILABLE: {counts}"),
        (Summary::Violated, 1) => format!("VIOLATED, once: {counts}"),
        (Summary::Violated, times) => format!("VIOLATED, {times} times: {counts}"),
    };
    if !verdict.has_grants() {
        push(&mut text, format_args!("\nwarning: {NO_GRANTS}"));
    }
    for check in Check::ALL {
        for violation in verdict.of(check).take(SHOWN_MAX) {
            push(&mut text, format_args!("\n\n{}", Timeline(violation).to_string().trim_end()));
        }
        let hidden = verdict.of(check).count().saturating_sub(SHOWN_MAX);
        if hidden > 0 {
            push(&mut text, format_args!("\n  … and {hidden} more of {}", check.name()));
        }
    }
    for Outage { from_ns, until_ns } in &verdict.outages {
        let length = format_ms((until_ns - from_ns) / 1_000_000);
        let from_ms = from_ns / 1_000_000;
        push(
            &mut text,
            format_args!(
                "\noutage: no request succeeded for {length} from {from_ms} ms on, in a period marked as healthy"
            ),
        );
    }
    for not_made in &verdict.not_made {
        push(&mut text, format_args!("\nnot checked: {}: {}", not_made.check.name(), not_made.why));
    }
    if let Some(why) = verdict.outages_not_checked {
        push(&mut text, format_args!("\nnot checked: outages: {why}"));
    }
    text
}

fn push(text: &mut String, more: std::fmt::Arguments<'_>) {
    text.write_fmt(more).expect("writing to a string cannot fail");
}

fn counted(counts: &Counts) -> String {
    let Counts { operations, unknown, refused, grants, takes, reads, locks, processes } = *counts;
    let redis_grants = if takes > 0 { format!(", {}", count(takes, "Redis grant")) } else { String::new() };
    format!(
        "{} ({unknown} unknown, {refused} refused), {}{redis_grants}, {}, {}, {}",
        count(operations, "operation"),
        count(grants, "grant"),
        count(reads, "read"),
        count(locks, "lock"),
        count(processes, "client"),
    )
}
