//! The demo and the workers as their users run them.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the test runner shows what a failed test said"
)]

use std::process::{Command, Output};

use stage::{Cluster, DemoError, Harness};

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
    assert!(verdict.starts_with("VERDICT: PASS, all 11 checks"), "{verdict}");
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
