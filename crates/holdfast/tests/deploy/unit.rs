//! systemd accepts the unit, and its settings match the program.

use std::process::Command;

use holdfast_server::STOP_TIMEOUT;

use crate::tools::{is_installed, said, succeeds, text};

const UNIT: &str = "deploy/systemd/holdfast.service";
/// The highest acceptable exposure score from `systemd-analyze security`, out of 10.
const EXPOSURE_MAX: f64 = 1.5;

/// A copy of the unit in its own directory, pointing to the binary under test.
fn installed() -> (tempfile::TempDir, std::path::PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("holdfast.service");
    let unit = text(UNIT);
    let here = unit.replace("/usr/bin/holdfast", env!("CARGO_BIN_EXE_holdfast"));
    assert_ne!(unit, here);
    std::fs::write(&path, here).unwrap();
    (directory, path)
}

#[test]
fn the_unit_passes_systemd_verify_and_the_exposure_limit() {
    if !is_installed("systemd-analyze") {
        return;
    }
    let (_directory, path) = installed();
    let said =
        said(&Command::new("systemd-analyze").args(["verify", "--man=no"]).arg(&path).output().unwrap());
    assert_eq!(said, "");
    let said = succeeds(
        Command::new("systemd-analyze").args(["security", "--offline=true", "--no-pager"]).arg(&path),
    );
    let overall = said.lines().find(|line| line.contains("Overall exposure level")).unwrap();
    let level: f64 = overall.split(": ").nth(1).unwrap().split(' ').next().unwrap().parse().unwrap();
    assert!(level <= EXPOSURE_MAX, "{said}");
}

/// Parses the seconds between `key` and the end of its line. The suffix `s` is optional.
fn seconds(file: &str, key: &str) -> u64 {
    let text = text(file);
    let values: Vec<u64> = text
        .lines()
        .filter_map(|line| line.trim_start().trim_start_matches("- ").strip_prefix(key))
        .map(|value| value.trim().trim_end_matches(['s', '}']).parse().unwrap())
        .collect();
    assert_eq!(values.len(), 1, "{file} has one {key}");
    values[0]
}

#[test]
fn every_deployments_grace_period_exceeds_the_nodes_stop_timeout() {
    let needed = STOP_TIMEOUT.as_secs();
    let statefulset = "deploy/kubernetes/statefulset.yaml";
    let before_the_signal = seconds(statefulset, "preStop: {sleep: {seconds:");
    for (left, who) in [
        (seconds(UNIT, "TimeoutStopSec="), "systemd"),
        (seconds("docker-compose.yml", "stop_grace_period:"), "compose"),
        (seconds(statefulset, "terminationGracePeriodSeconds:") - before_the_signal, "Kubernetes"),
    ] {
        assert!(left > needed, "{who} leaves {left} s of the {needed} s that it can take");
    }
}
