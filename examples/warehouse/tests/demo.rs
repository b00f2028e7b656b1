//! The demo and the workers as their users run them.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the test runner shows what a failed test said"
)]

use std::process::{Command, Output};

use demo_harness::{Cluster, DemoError, Harness};

fn warehouse(args: &[&str]) -> Output {
    let output = Command::new(env!("CARGO_BIN_EXE_warehouse")).args(args).output().unwrap();
    println!("{}", String::from_utf8_lossy(&output.stdout));
    eprintln!("{}", String::from_utf8_lossy(&output.stderr));
    output
}

#[test]
fn the_demo_passes() {
    let output = warehouse(&["demo", "--dev"]);
    let printed = String::from_utf8_lossy(&output.stdout);
    let verdict = printed.lines().last().unwrap_or_default();
    assert!(verdict.starts_with("VERDICT: PASS, all 4 checks"), "{verdict}");
    assert!(output.status.success(), "{}", output.status);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_of_the_readme_succeeds() -> Result<(), DemoError> {
    let mut harness = Harness::open()?;
    let cluster = Cluster::start(&mut harness).await?;
    let readme = include_str!("../README.md").replace("--work 5s", "--work 0s");
    let mut worker = cluster.start_from_readme(&mut harness, env!("CARGO_BIN_EXE_warehouse"), &readme)?;
    assert!(harness.end(&mut worker).await?.success());
    cluster.close(&mut harness).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_exits_with_75_after_its_last_retry() -> Result<(), DemoError> {
    let mut harness = Harness::open()?;
    let cluster = Cluster::start(&mut harness).await?;
    let client = harness.credentials.client(cluster.endpoints())?;
    let _held = client.lock("stock-sync:warehouse-42").acquire().await.unwrap();
    let endpoints = format!("--endpoints={}", cluster.endpoints().join(","));
    let output =
        warehouse(&["sync", &endpoints, "--db=unused", "--event=e", "--retries=2", "--retry-at-most=10ms"]);
    assert_eq!(output.status.code(), Some(75));
    assert_eq!(String::from_utf8_lossy(&output.stdout).matches("busy: retry").count(), 2);
    cluster.close(&mut harness).await
}
