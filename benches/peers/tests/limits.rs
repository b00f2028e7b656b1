//! A whole run, with what needs no other program: the machine's limits.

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

fn text(path: &Path) -> &str {
    path.to_str().expect("temporary folders have plain names")
}

#[test]
fn the_limits_are_measured_kept_and_shown() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("run.json");
    let table = succeeds(&[
        "run",
        "--peers=one-node,two-nodes,echo,disk",
        "--loads=single,pairs:4,hot:4",
        "--rounds=1",
        "--seconds=1",
        "--warm-up-seconds=0",
        "--heat-seconds=0",
        "--about=commit=none",
        "--folder",
        text(folder.path()),
        "--save",
        text(&file),
    ]);
    // The bare disk and the echo know no waiting.
    assert_eq!(table.lines().filter(|line| line.contains("limit: ")).count(), 10, "{table}");

    let tables = succeeds(&["tables", text(&file)]);
    assert!(tables.contains("| limit: one node |") && tables.contains("| limit: two nodes |"), "{tables}");
    assert!(tables.contains("commit none"), "{tables}");

    let left: Vec<_> = std::fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(left, [file], "something was left behind");
}

#[test]
fn a_system_that_fails_does_not_lose_the_results_of_the_others() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("run.json");
    let output = Command::new(env!("CARGO_BIN_EXE_bench-peers"))
        .args([
            "run",
            "--peers=holdfast,echo",
            "--holdfast=false",
            "--loads=single",
            "--rounds=1",
            "--seconds=1",
        ])
        .args(["--folder", text(folder.path()), "--save", text(&file)])
        .output()
        .unwrap();
    assert!(!output.status.success());
    let tables = succeeds(&["tables", text(&file)]);
    assert!(tables.contains("| limit: echo |") && tables.contains("Failed: Holdfast, round 1"), "{tables}");
}
