//! The debug binary and the tests share their dependencies.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use crate::files;

/// Every package that cargo resolves for these arguments, each with its enabled features.
fn resolved(arguments: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--prefix=none", "--format={p} {f}"]).args(arguments);
    let output = tree.current_dir(files::root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().filter(|line| !line.is_empty()).map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn cargo_run_and_the_tests_of_each_crate_select_the_features_of_the_workspace() {
    let workspace = resolved(&["--workspace", "--exclude=bench-peers"]);
    let mut findings = Vec::from_iter(&resolved(&["--edges=no-dev"]) - &workspace);
    let crates = fs::read_dir(files::root().join("crates")).unwrap();
    let crates = crates.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    for name in crates.chain(["holdfast-tests".to_owned()]) {
        findings.extend(&resolved(&["--package=test-features", "--package", &name]) - &workspace);
    }
    files::none(
        &findings,
        "dependencies that are compiled twice: add the missing features to tests/features",
    );
}
