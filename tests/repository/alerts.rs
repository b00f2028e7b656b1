//! Every alert says how bad it is, what is wrong and what to do, and has its section in the operators' page.

use std::collections::BTreeSet;
use std::path::Path;

use crate::files;

const ALERTS: &str = "monitoring/alerts.yml";
const RUNBOOK: &str = "docs/operate/alerts.md";

const STUCK_LOCK: &str = "runbook: docs/operate/stuck-lock.md\n";

/// The alerts, each with all that stands behind it.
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
    files::none(&findings, "alerts that do not say enough");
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
