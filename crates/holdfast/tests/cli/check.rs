//! The verdicts of `holdfast check`, and the load generators `chaos` and `bench` against broken services.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use holdfast_history::{Code, Outcome, Request};
use serde_json::Value;
use test_support::reserve_port;

use crate::fake::{Fake, Reply};
use crate::processes::{Notes, agreeing, holdfast, run, stderr};

const REDIS_GRANT: &str = r#"{"invoke":{"id":9,"process":"c9","at_ns":1,"node":"n1","request":{"take":{"lock":"db","attempt":"a","owner":"a","ttl_ms":500}}}}
{"complete":{"id":9,"at_ns":2,"outcome":{"ok":"done"}}}"#;

/// Histories that `holdfast chaos` wrote.
fn history(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories").join(name)
}

async fn checked(path: &Path, options: &[&str]) -> (i32, String, String) {
    let mut command = holdfast("");
    command.arg("check").arg(path).args(options);
    let output = run(command).await;
    (output.status.code().unwrap(), String::from_utf8(output.stdout.clone()).unwrap(), stderr(&output))
}

#[tokio::test]
async fn the_history_of_a_healthy_cluster_is_clean() {
    let (status, stdout, stderr) = checked(&history("healthy.jsonl"), &[]).await;
    assert_eq!((status, stderr.as_str()), (0, ""), "{stdout}");
    assert!(stdout.starts_with("clean: 95 operations (5 unknown, 23 refused), 13 grants"), "{stdout}");
    assert!(stdout.contains("\nnot checked: no_late_expiry: "), "{stdout}");
}

#[tokio::test]
async fn a_violation_is_shown_as_a_text_timeline_and_in_the_html_report() {
    let notes = Notes::new();
    let page = notes.path("page.html");
    let options = ["--html", page.to_str().unwrap()];
    let (status, stdout, _) = checked(&history("hold-given-up.jsonl"), &options).await;
    assert_eq!(status, 1);
    assert!(stdout.starts_with("VIOLATED"), "{stdout}");
    assert!(stdout.contains("fence 7 was observed at 2856993.234 ms, but fence 1 held the lock"), "{stdout}");
    assert!(stdout.lines().any(|line| line.ends_with("acquire c3-1 for 500 ms")), "{stdout}");
    assert!(notes.read("page.html").unwrap().contains("<svg"));
}

#[tokio::test]
async fn check_finds_a_delivered_grant_that_was_taken_back() {
    let (status, stdout, _) = checked(&history("told-and-taken-back.jsonl"), &[]).await;
    assert_eq!(status, 1);
    assert!(stdout.contains("one attempt was granted twice, with fences 34 and 40"), "{stdout}");
}

#[tokio::test]
async fn the_verdict_in_json_has_the_operations_in_it() {
    let (status, stdout, _) = checked(&history("hold-given-up.jsonl"), &["--json"]).await;
    let verdict: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!((status, verdict["verdict"].as_str()), (1, Some("violated")));
    let violation = &verdict["violations"][0];
    assert_eq!(violation["check"], "no_early_grant");
    assert_eq!(violation["operations"][0]["outcome"]["ok"]["granted"]["fence"], 1);
    let (status, stdout, _) = checked(&history("healthy.jsonl"), &["--json"]).await;
    let verdict: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(
        (status, verdict["verdict"].as_str(), verdict["counts"]["grants"].as_u64()),
        (0, Some("clean"), Some(13))
    );
}

#[tokio::test]
async fn an_unreadable_history_gives_64_and_names_file_line_and_field() {
    let notes = Notes::new();
    let header = r#"{"holdfast_history":1,"clock":null}"#;
    for (text, words) in [
        ("", "line 1: holdfast_history"),
        (r#"{"holdfast_history":9,"clock":null}"#, "version 9 is not supported"),
        (&format!("{header}\n{{\"session\":{{}}}}"), "line 2: unknown variant `session`"),
        (&format!("{header}\n{{\"note\":{{\"text\":\"\"}}}}"), "line 2: missing field `at_ns`"),
    ] {
        let path = notes.path("history");
        std::fs::write(&path, text).unwrap();
        let (status, stdout, stderr) = checked(&path, &[]).await;
        assert_eq!((status, stdout.as_str()), (64, ""), "{stderr}");
        assert!(stderr.contains("history: ") && stderr.contains(words), "{stderr}");
    }
    let (status, _, stderr) = checked(&notes.path("missing"), &[]).await;
    assert!(status == 64 && stderr.contains("cannot read"), "{stderr}");
}

#[tokio::test]
async fn several_files_of_one_run_are_one_history() {
    let notes = Notes::new();
    let text = std::fs::read_to_string(history("hold-given-up.jsonl")).unwrap();
    let (header, rest) = text.split_once('\n').unwrap();
    let is_of_holder = |line: &&str| {
        let value: Value = serde_json::from_str(line).unwrap();
        let id = value["invoke"]["id"].as_u64().or(value["complete"]["id"].as_u64());
        [3, 17, 27, 29].contains(&id.unwrap())
    };
    let (holder, others): (Vec<_>, Vec<_>) = rest.lines().partition(is_of_holder);
    for (name, lines) in [("holder", holder), ("others", others)] {
        std::fs::write(notes.path(name), format!("{header}\n{}\n", lines.join("\n"))).unwrap();
        assert_eq!(checked(&notes.path(name), &[]).await.0, 0, "{name} alone shows nothing");
    }
    let others = notes.path("others");
    assert_eq!(checked(&notes.path("holder"), &[others.to_str().unwrap()]).await.0, 1);
}

/// Runs the clients of `holdfast chaos` against a server.
async fn chaos(endpoints: &str, path: &Path) -> (i32, String) {
    let mut command = holdfast(endpoints);
    command.args(["chaos", "--seconds", "2", "--clients", "4", "--locks", "1", "--history"]).arg(path);
    let output = run(command).await;
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

#[tokio::test]
async fn check_fails_a_service_without_mutual_exclusion() {
    let notes = Notes::new();
    let fake = agreeing(3_000).await;
    let (status, stdout) = chaos(&fake.url(), &notes.path("history")).await;
    assert!(status == 0 && stdout.contains(" operations: "), "{stdout}");
    let (status, stdout, _) = checked(&notes.path("history"), &[]).await;
    assert_eq!(status, 1);
    assert!(stdout.contains("was granted to two attempts"), "{stdout}");
}

#[tokio::test]
async fn a_service_that_returns_only_gateway_errors_causes_no_violation() {
    let notes = Notes::new();
    let fake = Fake::start(|_| Reply::Body(502, "<html>Bad gateway</html>".into())).await;
    assert_eq!(chaos(&fake.url(), &notes.path("history")).await.0, 0);
    let (status, stdout, _) = checked(&notes.path("history"), &[]).await;
    assert_eq!(status, 0, "{stdout}");
    assert!(stdout.contains(", 0 grants"), "{stdout}");
}

#[tokio::test]
async fn an_outage_is_reported_and_fails_the_check_only_on_request() {
    let notes = Notes::new();
    let path = notes.path("history");
    let lines = [
        r#"{"holdfast_history":1,"clock":"test"}"#,
        r#"{"healthy":{"at_ns":0}}"#,
        REDIS_GRANT,
        r#"{"invoke":{"id":1,"process":"c1","at_ns":1000000000,"node":"n1","request":{"read":{"lock":"db"}}}}"#,
        r#"{"fault":{"at_ns":21000000000}}"#,
    ];
    std::fs::write(&path, lines.join("\n")).unwrap();
    for (options, expected, opening) in [(&[][..], 0, "clean: "), (&["--fail-on-outage"], 1, "UNAVAILABLE: ")]
    {
        let (status, stdout, stderr) = checked(&path, options).await;
        assert!(status == expected && stdout.starts_with(opening), "{status}: {stdout}{stderr}");
        assert!(stdout.contains("\noutage: no request succeeded for 20s from 1000 ms on"), "{stdout}");
    }
    let verdict: Value = serde_json::from_str(&checked(&path, &["--json"]).await.1).unwrap();
    assert_eq!(verdict["verdict"], "clean");
    assert_eq!(verdict["outages"][0]["from_ns"], 1_000_000_000);
    assert_eq!(checked(&history("healthy.jsonl"), &["--fail-on-outage"]).await.0, 0);
}

#[tokio::test]
async fn a_history_without_a_grant_gets_a_warning_and_fails_on_request() {
    let notes = Notes::new();
    let (path, header) = (notes.path("history"), r#"{"holdfast_history":6,"clock":"test"}"#);
    std::fs::write(&path, header).unwrap();
    for (options, expected, verdict) in [(&[][..], 0, "clean: "), (&["--fail-on-outage"], 1, "UNAVAILABLE: ")]
    {
        let (status, stdout, _) = checked(&path, options).await;
        assert!(status == expected && stdout.starts_with(verdict), "{status}: {stdout}");
        assert!(stdout.contains("\nwarning: the history has no grants"), "{stdout}");
    }
    let verdict: Value = serde_json::from_str(&checked(&path, &["--json"]).await.1).unwrap();
    assert!(verdict["warnings"][0].is_string(), "{verdict}");
    assert_eq!(verdict["not_made"].as_array().unwrap().last().unwrap()["check"], "outages");

    std::fs::write(&path, format!("{header}\n{REDIS_GRANT}")).unwrap();
    let (status, stdout, _) = checked(&path, &["--fail-on-outage"]).await;
    assert!(status == 0 && !stdout.contains("warning"), "{status}: {stdout}");
    assert!(stdout.contains("\nnot checked: outages: "), "{stdout}");
}

#[tokio::test]
async fn chaos_records_failed_connections_to_both_ports_as_refused_reads_and_exits_with_69() {
    let (notes, closed) = (Notes::new(), reserve_port(Ipv4Addr::LOCALHOST));
    let urls = ["http", "redis"].map(|scheme| format!("{scheme}://{closed}"));
    let mut command = holdfast(&urls[0]);
    command
        .args(["chaos", "--seconds", "2", "--redis-endpoints", &urls[1], "--history"])
        .arg(notes.path("history"));
    let output = run(command).await;
    assert_eq!(output.status.code(), Some(69), "{output:?}");
    let operations = holdfast_history::read(notes.read("history").unwrap().as_bytes()).unwrap().operations;
    for url in urls {
        assert!(stderr(&output).contains(&format!("{url} never responded")), "{output:?}");
        assert!(operations.iter().any(|operation| *operation.node == url), "{url}");
    }
    for operation in operations {
        assert!(matches!(operation.request, Request::Read { .. }), "{operation:?}");
        assert_eq!(operation.outcome, Outcome::Refused(Code::NoLeader.into()));
    }
}

#[tokio::test]
async fn chaos_only_warns_about_a_dead_endpoint_if_another_one_responds() {
    let (notes, fake) = (Notes::new(), agreeing(3_000).await);
    let dead = format!("redis://{}", reserve_port(Ipv4Addr::LOCALHOST));
    let mut command = holdfast(&fake.url());
    command
        .args(["chaos", "--seconds", "2", "--redis-endpoints", &dead, "--history"])
        .arg(notes.path("history"));
    let output = run(command).await;
    assert!(
        output.status.success() && stderr(&output).contains(&format!("{dead} never responded")),
        "{output:?}"
    );
}

#[tokio::test]
async fn bench_exits_with_69_if_its_requests_hang() {
    let fake = Fake::start(|seen| {
        if seen.path.ends_with("/acquire") { Reply::Hang } else { Reply::Body(404, String::new()) }
    })
    .await;
    let mut command = holdfast(&fake.url());
    command.args("bench single --seconds 1 --warm-up-seconds 0 --repetitions 1".split(' '));
    let output = run(command).await;
    assert_eq!(output.status.code(), Some(69), "{output:?}");
    assert!(stderr(&output).contains("no `single` operation completed"), "{output:?}");
}
