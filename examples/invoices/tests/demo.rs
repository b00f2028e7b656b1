//! The demo and the instances as their users run them.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the test runner shows what a failed test said"
)]

use std::process::{Command, Output};

use demo_harness::{Cluster, DemoError, Harness};
use private_databases::PrivatePostgres;

fn invoices(args: &[&str]) -> Output {
    let output = Command::new(env!("CARGO_BIN_EXE_invoices")).args(args).output().unwrap();
    println!("{}", String::from_utf8_lossy(&output.stdout));
    eprintln!("{}", String::from_utf8_lossy(&output.stderr));
    output
}

fn assert_passed(output: &Output) {
    let printed = String::from_utf8_lossy(&output.stdout);
    let verdict = printed.lines().last().unwrap_or_default();
    assert!(verdict.starts_with("VERDICT: PASS, all 14 checks"), "{verdict}");
    assert!(output.status.success(), "{}", output.status);
}

#[test]
fn the_demo_passes_on_sqlite() {
    assert_passed(&invoices(&["demo", "--dev"]));
}

#[test]
fn the_demo_passes_on_postgres() {
    let Some(postgres) = PrivatePostgres::start() else { return };
    assert_passed(&invoices(&["demo", "--dev", "--db", &postgres.new_database("demo")]));
}

#[test]
fn a_demo_without_its_cluster_fails_and_says_so() {
    // This listener closes every connection. Keeping it open stops another test from using the port.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let nobody = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || listener.incoming().for_each(drop));
    let output = invoices(&["demo", "--endpoints", &nobody]);
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(
        printed.contains("VERDICT: FAIL") && printed.contains("no endpoint returned a usable response"),
        "{printed}"
    );
    assert_eq!(output.status.code(), Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_crontab_of_the_readme_retries_a_failed_run_and_skips_a_complete_one() -> Result<(), DemoError> {
    let mut harness = Harness::open()?;
    let cluster = Cluster::start(&mut harness).await?;
    let mut lines = include_str!("../README.md").lines();
    let line = lines.find_map(|line| line.strip_prefix("0 4-7 * * * /usr/local/bin/invoices ")).unwrap();
    let shown = line.split(' ').find(|word| word.starts_with("http://")).unwrap();
    let script = format!("exec \"$0\" {}", line.replace(shown, &cluster.endpoints().join(",")));
    for (name, db, printed, status) in [
        ("failing", "missing/invoices.db", "acquired", 1),
        ("retry", "invoices.db", "finished", 0),
        ("late", "invoices.db", "skipping", 0),
    ] {
        let script = script.replace("postgres://user@host/database", db);
        let mut command = Command::new("sh");
        command.args(["-c", &script, env!("CARGO_BIN_EXE_invoices")]).current_dir(harness.directory());
        let mut worker = harness.start(name, command)?;
        harness.line(&worker, printed).await?;
        assert_eq!(harness.end(&mut worker).await?.code(), Some(status));
    }
    cluster.close(&mut harness).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_of_the_readme_runs_the_job_once() -> Result<(), DemoError> {
    let mut harness = Harness::open()?;
    let cluster = Cluster::start(&mut harness).await?;
    let readme = include_str!("../README.md").replace("\\\n", " ").replace("--work 2s", "--work 0s");
    let line = readme.lines().find_map(|line| line.strip_prefix("invoices ")).unwrap();
    let shown = line.split(' ').find(|word| word.starts_with("http://")).unwrap();
    let script = format!("exec \"$0\" {}", line.replace(shown, &cluster.endpoints().join(",")));
    for (name, printed) in [("first", "finished"), ("late", "skipping")] {
        let mut command = Command::new("sh");
        command.args(["-c", &script, env!("CARGO_BIN_EXE_invoices")]).current_dir(harness.directory());
        let mut worker = harness.start(name, command)?;
        harness.line(&worker, printed).await?;
        assert!(harness.end(&mut worker).await?.success());
    }
    cluster.close(&mut harness).await
}
