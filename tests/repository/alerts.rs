//! Every alert has a severity, a description, a remedy and a section in the runbook.

use std::collections::BTreeSet;
use std::path::Path;

use holdfast_replica::requests::{CheckKind, Severity};

use crate::files;

const ALERTS: &str = "monitoring/alerts.yml";
const RUNBOOK: &str = "docs/operate/alerts.md";

const STUCK_LOCK: &str = "runbook: docs/operate/stuck-lock.md\n";

/// Each alert's name and definition.
fn alerts(text: &str) -> Vec<(&str, &str)> {
    let parts = text.split("- alert: ").skip(1);
    parts.map(|part| part.split_once('\n').expect("an alert has lines")).collect()
}

/// The alerts that have a section of their own.
fn explained(text: &str) -> BTreeSet<&str> {
    text.lines().filter_map(|line| line.strip_prefix("### ")).collect()
}

#[test]
fn every_alert_has_a_severity_and_an_action() {
    let text = files::text(Path::new(ALERTS));
    let alerts = alerts(&text);
    let mut findings = Vec::new();
    for (name, body) in &alerts {
        let has_severity =
            ["warning", "critical"].iter().any(|it| body.contains(&format!("{{severity: {it}}}")));
        if !has_severity {
            findings.push(format!("{name} has no severity, or an unknown one"));
        }
        let runbook = format!("runbook: {RUNBOOK}#{}\n", name.to_lowercase());
        let runbook = if body.contains(STUCK_LOCK) { STUCK_LOCK } else { &runbook };
        for part in ["summary: \"", "description: \"", runbook] {
            if !body.contains(part) {
                findings.push(format!("{name} lacks {}", part.trim()));
            }
        }
    }
    assert!(alerts.len() > 10, "{alerts:?}");
    files::none(&findings, "incomplete alerts");
}

#[test]
fn alerts_and_their_documentation_match() {
    let (text, runbook) = (files::text(Path::new(ALERTS)), files::text(Path::new(RUNBOOK)));
    let names: BTreeSet<_> = alerts(&text).into_iter().map(|(name, _)| name).collect();
    let explained = explained(&runbook);
    let missing = names.difference(&explained).map(|name| format!("{name} is not explained"));
    let superfluous = explained.difference(&names).map(|name| format!("{name} is no alert"));
    files::none(&missing.chain(superfluous).collect::<Vec<_>>(), "alerts and their explanations");
}

/// The series that a check's alert must query: the check's own series, or the underlying metric.
fn series_of(check: CheckKind) -> String {
    let measurement = match check.subject() {
        "running" | "membership" | "leader" | "recovery" => "holdfast_ready == 0",
        "backups" => "holdfast_backup_failures_total",
        "certificates" => "holdfast_certificate_",
        "descriptors" => "process_open_fds",
        "disk" => "holdfast_disk_free_bytes",
        "log_lines" => "holdfast_log_lines_dropped_total",
        "own_store" => "holdfast_node_store_stopped",
        "redis_memory" => "holdfast_redis_key_bytes",
        "stalls" => "holdfast_stalls_total",
        "syncs" => "holdfast_log_sync_duration_seconds",
        "table_memory" => "holdfast_table_bytes",
        "wall_clock" => "holdfast_wall_clock_ahead_seconds",
        subject => return format!("=\"{subject}\"}}"),
    };
    measurement.into()
}

#[test]
fn every_check_more_severe_than_a_hint_has_an_alert_on_its_metric() {
    let text = files::text(Path::new(ALERTS));
    let alerts = alerts(&text);
    for check in CheckKind::ALL {
        let Some(alert) = check.alert() else {
            assert_eq!(check.severity(), Severity::Hint, "{check:?} has no alert");
            continue;
        };
        let series = series_of(*check);
        assert!(
            alerts.iter().any(|(name, body)| *name == alert && body.contains(&series)),
            "{alert} does not read {series}"
        );
    }
}

#[test]
fn the_manual_has_the_table_of_checks() {
    let page = files::text(Path::new("docs/operate/health.md"));
    let row = |check: &CheckKind| {
        let words = format!("{:?} | {:?}", check.severity(), check.restart()).to_lowercase();
        let link = |alert: &str| {
            format!("[{}](alerts.md#{})", alert.trim_start_matches("Holdfast"), alert.to_lowercase())
        };
        format!("| `{}` | {words} | {} |", check.subject(), check.alert().map_or_else(|| "none".into(), link))
    };
    let missing: Vec<_> = CheckKind::ALL.iter().map(row).filter(|row| !page.contains(row)).collect();
    files::none(&missing, "rows that docs/operate/health.md lacks");
}
