//! A whole run with Holdfast alone, which needs none of the peers.

#![allow(clippy::unwrap_used, reason = "a test may")]

use std::path::Path;
use std::process::Command;

fn succeeds(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_bench-peers")).args(arguments).output();
    let output = output.expect("the program was built for this test");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {errors}");
    String::from_utf8(output.stdout).expect("it prints text")
}

/// Cargo puts both binaries in the same directory.
fn holdfast() -> String {
    format!(
        "--holdfast={}",
        Path::new(env!("CARGO_BIN_EXE_bench-peers")).with_file_name("holdfast").display()
    )
}

fn text(path: &Path) -> &str {
    path.to_str().expect("temporary folders have plain names")
}

#[test]
fn a_run_is_measured_saved_and_shown() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("run.json");
    let table = succeeds(&[
        "run",
        "--peers=holdfast",
        &holdfast(),
        "--loads=single,hot:4",
        "--failover-rounds=0",
        "--rounds=1",
        "--seconds=1",
        "--warm-up-seconds=0",
        "--about=commit=none",
        "--folder",
        text(directory.path()),
        "--save",
        text(&file),
    ]);
    assert!(table.contains("| single:1 | hot:4 |") && table.contains("| Holdfast |"), "{table}");
    assert!(table.contains("commit none"), "{table}");
    assert_eq!(succeeds(&["tables", text(&file)]), table);

    let left: Vec<_> =
        std::fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(left, [file], "something was left behind");
}

#[test]
fn the_redis_port_is_measured_through_all_nodes() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("run.json");
    let options = ["--loads=pairs:3:all,reads:2", "--rounds=1", "--seconds=1", "--warm-up-seconds=0"];
    let files = ["--folder", text(directory.path()), "--save", text(&file)];
    let table = succeeds(&[&["run", "--peers=holdfast-redis", &holdfast()], &options[..], &files].concat());
    assert!(table.contains("refused takes") && table.contains("pipelines of 16"), "{table}");
    assert!(table.contains("| Holdfast, Redis port, spread |"), "{table}");
    assert!(table.contains("servers' processor time") && table.contains("the generator's share"), "{table}");
    assert!(!table.contains("failed"), "{table}");
    assert!(succeeds(&["chart", text(&file)]).starts_with("<svg"));
}

#[test]
fn two_builds_are_compared_over_http_and_the_redis_port() {
    let (directory, program) = (tempfile::tempdir().unwrap(), holdfast().replace("--holdfast=", ""));
    let options = ["--peers=holdfast,holdfast-redis", "--loads=renew:2", "--rounds=1", "--seconds=0.2"];
    let table = succeeds(
        &[&["compare", &program, &program, "--folder", text(directory.path())], &options[..]].concat(),
    );
    assert!(table.contains("| Holdfast: renew:2 |") && table.contains("Redis port: renew:2 |"), "{table}");
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0, "something was left behind");
}

#[test]
fn a_system_that_fails_does_not_lose_the_results_of_the_others() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("run.json");
    let output = Command::new(env!("CARGO_BIN_EXE_bench-peers"))
        .args([
            "run",
            "--peers=holdfast,redis",
            &holdfast(),
            "--redis=false",
            "--failover-rounds=0",
            "--loads=single",
            "--rounds=1",
            "--seconds=1",
        ])
        .args(["--folder", text(directory.path()), "--save", text(&file)])
        .output()
        .unwrap();
    assert!(!output.status.success());
    let tables = succeeds(&["tables", text(&file)]);
    assert!(tables.contains("| Holdfast |") && tables.contains("Failed: Redis, synced, round 1"), "{tables}");
}
