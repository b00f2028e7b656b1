//! Checks which crates and features are built into the `holdfast` binary and the Rust client.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use crate::files;

/// Each crate of a build with these options, as a line with its name, version and features.
fn crates_of(options: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args([
            "tree",
            "--frozen",
            "--color=never",
            "--prefix=none",
            "--edges=normal,no-proc-macro",
            "--format={p} [{f}]",
        ])
        .args(options)
        .current_dir(files::root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let lines = String::from_utf8(output.stdout).unwrap();
    lines
        .lines()
        .filter(|line| !line.is_empty())
        .map(|line| line.trim_end_matches(" (*)").to_owned())
        .collect()
}

fn names_of(options: &[&str]) -> Vec<String> {
    crates_of(options).iter().map(|line| line.split(' ').next().unwrap().to_owned()).collect()
}

#[test]
fn the_binary_has_no_test_features() {
    let crates = crates_of(&["--package=holdfast"]).into_iter();
    let findings: Vec<_> =
        crates.filter(|line| line.contains("test-util") || line.contains("planted-bugs")).collect();
    files::none(&findings, "crates with features for tests");
}

#[test]
fn a_plain_cargo_build_compiles_only_the_product() {
    let product = names_of(&["--package=holdfast"]);
    let mut others = names_of(&[]);
    let of_test_features = ["test-features", "futures-io", "cmov", "ctutils"];
    others.retain(|name| !product.contains(name) && !of_test_features.contains(&name.as_str()));
    files::none(
        &others,
        "crates that a plain build compiles besides the product and the features of its tests",
    );
}

#[test]
fn the_notices_list_every_crate_in_the_binary() {
    let notices = files::text(Path::new("THIRD-PARTY-NOTICES"));
    let mut names = names_of(&["--package=holdfast"]);
    names.retain(|name| !name.starts_with("holdfast") && !notices.contains(&format!("\n{name} (")));
    files::none(&names, "crates without a notice: run scripts/generate-notices");
}

#[test]
fn the_rust_client_brings_nothing_that_only_a_node_needs() {
    let of_nodes = |options: &[&str]| {
        let mut names = names_of(options);
        names.retain(|name| {
            ["axum", "openraft", "rcgen", "sled", "tempfile", "utoipa"].contains(&name.as_str())
        });
        names
    };
    assert_eq!(of_nodes(&["--package=holdfast-client"]), ["utoipa"]);
    files::none(&of_nodes(&["--package=holdfast-client", "--no-default-features"]), "crates of a node");
}
