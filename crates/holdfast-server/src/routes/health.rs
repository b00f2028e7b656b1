//! The health of a node: liveness, readiness, metrics and the digest of its state.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Instant;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::ACCEPT;
use axum::response::{IntoResponse, Response};
use holdfast_api::{Digest, Health, ReadyCheck, ReadyWarning};
use holdfast_service::ServiceMetrics;
use holdfast_service::node::{Check, CheckKind, NodeStatus, Severity, Warning};
use tokio::task::spawn_blocking;

use super::params::{Format, Verbosity};
use crate::health::Problems;
use crate::http::{ApiError, ApiResult, App, AppState, Call, Query, typed};
use crate::issuer_keys;
use crate::metrics;

const TEXT: &str = "text/plain; charset=utf-8";

/// Returns 200 while the process is running.
#[utoipa::path(get, path = "/livez",
    responses((status = OK, description = "The node is alive.", body = Health)))]
pub(super) async fn livez() -> Json<Health> {
    Json(Health { status: "alive".into(), ..Health::default() })
}

/// Returns 200 if the node is ready, and 503 otherwise.
#[utoipa::path(get, path = "/readyz", params(Verbosity), responses(
    (status = OK, description = "The node is ready.", content((Health = "application/json"), (String = "text/plain"))),
    (status = SERVICE_UNAVAILABLE, body = String)))]
pub(super) async fn readyz(
    State(app): AppState,
    call: Call,
    Query(Verbosity { verbose, format }): Query<Verbosity>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    if !verbose && format != Some(Format::Text) {
        app.service.readiness(&call.context).await?;
        return Ok(Json(Health { status: "ready".into(), ..Health::default() }).into_response());
    }
    let (status, error) = app.service.readiness_report(&call.context).await?;
    let findings = spawn_blocking(move || Findings::at(&app, status)).await?;
    if format.unwrap_or_else(|| accepted_format(&headers)) == Format::Text {
        return Ok(match error {
            Some(error) => ApiError::from(error).with_body(TEXT, findings.lines()),
            None => typed(TEXT, findings.lines()),
        });
    }
    let (checks, warnings) = Some(findings.into_parts()).unzip();
    if let Some(mut error) = error {
        (error.0.checks, error.0.warnings) = (checks, warnings);
        return Err(error.into());
    }
    Ok(Json(Health { status: "ready".into(), checks, warnings }).into_response())
}

/// Returns the node's Prometheus metrics.
#[utoipa::path(get, path = "/metrics",
    responses((status = OK, description = "The metrics.", body = String)))]
pub(super) async fn metrics(State(app): AppState, call: Call) -> ApiResult<Response> {
    let service = app.service.metrics(&call.context).await?;
    Ok(typed(metrics::CONTENT_TYPE, spawn_blocking(move || scrape(&app, service)).await?))
}

fn scrape(app: &App, service: ServiceMetrics) -> String {
    let status = app.service.status();
    let active: Vec<_> = warnings(app, &status).into_iter().map(|warning| warning.about.subject()).collect();
    metrics::encode(metrics::Scrape {
        status,
        service,
        upstream: app.upstream.metrics(),
        warnings: warnings_about().map(|about| (about, active.contains(&about))).collect(),
        stalls: app.health.stalls(),
        version: app.version,
        http: &app.metrics,
        tls: &app.transport.metrics,
    })
}

/// Hashes the replicated state. The hash is equal on all nodes at the same log index.
#[utoipa::path(get, path = "/debug/digest",
    responses((status = OK, description = "The log index and the hash.", body = Digest)))]
pub(super) async fn digest(State(app): AppState, call: Call) -> ApiResult<Json<Digest>> {
    Ok(Json(app.service.digest(&call.context).await?))
}

/// The subjects of all possible warnings.
fn warnings_about() -> impl Iterator<Item = &'static str> {
    let warnings = CheckKind::ALL.iter().filter(|kind| kind.severity() != Severity::Unready);
    warnings.map(|kind| kind.subject()).collect::<BTreeSet<_>>().into_iter()
}

/// The warnings of the replica and of the process. It reads files, so call it on a blocking thread.
fn warnings(app: &App, status: &NodeStatus) -> Vec<Warning> {
    let of_process = app.health.warnings(&app.metrics.connections, &status.peer_stats, Instant::now());
    let of_issuers = issuer_keys::warning(&app.service);
    status
        .warnings
        .iter()
        .cloned()
        .chain(of_process)
        .chain(app.transport.warnings())
        .chain(app.upstream.warnings())
        .chain(app.service.warnings())
        .chain(of_issuers)
        .collect()
}

/// The node's failed checks and warnings. It also passes them on to the other members.
pub(crate) fn problems(app: &App) -> Problems {
    let findings = Findings::at(app, app.service.status());
    app.service.publish_vitals(&findings.warnings);
    let failed = findings.checks.into_iter().filter_map(|check| Some((check.kind, check.failure?)));
    failed.chain(findings.warnings.into_iter().map(|warning| (warning.about, warning.detail))).collect()
}

/// Browsers and curl accept everything, and get text.
fn accepted_format(headers: &HeaderMap) -> Format {
    let mut accepted = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    if accepted.any(|value| value.contains("json")) { Format::Json } else { Format::Text }
}

/// The results of a node's checks, and its warnings.
#[derive(Debug)]
struct Findings {
    checks: Vec<Check>,
    warnings: Vec<Warning>,
}

impl Findings {
    fn at(app: &App, status: NodeStatus) -> Self {
        let warnings = warnings(app, &status);
        Self::of(status.checks, warnings, app.service.is_closing())
    }

    fn of(mut checks: Vec<Check>, warnings: Vec<Warning>, is_closing: bool) -> Self {
        let running = checks.iter_mut().find(|check| check.kind == CheckKind::Running);
        if let Some(check) = running.filter(|_| is_closing) {
            check.failure.get_or_insert_with(|| "the node is shutting down".into());
        }
        Self { checks, warnings }
    }

    /// One line per item: `[+]` for a passed check, `[-]` for a failed one, `[!]` for a warning.
    fn lines(&self) -> String {
        let mut lines = String::new();
        for check in &self.checks {
            let (name, detail) = (check.kind.subject(), &check.detail);
            let between = |sign| if detail.is_empty() { "" } else { sign };
            let written = match &check.failure {
                None => writeln!(lines, "[+] {name} ok{}{detail}", between(": ")),
                Some(failure) => writeln!(lines, "[-] {name}: {failure}{}{detail}", between("; ")),
            };
            written.expect("writing to a string does not fail");
        }
        for Warning { about, detail } in &self.warnings {
            writeln!(lines, "[!] {}: {detail}", about.subject()).expect("writing to a string does not fail");
        }
        let is_ready = self.checks.iter().all(|check| check.failure.is_none());
        lines.push_str(if is_ready { "ready\n" } else { "not ready\n" });
        lines
    }

    fn into_parts(self) -> (Vec<ReadyCheck>, Vec<ReadyWarning>) {
        let check = |check: Check| ReadyCheck {
            name: check.kind.subject().into(),
            ok: check.failure.is_none(),
            detail: match check.failure {
                Some(failure) if check.detail.is_empty() => failure,
                Some(failure) => format!("{failure}; {}", check.detail),
                None => check.detail,
            },
        };
        let warning =
            |warning: Warning| ReadyWarning { name: warning.about.subject().into(), detail: warning.detail };
        (self.checks.into_iter().map(check).collect(), self.warnings.into_iter().map(warning).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(kind: CheckKind, failure: Option<&str>, detail: &str) -> Check {
        Check { kind, failure: failure.map(Into::into), detail: detail.into() }
    }

    fn checks() -> Vec<Check> {
        vec![
            check(CheckKind::Running, None, ""),
            check(CheckKind::Log, None, "entries up to 7"),
            check(CheckKind::Leader, Some("no leader is elected"), "none heard of for 3 s"),
        ]
    }

    fn warnings() -> Vec<Warning> {
        vec![Warning { about: CheckKind::Syncs, detail: "they are slow".into() }]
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
    fn a_node_that_is_shutting_down_fails_its_first_check() {
        let (checks, _) = Findings::of(checks(), warnings(), true).into_parts();
        assert_eq!((checks[0].ok, checks[0].detail.as_str()), (false, "the node is shutting down"));
        assert_eq!(checks[2].detail, "no leader is elected; none heard of for 3 s");
    }

    #[test]
    fn json_is_returned_only_if_the_accept_header_lists_it_explicitly() {
        let accepted_format = |accept: &'static str| {
            accepted_format(&HeaderMap::from_iter([(
                ACCEPT,
                hyper::header::HeaderValue::from_static(accept),
            )]))
        };
        assert_eq!(accepted_format("*/*"), Format::Text);
        assert_eq!(accepted_format("text/html, */*;q=0.8"), Format::Text);
        assert_eq!(accepted_format("application/json"), Format::Json);
        assert_eq!(super::accepted_format(&HeaderMap::new()), Format::Text);
    }
}
