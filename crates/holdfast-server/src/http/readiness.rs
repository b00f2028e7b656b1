//! `GET /readyz`: whether this node can serve, and with `verbose` all that was looked at.

use std::fmt::Write as _;
use std::time::Instant;

use holdfast_api::{ErrorCode, Health, ReadyCheck, ReadyWarning};
use holdfast_replica::requests::{Check, CheckKind, NodeStatus, Warning};
use hyper::HeaderMap;
use hyper::header::ACCEPT;

use super::answer::Reply;
use super::failure::{Failure, TEXT};
use super::handlers::{Handled, query};
use super::json;
use super::query::Format;
use super::service::{Call, Service};
use crate::ailments::{self, Complaints};

/// What is said of a node that has been told to stop, whatever else there is to say.
const CLOSING: &str = "This node is shutting down.";

/// 200 only while this node can serve, in whatever form it is asked for.
pub(super) fn readyz(service: &Service, call: &Call) -> Handled {
    let query = query(call, &["verbose", "format"])?;
    let format = query.format()?;
    // The short answer has one form only.
    let is_verbose = query.mark("verbose")? || format == Some(Format::Text);
    let status = service.replica.status();
    let obstacle = match (service.is_closing(), &status.not_ready) {
        (true, _) => Some(CLOSING.to_owned()),
        (false, Some(reason)) => Some(format!("This node is not ready: {reason}.")),
        (false, None) => None,
    };
    if !is_verbose {
        return match obstacle {
            Some(detail) => Err(Failure::new(ErrorCode::NoLeader, detail)),
            None => Ok(Reply::json(json::bytes(&ready(None)))),
        };
    }
    let findings = Findings::at(service, status);
    let format = format.unwrap_or_else(|| wanted(&call.head.headers));
    match (obstacle, format) {
        (None, Format::Text) => Ok(Reply::new(TEXT, findings.lines())),
        (None, Format::Json) => Ok(Reply::json(json::bytes(&ready(Some(findings))))),
        (Some(detail), Format::Text) => Err(Failure::unready_in_lines(detail, findings.lines())),
        (Some(detail), Format::Json) => Err(Failure::unready(detail, ready(Some(findings)))),
    }
}

/// All that there may be warnings about.
pub(super) fn warnings_about() -> impl Iterator<Item = &'static str> {
    Warning::ABOUT.into_iter().chain(ailments::ABOUT)
}

/// What is wrong with the node and with its process.
pub(super) fn warnings(service: &Service, status: &NodeStatus) -> Vec<Warning> {
    let of_process = service.ailments.warnings(&service.metrics, &status.peer_stats, Instant::now());
    status.warnings.iter().cloned().chain(of_process).collect()
}

impl Service {
    /// All that ails the node.
    pub(crate) fn complaints(&self) -> Complaints {
        let findings = Findings::at(self, self.replica.status());
        let lacks = findings
            .checks
            .into_iter()
            .filter_map(|check| check.failure.map(|obstacle| (("not ready", check.kind.as_str()), obstacle)));
        let warned =
            findings.warnings.into_iter().map(|warning| (("warning", warning.about), warning.detail));
        lacks.chain(warned).collect()
    }
}

fn ready(findings: Option<Findings>) -> Health {
    let (checks, warnings) = findings.map(Findings::into_parts).unzip();
    Health { status: "ready".into(), checks, warnings }
}

/// JSON for whoever accepts JSON by name, lines for everybody else: people look with a browser or with curl.
fn wanted(headers: &HeaderMap) -> Format {
    let mut accepted = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    if accepted.any(|value| value.contains("json")) { Format::Json } else { Format::Text }
}

/// What was found at a node.
#[derive(Debug)]
struct Findings {
    checks: Vec<Check>,
    warnings: Vec<Warning>,
}

impl Findings {
    fn at(service: &Service, status: NodeStatus) -> Self {
        let warnings = warnings(service, &status);
        Self::of(status.checks, warnings, service.is_closing())
    }

    fn of(mut checks: Vec<Check>, warnings: Vec<Warning>, is_closing: bool) -> Self {
        let running = checks.iter_mut().find(|check| check.kind == CheckKind::Running);
        if let Some(check) = running.filter(|_| is_closing) {
            check.failure.get_or_insert_with(|| "the node is shutting down".into());
        }
        Self { checks, warnings }
    }

    /// A line for each thing, and what it comes to: `[+]` for what is well, `[-]` for what is missing, `[!]` for what is
    /// wrong although the node may serve.
    fn lines(&self) -> String {
        let mut lines = String::new();
        for check in &self.checks {
            let (name, detail) = (check.kind.as_str(), &check.detail);
            let between = |sign| if detail.is_empty() { "" } else { sign };
            let written = match &check.failure {
                None => writeln!(lines, "[+] {name} ok{}{detail}", between(": ")),
                Some(obstacle) => writeln!(lines, "[-] {name}: {obstacle}{}{detail}", between("; ")),
            };
            written.expect("writing to a string does not fail");
        }
        for Warning { about, detail } in &self.warnings {
            writeln!(lines, "[!] {about}: {detail}").expect("writing to a string does not fail");
        }
        let is_ready = self.checks.iter().all(|check| check.failure.is_none());
        lines.push_str(if is_ready { "ready\n" } else { "not ready\n" });
        lines
    }

    fn into_parts(self) -> (Vec<ReadyCheck>, Vec<ReadyWarning>) {
        let check = |check: Check| ReadyCheck {
            name: check.kind.as_str().into(),
            ok: check.failure.is_none(),
            detail: match check.failure {
                Some(obstacle) if check.detail.is_empty() => obstacle,
                Some(obstacle) => format!("{obstacle}; {}", check.detail),
                None => check.detail,
            },
        };
        let warning = |warning: Warning| ReadyWarning { name: warning.about.into(), detail: warning.detail };
        (self.checks.into_iter().map(check).collect(), self.warnings.into_iter().map(warning).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(need: CheckKind, obstacle: Option<&str>, detail: &str) -> Check {
        Check { kind: need, failure: obstacle.map(Into::into), detail: detail.into() }
    }

    fn checks() -> Vec<Check> {
        vec![
            check(CheckKind::Running, None, ""),
            check(CheckKind::Log, None, "entries up to 7"),
            check(CheckKind::Leader, Some("no leader is elected"), "none heard of for 3 s"),
        ]
    }

    fn warnings() -> Vec<Warning> {
        vec![Warning { about: "syncs", detail: "they are slow".into() }]
    }

    #[test]
    fn each_check_and_each_warning_has_its_line() {
        let findings = Findings::of(checks(), warnings(), false);
        let expected = "[+] running ok\n[+] log ok: entries up to 7\n\
                        [-] leader: no leader is elected; none heard of for 3 s\n[!] syncs: they are slow\nnot ready\n";
        assert_eq!(findings.lines(), expected);
    }

    #[test]
    fn warnings_alone_do_not_make_a_node_unready() {
        let lines = Findings::of(vec![check(CheckKind::Running, None, "")], warnings(), false).lines();
        assert_eq!(lines, "[+] running ok\n[!] syncs: they are slow\nready\n");
    }

    #[test]
    fn a_node_that_closes_is_not_running() {
        let (checks, _) = Findings::of(checks(), warnings(), true).into_parts();
        assert_eq!((checks[0].ok, checks[0].detail.as_str()), (false, "the node is shutting down"));
        assert_eq!(checks[2].detail, "no leader is elected; none heard of for 3 s");
    }

    #[test]
    fn whatever_may_be_warned_of_has_a_name_of_its_own() {
        let mut names: Vec<_> = warnings_about().collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), warnings_about().count());
    }

    #[test]
    fn only_whoever_accepts_json_by_name_gets_it() {
        let wanted = |accept: &'static str| {
            wanted(&HeaderMap::from_iter([(ACCEPT, hyper::header::HeaderValue::from_static(accept))]))
        };
        assert_eq!(wanted("*/*"), Format::Text);
        assert_eq!(wanted("text/html, */*;q=0.8"), Format::Text);
        assert_eq!(wanted("application/json"), Format::Json);
        assert_eq!(super::wanted(&HeaderMap::new()), Format::Text);
    }
}
